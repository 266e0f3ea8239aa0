//! The task details that are returned with a claim.

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{Backoff, NewTask};
use agentcoord::{CoordinationClient, Failure, Task};
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::test_env::TestEnv;

on_both_backends!(claim_returns_the_stored_task, waiting_claim_returns_the_stored_task);

fn detailed_task(title: &str) -> NewTask {
    let mut task = NewTask::titled(title)
        .tag("a")
        .description("in many words")
        .backoff(Backoff {
            first: 1,
            most: 1,
            jitter: 0,
        });
    task.payload = Some("{\"path\":\"src/main.rs\"}".to_owned());
    task.lease = Some(60_000);
    task
}

/// Checks that the details returned with a claim match those in the backend.
async fn assert_matches_stored(client: &CoordinationClient, task: &Task) {
    let mut claimed = task.detail().clone();
    let id = IdPrefix::parse("id", task.id()).unwrap();
    let stored = client.store().await.unwrap().tasks().show(&id).await.unwrap();

    // `deadline_at` is estimated from two clock readings, so only `deadline` is compared exactly.
    assert!(claimed.task.deadline.is_some() && claimed.task.deadline_at.is_some());
    claimed.task.deadline_at = stored.task.deadline_at;
    assert_eq!(claimed, stored);
}

async fn claim_returns_the_stored_task(env: &TestEnv) {
    let session = env.session("worker").await.unwrap();
    let first = session.create_task(detailed_task("first")).await.unwrap().key;

    let task = session.claim_task(["a"]).await.unwrap().unwrap();
    assert_matches_stored(&session, &task).await;

    let mut dependent = detailed_task("second");
    dependent.depends_on = vec![first];
    session.create_task(dependent).await.unwrap();
    task.complete(()).await.unwrap();
    let next = session.claim_task(["a"]).await.unwrap().unwrap();
    assert_matches_stored(&session, &next).await;
    assert_eq!(next.detail().depends_on.len(), 1);

    next.fail(Failure::retry("no luck")).await.unwrap();
    let retried = session.claim_task(["a"]).wait(TEST_TIMEOUT).await.unwrap().unwrap();
    assert_matches_stored(&session, &retried).await;
    assert_eq!(retried.detail().failed_attempts.len(), 1);

    retried.release().await.unwrap();
    let by_id = session.claim_task_by_id(retried.id()).await.unwrap();
    assert_matches_stored(&session, &by_id).await;

    session.close().await.unwrap();
}

async fn waiting_claim_returns_the_stored_task(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let worker = env.session("worker").await.unwrap();

    let waiting = async { worker.claim_task(["a"]).wait(TEST_TIMEOUT).await.unwrap().unwrap() };
    let creating = async {
        wait::until_async("a waiting claim", async || {
            lead.store().await.unwrap().now().await.unwrap().0.task_waiters > 0
        })
        .await;
        lead.create_task(detailed_task("given")).await.unwrap();
    };
    let (task, ()) = tokio::join!(waiting, creating);

    assert_matches_stored(&lead, &task).await;

    worker.close().await.unwrap();
    lead.close().await.unwrap();
}
