//! Measures whether getting one task, or listing one tag, gets dearer as everything else grows.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::TaskFilter;
use agentcoord::{Failure, NewTask, Task};
use agentcoord_testkit::redis_server::RedisServer;

use crate::place::{Place, read_statistic, start_redis};
use crate::{Outcome, Rounds};

/// Returns the bytes that Redis sends for Python's `tasks.get`, for a long chat and for a short one.
pub(crate) async fn bytes_to_get_chat(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    let client = place.on_redis(&server, "web").await?;
    let store = client.store().await?;

    let measure = async |turns: usize| {
        let chat = client.create_task(NewTask::titled("Chat").payload(turns)?).await?;
        for _ in 0..turns {
            client.send_to_task(chat.id(), "Hello").await?;
        }
        client.worker([]).limit(1).run(converse).await?;
        client.send_to_task(chat.id(), "Are you there?").await?;

        let get = async || {
            let task = client.task(chat.id()).await?.task;
            store.call_log(&task.id).await?;
            store.running_step(&task).await?;
            Outcome::Ok(store.unread_messages(&task.id).await?.len())
        };
        count_for_one(&server, "total_net_output_bytes", get).await
    };
    Ok(vec![[measure(place.times(300)).await?, measure(3).await?]])
}

async fn converse(task: Arc<Task>) -> Result<(), Failure> {
    for turn in 0..task.payload::<usize>()? {
        task.receive::<String>(format!("question-{turn}")).await?;
        let answer = || async { anyhow::Ok("word ".repeat(1_000)) };
        task.step(format!("answer-{turn}"), answer).await?;
    }
    task.sleep("think", Duration::from_secs(3_600)).await?;
    Ok(())
}

/// Returns the commands that it takes to list a tag's only task, beside many finished tasks and beside a few.
pub(crate) async fn commands_to_list_tag(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    let client = place.on_redis(&server, "web").await?;
    let store = client.store().await?;
    let filter = TaskFilter {
        tags: vec!["support".to_owned()],
        ..TaskFilter::default()
    };

    let finish = async |tag: &str, count: usize| {
        let tasks = (0..count).map(|_| NewTask::titled("Answer").tag(tag));
        client.create_tasks(tasks.collect()).await?;
        let worker = client.worker([]).concurrency(50).until_empty();
        Outcome::Ok(worker.run(|_| async { Ok(()) }).await?.completed)
    };
    let list = async || Outcome::Ok(store.tasks().list(&filter).await?.items.len());

    finish("support", 1).await?;
    finish("job", 200).await?;
    let few = count_for_one(&server, "total_commands_processed", &list).await?;
    finish("job", place.times(20_000) - 200).await?;
    let many = count_for_one(&server, "total_commands_processed", &list).await?;
    Ok(vec![[many, few]])
}

/// Returns what a read, which has to find one item, adds to one of Redis's statistics. The lowest of several counts
/// leaves out any heartbeats.
async fn count_for_one(server: &RedisServer, statistic: &str, read: impl AsyncFn() -> Outcome<usize>) -> Outcome<f64> {
    let (mut with_read, mut alone) = (f64::MAX, f64::MAX);
    for _ in 0..5 {
        let first = read_statistic(server, statistic)?;
        let second = read_statistic(server, statistic)?;
        if read().await? != 1 {
            return Err("the read didn't find exactly one item".into());
        }
        with_read = with_read.min(read_statistic(server, statistic)? - second);
        alone = alone.min(second - first);
    }
    Ok(with_read - alone)
}
