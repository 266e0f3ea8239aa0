//! Writes and reads a task's stream.

use agentcoord::task::{Chunk, ChunkKind, TaskStream};
use agentcoord::{CoordinationClient, Task};
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use futures_util::TryStreamExt;

pub(crate) async fn claim_new_task(client: &CoordinationClient) -> Task {
    client.create_task("reply").await.unwrap();
    claim(client).await
}

pub(crate) async fn claim(client: &CoordinationClient) -> Task {
    client.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().unwrap()
}

/// Runs a step that emits some words.
pub(crate) async fn say(task: &Task, step: &str, words: &[&str]) {
    let emit = async || words.iter().try_for_each(|word| task.emit(word));
    wait::for_future("the step", task.step(step, emit)).await.unwrap();
}

pub(crate) async fn wait_for_call_log(task: &Task) {
    wait::until_async("the call log", async || {
        let store = task.client().store().await.unwrap();
        store.call_log(&task.detail().task.id).await.unwrap().has_stream
    })
    .await;
}

pub(crate) async fn read_next(stream: &mut TaskStream) -> String {
    describe(&wait::for_future("a chunk", stream.next()).await.unwrap().unwrap())
}

pub(crate) async fn read_rest(stream: TaskStream) -> Vec<String> {
    let chunks: Vec<Chunk> = wait::for_future("the stream's end", stream.try_collect())
        .await
        .unwrap();
    chunks.iter().map(describe).collect()
}

pub(crate) async fn read_all(client: &CoordinationClient, task: &Task) -> Vec<String> {
    read_rest(client.stream(task.id(), None).await.unwrap()).await
}

pub(crate) fn describe(chunk: &Chunk) -> String {
    let step = chunk.step.as_deref().unwrap_or("all");
    match chunk.kind {
        ChunkKind::Value => format!("{step}: {}", chunk.value::<String>().unwrap()),
        kind => format!("{} {step}", kind.word()),
    }
}
