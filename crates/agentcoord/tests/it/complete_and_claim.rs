//! Finishing a task and claiming the next in one request, even when the caller drops that request.

use std::time::Duration;

use agentcoord::core::lock::RevokeLock;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{NewTask, TaskStatus};
use agentcoord::{CoordinationClient, Error, Failure};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::find_task;
use crate::test_env::TestEnv;

on_both_backends!(
    finishing_a_task_claims_the_next,
    finishing_a_task_can_wait_for_the_next,
    stale_completion_claims_nothing,
    dropped_wait_still_completes_the_first_task,
    request_dropped_immediately_completes_the_task_and_claims_nothing,
);

async fn create_tagged(client: &CoordinationClient, title: &str, tag: &str) -> String {
    client.create_task(NewTask::titled(title).tag(tag)).await.unwrap().key
}

async fn finishing_a_task_claims_the_next(env: &TestEnv) {
    let session = env.session("worker").await.unwrap();
    let first = create_tagged(&session, "first", "a").await;
    create_tagged(&session, "other", "b").await;
    let second = create_tagged(&session, "second", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();

    let next = task
        .complete_and_claim(Some("7".to_owned()), ["a"])
        .await
        .unwrap()
        .unwrap();
    assert_eq!((next.id(), next.title()), (second.as_str(), "second"));
    assert_eq!(find_task(&session, &first).await.status, TaskStatus::Completed);

    let again = next
        .fail_and_claim(Failure::put_back("not now"), "a")
        .await
        .unwrap()
        .expect("it is back in the queue");
    assert_eq!((again.id(), again.attempt()), (next.id(), 1));

    let none = again.fail_and_claim(Failure::fatal("no luck"), "a").await.unwrap();
    assert!(none.is_none());
    assert_eq!(find_task(&session, &second).await.status, TaskStatus::Failed);

    session.close().await.unwrap();
}

async fn finishing_a_task_can_wait_for_the_next(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let session = env.session("worker").await.unwrap();
    create_tagged(&lead, "first", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();

    let waiting = tokio::spawn(async move { task.complete_and_claim((), ["a"]).wait(TEST_TIMEOUT).await });
    let second = create_tagged(&lead, "second", "a").await;
    assert_eq!(waiting.await.unwrap().unwrap().unwrap().id(), second);

    session.close().await.unwrap();
    lead.close().await.unwrap();
}

async fn stale_completion_claims_nothing(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let session = env.session("worker").await.unwrap();
    let first = create_tagged(&lead, "first", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();

    lead.run(agentcoord::core::task::CancelTask {
        key: first,
        reason: None,
    })
    .await
    .unwrap();
    let second = create_tagged(&lead, "second", "a").await;

    let refused = task.complete_and_claim((), ["a"]).await;
    assert!(matches!(refused, Err(Error::Stale { .. })), "{refused:?}");
    assert_eq!(find_task(&lead, &second).await.status, TaskStatus::Pending);

    session.close().await.unwrap();
    lead.close().await.unwrap();
}

async fn dropped_wait_still_completes_the_first_task(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let session = env.session("worker").await.unwrap();
    let first = create_tagged(&lead, "first", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();

    let waited = tokio::time::timeout(
        Duration::from_millis(100),
        task.complete_and_claim((), ["a"]).wait(TEST_TIMEOUT).into_future(),
    )
    .await;
    assert!(waited.is_err(), "there is no other task");

    session.close().await.unwrap();
    assert_eq!(find_task(&lead, &first).await.status, TaskStatus::Completed);
    let second = create_tagged(&lead, "second", "a").await;
    assert_eq!(find_task(&lead, &second).await.status, TaskStatus::Pending);

    lead.close().await.unwrap();
}

async fn request_dropped_immediately_completes_the_task_and_claims_nothing(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let session = env.session("worker").await.unwrap();
    let mut first = create_tagged(&lead, "first", "a").await;
    let mut task = session.claim_task(["a"]).await.unwrap().unwrap();

    let second = loop {
        let second = create_tagged(&lead, "second", "a").await;
        let response = tokio::select! {
            biased;
            result = task.complete_and_claim((), ["a"]).wait(TEST_TIMEOUT).into_future() => Some(result),
            () = std::future::ready(()) => None,
        };
        // The backend's thread may respond during the first poll. Nothing was dropped then, so try the next task.
        let Some(next) = response else { break second };
        first = second;
        task = next.unwrap().unwrap();
    };
    session.close().await.unwrap();

    assert_eq!(find_task(&lead, &first).await.status, TaskStatus::Completed);
    let second = find_task(&lead, &second).await;
    assert_eq!(
        (second.status, second.attempt, second.crashes),
        (TaskStatus::Pending, 0, 0)
    );

    lead.close().await.unwrap();
}

#[tokio::test]
async fn resent_completion_is_refused_once_its_lock_is_revoked() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&server.url());
    let lead = env.session("lead").await.unwrap();
    let session = env
        .session("worker")
        .redis_url(proxy.url())
        .patience(TEST_TIMEOUT)
        .await
        .unwrap();

    let first = create_tagged(&lead, "first", "a").await;
    let lock = session.lock_file("a").await.unwrap();
    let task = session.claim_task(["a"]).await.unwrap().unwrap().under(&lock);

    proxy.hold_requests(Requests::containing("task_turn"));
    tokio::select! {
        result = task.complete_and_claim((), ["a"]).into_future() => panic!("the request should be held: {result:?}"),
        () = wait::until_async("a held request", async || proxy.held() > 0) => {}
    }

    let path = lock.paths()[0].clone();
    let revoke = RevokeLock {
        path,
        reason: "urgent".to_owned(),
        audit: "{}".to_owned(),
    };
    lead.connection()
        .run(&Actor::Human("grace".to_owned()), revoke)
        .await
        .unwrap();

    proxy.release_requests();
    session.close().await.unwrap();

    assert_eq!(find_task(&lead, &first).await.status, TaskStatus::Pending);
    lead.close().await.unwrap();
}
