//! The end of a task combined with the claim of the next one, even when the caller drops the request.

use std::time::Duration;

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::lock::RevokeLock;
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{NewTask, Task, TaskStatus};
use agentcoord::{CoordinationClient, Error, Failure};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;

use crate::place::Place;

on_both_engines!(
    end_of_a_task_brings_the_next_one,
    end_of_a_task_waits_for_the_next_one,
    stale_end_claims_nothing,
    dropped_wait_for_the_next_task_has_ended_the_first,
    end_dropped_at_once_happens_all_the_same_and_claims_nothing,
);

async fn create(client: &CoordinationClient, title: &str, tag: &str) -> String {
    client
        .create_task(NewTask {
            tags: vec![tag.to_owned()],
            ..NewTask::titled(title)
        })
        .await
        .unwrap()
        .key
}

async fn find(client: &CoordinationClient, key: &str) -> Task {
    client
        .store()
        .await
        .unwrap()
        .tasks()
        .find(&IdPrefix::parse("id", key).unwrap())
        .await
        .unwrap()
}

async fn end_of_a_task_brings_the_next_one(place: &Place) {
    let session = place.session("worker").await.unwrap();
    let first = create(&session, "first", "a").await;
    create(&session, "other", "b").await;
    let second = create(&session, "second", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();
    let next = task
        .complete_and_claim(Some("7".to_owned()), ["a"])
        .await
        .unwrap()
        .unwrap();
    assert_eq!((next.id(), next.title()), (second.as_str(), "second"));
    assert_eq!(find(&session, &first).await.status, TaskStatus::Completed);
    let again = next
        .fail_and_claim(Failure::put_back("not now"), "a")
        .await
        .unwrap()
        .expect("it is back in the queue");
    assert_eq!((again.id(), again.attempt()), (next.id(), 1));
    assert!(
        again
            .fail_and_claim(Failure::fatal("no luck"), "a")
            .await
            .unwrap()
            .is_none()
    );
    assert_eq!(find(&session, &second).await.status, TaskStatus::Failed);
    session.close().await.unwrap();
}

async fn end_of_a_task_waits_for_the_next_one(place: &Place) {
    let (lead, session) = (
        place.session("lead").await.unwrap(),
        place.session("worker").await.unwrap(),
    );
    create(&lead, "first", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();
    let waiting = tokio::spawn(async move { task.complete_and_claim((), ["a"]).wait(TEST_TIMEOUT).await });
    let second = create(&lead, "second", "a").await;
    assert_eq!(waiting.await.unwrap().unwrap().unwrap().id(), second);
    session.close().await.unwrap();
    lead.close().await.unwrap();
}

async fn stale_end_claims_nothing(place: &Place) {
    let (lead, session) = (
        place.session("lead").await.unwrap(),
        place.session("worker").await.unwrap(),
    );
    let first = create(&lead, "first", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();
    lead.run(agentcoord::core::task::CancelTask {
        key: first,
        reason: None,
    })
    .await
    .unwrap();
    let second = create(&lead, "second", "a").await;
    let refused = task.complete_and_claim((), ["a"]).await;
    assert!(matches!(refused, Err(Error::Stale { .. })), "{refused:?}");
    assert_eq!(find(&lead, &second).await.status, TaskStatus::Pending);
    session.close().await.unwrap();
    lead.close().await.unwrap();
}

async fn dropped_wait_for_the_next_task_has_ended_the_first(place: &Place) {
    let (lead, session) = (
        place.session("lead").await.unwrap(),
        place.session("worker").await.unwrap(),
    );
    let first = create(&lead, "first", "a").await;
    let task = session.claim_task(["a"]).await.unwrap().unwrap();
    let waited = tokio::time::timeout(
        Duration::from_millis(100),
        task.complete_and_claim((), ["a"]).wait(TEST_TIMEOUT).into_future(),
    )
    .await;
    assert!(waited.is_err(), "there is no other task");
    session.close().await.unwrap();
    assert_eq!(find(&lead, &first).await.status, TaskStatus::Completed);
    let second = create(&lead, "second", "a").await;
    assert_eq!(find(&lead, &second).await.status, TaskStatus::Pending);
    lead.close().await.unwrap();
}

async fn end_dropped_at_once_happens_all_the_same_and_claims_nothing(place: &Place) {
    let (lead, session) = (
        place.session("lead").await.unwrap(),
        place.session("worker").await.unwrap(),
    );
    let mut first = create(&lead, "first", "a").await;
    let mut task = session.claim_task(["a"]).await.unwrap().unwrap();
    let second = loop {
        let second = create(&lead, "second", "a").await;
        let answered = tokio::select! {
            biased;
            ended = task.complete_and_claim((), ["a"]).wait(TEST_TIMEOUT).into_future() => Some(ended),
            () = std::future::ready(()) => None,
        };
        // The thread of an engine can answer during the first poll. Then nothing was dropped, and the next task is ended.
        let Some(next) = answered else { break second };
        (first, task) = (second, next.unwrap().unwrap());
    };
    session.close().await.unwrap();
    assert_eq!(find(&lead, &first).await.status, TaskStatus::Completed);
    let second = find(&lead, &second).await;
    assert_eq!(
        (second.status, second.attempt, second.crashes),
        (TaskStatus::Pending, 0, 0)
    );
    lead.close().await.unwrap();
}

#[tokio::test]
async fn end_under_a_lock_that_has_ended_does_not_happen_when_it_is_repeated() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let place = Place::on(&server.url());
    let lead = place.session("lead").await.unwrap();
    let session = place
        .session("worker")
        .redis_url(proxy.url())
        .patience(TEST_TIMEOUT)
        .await
        .unwrap();
    let first = create(&lead, "first", "a").await;
    let lock = session.lock_file("a").await.unwrap();
    let task = session.claim_task(["a"]).await.unwrap().unwrap().under(&lock);
    proxy.hold_requests(Requests::containing("task_turn"));
    tokio::select! {
        ended = task.complete_and_claim((), ["a"]).into_future() => panic!("no request arrives: {ended:?}"),
        () = async { while proxy.held() == 0 { tokio::task::yield_now().await } } => {}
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
    assert_eq!(find(&lead, &first).await.status, TaskStatus::Pending);
    lead.close().await.unwrap();
}
