//! The semaphore that processes share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use agentcoord::core::lock::FileLocks;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::wait;
use tokio::task::JoinSet;

use crate::support::test_env::TestEnv;

on_both_backends!(
    holders_never_outnumber_permits,
    holder_can_wait_for_a_second_permit,
    requests_are_served_in_order_and_a_dropped_one_leaves_the_queue,
    permit_is_freed_when_its_session_ends,
);

async fn wait_for_queue_length(client: &CoordinationClient, count: usize) {
    wait::until_async(&format!("{count} holders and waiters"), async || {
        let locks = FileLocks::list(client.store().await.unwrap().locks()).await.unwrap();
        let gate = locks.iter().find(|(path, _)| path.as_str() == "@gpu");
        gate.map_or(0, |(_, state)| state.holders.len() + state.waiters.len()) == count
    })
    .await;
}

async fn holders_never_outnumber_permits(env: &TestEnv) {
    let in_use = Arc::new([(); 3].map(|()| AtomicUsize::new(0)));
    let mut workers = JoinSet::new();

    for name in ["ann", "ben"] {
        let semaphore = env.session(name).await.unwrap().semaphore("gpu", 3);
        for _ in 0..4 {
            let semaphore = semaphore.clone();
            let in_use = Arc::clone(&in_use);
            workers.spawn(async move {
                for _ in 0..5 {
                    let permit = semaphore.acquire().await.unwrap();
                    assert_eq!(in_use[permit.slot() - 1].fetch_add(1, Ordering::SeqCst), 0);
                    assert!(semaphore.holders().await.unwrap().len() <= 3);
                    in_use[permit.slot() - 1].fetch_sub(1, Ordering::SeqCst);
                }
            });
        }
    }
    workers.join_all().await;
}

async fn holder_can_wait_for_a_second_permit(env: &TestEnv) {
    let ann = env.session("ann").await.unwrap();
    let semaphore = ann.semaphore("gpu", 2);
    let own = semaphore.acquire().prefer(2).await.unwrap();
    let ben = env.session("ben").await.unwrap();
    let others = ben.semaphore("gpu", 2).acquire().await.unwrap();

    for wait in [Duration::ZERO, Duration::from_millis(20)] {
        assert!(matches!(semaphore.acquire().wait(wait).await, Err(Error::Held { .. })));
    }
    wait_for_queue_length(&ann, 0).await;

    let second = tokio::spawn(semaphore.acquire().into_future());
    wait_for_queue_length(&ann, 1).await;
    others.release().await.unwrap();

    assert_eq!((own.slot(), second.await.unwrap().unwrap().slot()), (2, 1));
}

async fn requests_are_served_in_order_and_a_dropped_one_leaves_the_queue(env: &TestEnv) {
    let client = env.session("ann").await.unwrap();
    let semaphore = client.semaphore("gpu", 1);
    let permit = semaphore.acquire().await.unwrap();
    wait_for_queue_length(&client, 0).await;

    let mut requests = Vec::new();
    for count in 1..=3 {
        let request = semaphore.acquire();
        requests.push(tokio::spawn(async move { request.await.unwrap().token() }));
        wait_for_queue_length(&client, count).await;
    }
    requests.remove(0).abort();
    wait_for_queue_length(&client, 2).await;
    drop(permit);

    assert!(requests.remove(0).await.unwrap() < requests.remove(0).await.unwrap());
}

async fn permit_is_freed_when_its_session_ends(env: &TestEnv) {
    let ann = env.session("ann").await.unwrap();
    let permit = ann.semaphore("gpu", 1).acquire().await.unwrap();

    ann.close().await.unwrap();

    permit.lost().await;
    let ben = env.session("ben").await.unwrap();
    assert_eq!(ben.semaphore("gpu", 1).acquire().await.unwrap().slot(), 1);
}

#[tokio::test]
async fn bad_names_and_counts_are_refused() {
    let env = TestEnv::sqlite();
    let client = env.session("ann").await.unwrap();

    for (name, permits) in [("gpu", 0), ("gpu", 65), ("", 1), ("gpu/", 1)] {
        let refused = client.semaphore(name, permits).acquire().await;
        assert!(
            matches!(refused, Err(Error::Invalid { .. })),
            "{name:?} with {permits}: {refused:?}"
        );
    }
}
