//! Dropping a task that the program has claimed, but hasn't finished, costs exactly one attempt.

use std::sync::Arc;

use agentcoord::prelude::*;
use agentcoord::task::TaskDetail;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use futures_util::FutureExt;

use crate::support::show_task;
use crate::support::test_env::TestEnv;

on_both_backends!(
    an_early_return_is_retried,
    a_drop_counts_once_wherever_it_happens,
    a_detached_task_stays_claimed,
    a_drop_leaves_a_later_claim_alone,
    a_drop_during_completion_has_one_outcome,
    a_drop_after_a_misuse_is_not_retried,
);

async fn claim(client: &CoordinationClient) -> Task {
    client.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().unwrap()
}

/// Claims a new task that has a single attempt.
async fn claim_new(client: &CoordinationClient) -> (String, Task) {
    let task = NewTask::titled("Answer").max_attempts(1);
    (client.create_task(task).await.unwrap().key, claim(client).await)
}

async fn wait_for_end(client: &CoordinationClient, id: &str) -> TaskDetail {
    wait::for_future("the task", client.wait_task(id).into_future())
        .await
        .unwrap();
    show_task(client, id).await
}

async fn wait_for_drops(client: &CoordinationClient) {
    // A lock request waits until everything that has been dropped is dealt with.
    let lock = client.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();
    lock.release().await.unwrap();
}

async fn an_early_return_is_retried(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let id = client.create_task("Answer").await.unwrap().key;

    let take_turn = async |reply: Result<&'static str, &'static str>| -> Result<(), Failure> {
        let task = claim(&client).await;
        task.step("prompt", async || anyhow::Ok(task.attempt())).await?;
        Ok(task.complete(reply?).await?)
    };
    take_turn(Err("503")).await.unwrap_err();
    take_turn(Ok("done")).await.unwrap();

    let task = show_task(&client, &id).await;
    assert_eq!(
        (task.task.status, task.failed_attempts.len()),
        (TaskStatus::Completed, 1)
    );
}

async fn a_drop_counts_once_wherever_it_happens(env: &TestEnv) {
    let observer = env.session("observer").await.unwrap();

    for place in [
        "before close",
        "last handle",
        "thread",
        "panic",
        "runtime",
        "last clone",
    ] {
        let client = env.session("agent").await.unwrap();
        let (id, task) = claim_new(&client).await;
        match place {
            "before close" => {
                drop(task);
                client.close().await.unwrap();
            }
            "last handle" => drop((client, task)),
            "thread" => std::thread::spawn(move || drop(task)).join().unwrap(),
            "panic" => {
                let panicking = tokio::spawn(async move { assert_eq!(task.attempt(), 0, "on purpose") });
                panicking.await.unwrap_err();
            }
            "runtime" => {
                let shut_down = move || {
                    let runtime = tokio::runtime::Runtime::new().unwrap();
                    runtime.spawn(std::future::pending::<()>().map(move |()| drop(task)));
                };
                std::thread::spawn(shut_down).join().unwrap();
            }
            _ => {
                let task = Arc::new(task);
                drop(Arc::clone(&task));
                wait_for_drops(&client).await;
                task.progress("still mine", None).await.unwrap();
            }
        }

        let ended = wait_for_end(&observer, &id).await;
        let counts = (ended.failed_attempts.len(), ended.task.crashes);
        assert_eq!((ended.task.status, counts), (TaskStatus::Dead, (1, 0)), "{place}");

        let error = ended.task.error.clone().unwrap();
        let expected = if place == "panic" { "panicked" } else { "dropped" };
        assert!(error.contains(expected), "{place}: {error}");
    }
}

async fn a_detached_task_stays_claimed(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let (id, task) = claim_new(&client).await;

    task.detach();
    drop(task);
    wait_for_drops(&client).await;
    assert_eq!(show_task(&client, &id).await.task.status, TaskStatus::Claimed);
}

async fn a_drop_leaves_a_later_claim_alone(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let (id, cancelled) = claim_new(&client).await;
    client.cancel_task(&id, None).await.unwrap();
    client.retry_task(&id).await.unwrap();
    let released = claim(&client).await;
    released.release().await.unwrap();
    let current = claim(&client).await;

    drop((cancelled, released));
    wait_for_drops(&client).await;
    current.complete(()).await.unwrap();
    drop(current);
    client.close().await.unwrap();

    let task = show_task(&client, &id).await;
    assert_eq!(
        (task.task.status, task.failed_attempts.len()),
        (TaskStatus::Completed, 0)
    );
}

async fn a_drop_during_completion_has_one_outcome(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();

    for polls in 0..8 {
        let (id, task) = claim_new(&client).await;
        let mut completing = Box::pin(async move { task.complete(()).await }.fuse());
        for _ in 0..polls {
            completing.as_mut().now_or_never().transpose().unwrap();
            tokio::task::yield_now().await;
        }
        drop(completing);

        let task = wait_for_end(&client, &id).await;
        let outcome = (task.task.status, task.failed_attempts.len());
        assert!(
            matches!(outcome, (TaskStatus::Completed, 0) | (TaskStatus::Dead, 1)),
            "{outcome:?}"
        );
    }
}

async fn a_drop_after_a_misuse_is_not_retried(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let id = client.create_task("Answer").await.unwrap().key;

    let task = claim(&client).await;
    task.step("ask", async || anyhow::Ok(())).await.unwrap();
    task.step("ask", async || anyhow::Ok(())).await.unwrap_err();
    drop(task);

    let task = wait_for_end(&client, &id).await.task;
    assert_eq!((task.status, task.attempt), (TaskStatus::Failed, 1));
}
