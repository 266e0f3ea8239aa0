//! The locks of one program exclude each other, unless one is taken through another.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::core::task::NewTask;
use agentcoord::{CoordinationClient, Error, Failure};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::random::Random;
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use crate::log::Log;
use crate::place::Place;

on_both_engines!(
    two_tasks_of_one_client_exclude_each_other,
    lock_that_is_taken_through_another_one_passes_it,
    handlers_of_a_worker_lose_no_update,
    locks_of_a_task_end_with_it,
    two_tasks_that_wait_for_another_agent_in_a_cycle_are_told,
    task_that_waits_for_its_own_lock_is_told_where_it_took_it,
    tasks_that_hold_one_lock_at_a_time_never_deadlock,
    tasks_of_one_session_that_wait_for_each_other_are_told,
    timeout_says_whether_the_lock_is_your_own,
);

/// Adds one to a number, with time for a lost update in between.
async fn count(number: &AtomicU32) {
    let now = number.load(Ordering::SeqCst);
    tokio::task::yield_now().await;
    tokio::time::sleep(Duration::from_millis(1)).await;
    number.store(now + 1, Ordering::SeqCst);
}

async fn two_tasks_of_one_client_exclude_each_other(place: &Place) {
    let (client, number) = (
        Arc::new(place.session("agent").await.unwrap()),
        Arc::new(AtomicU32::new(0)),
    );
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..8 {
        let (client, number) = (Arc::clone(&client), Arc::clone(&number));
        tasks.spawn(async move {
            let lock = client.lock_file("counter").wait(TEST_TIMEOUT).await.unwrap();
            count(&number).await;
            lock.release().await.unwrap();
        });
    }
    tasks.join_all().await;
    assert_eq!(number.load(Ordering::SeqCst), 8);
}

async fn lock_that_is_taken_through_another_one_passes_it(place: &Place) {
    let client = place.session("agent").await.unwrap();
    let outer = client.lock_file("src/").await.unwrap();
    let refused = client.lock_file("src/a.rs").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    let inner = outer.lock_file("src/a.rs").await.unwrap();
    assert_eq!(inner.token(), outer.token(), "a resource sees one holder");
    outer.release().await.unwrap();
    let refused = client.lock_file("src/a.rs").await;
    assert!(
        matches!(refused, Err(Error::Held { .. })),
        "the inner lock is one of its own: {refused:?}"
    );
    inner.release().await.unwrap();
    client.close().await.unwrap();
}

async fn handlers_of_a_worker_lose_no_update(place: &Place) {
    let (client, number) = (place.session("agent").await.unwrap(), Arc::new(AtomicU32::new(0)));
    for _ in 0..8 {
        client.create_task(NewTask::titled("count")).await.unwrap();
    }
    let counted = Arc::clone(&number);
    let worker = client.worker([]).concurrency(4).until_empty().run(move |task| {
        let number = Arc::clone(&counted);
        async move {
            let _lock = task.lock_file("counter").wait(TEST_TIMEOUT).await?;
            count(&number).await;
            Ok::<_, Failure>(())
        }
    });
    assert_eq!(worker.await.unwrap().completed, 8);
    assert_eq!(number.load(Ordering::SeqCst), 8);
}

async fn locks_of_a_task_end_with_it(place: &Place) {
    let client = place.session("agent").await.unwrap();
    client.create_task(NewTask::titled("one")).await.unwrap();
    let task = client.claim_task([]).await.unwrap().unwrap();
    let lock = task.lock_file("a").await.unwrap();
    // A session below the task, like that of a command that the task starts.
    let below = place.session(client.name()).parent(task.owner()).await.unwrap();
    let kept = below.lock_file("b").await.unwrap();
    task.complete(()).await.unwrap();
    tokio::time::timeout(TEST_TIMEOUT, lock.lost())
        .await
        .expect("the lock ends with the claim");
    client.lock_file("a").await.unwrap().release().await.unwrap();
    assert!(matches!(task.lock_file("a").await, Err(Error::Stale { .. })));
    kept.release().await.unwrap();
}

async fn two_tasks_that_wait_for_another_agent_in_a_cycle_are_told(place: &Place) {
    let (one, two) = (place.session("one").await.unwrap(), place.session("two").await.unwrap());
    let (_a, _b) = (one.lock_file("a").await.unwrap(), two.lock_file("b").await.unwrap());
    let waiting = one.lock_file("b").wait(TEST_TIMEOUT).into_future();
    let closing = async {
        while waiters(&one).await == 0 {
            tokio::task::yield_now().await;
        }
        two.lock_file("a").wait(TEST_TIMEOUT).await
    };
    tokio::select! {
        outcome = waiting => panic!("it waits: {outcome:?}"),
        told = closing => assert!(matches!(told, Err(Error::Deadlock { .. })), "{told:?}"),
    }
}

async fn waiters(client: &CoordinationClient) -> i64 {
    client.store().await.unwrap().now().await.unwrap().0.lock_waiters
}

async fn task_that_waits_for_its_own_lock_is_told_where_it_took_it(place: &Place) {
    let mut log = Log::open();
    let client = place.session("agent").await.unwrap();
    let line = line!() + 1;
    let _held = client.lock_file("src/").await.unwrap();
    tokio::select! {
        outcome = client.lock_file("src/a.rs").wait(TEST_TIMEOUT) => panic!("it waits: {outcome:?}"),
        told = log.line("which this program locked at") => assert!(told.contains(&format!("owners.rs:{line}:")), "{told}"),
    }
}

async fn tasks_that_hold_one_lock_at_a_time_never_deadlock(place: &Place) {
    let sessions = [place.session("one").await.unwrap(), place.session("two").await.unwrap()];
    let take_turns = async |client: CoordinationClient, seed| {
        let mut random = Random::new(seed);
        for _ in 0..15 {
            let path = *random.pick(&["f", "f", "g"]).unwrap();
            let lock = client.lock_file(path).wait(TEST_TIMEOUT).await.unwrap();
            lock.release().await.unwrap();
        }
    };

    let mut tasks = JoinSet::new();
    for (seed, client) in (1..=8).zip(sessions.iter().cycle()) {
        tasks.spawn(take_turns(client.clone(), seed));
    }
    // The future in `block_on` isn't a task, but takes part all the same.
    take_turns(sessions[0].clone(), 9).await;
    tasks.join_all().await;
}

async fn tasks_of_one_session_that_wait_for_each_other_are_told(place: &Place) {
    let client = place.session("agent").await.unwrap();
    let both_hold = Arc::new(Barrier::new(2));

    let mut tasks = JoinSet::new();
    for (first, second) in [("a", "b"), ("b", "a")] {
        let (client, both_hold) = (client.clone(), Arc::clone(&both_hold));
        tasks.spawn(async move {
            let _first = client.lock_file(first).await?;
            both_hold.wait().await;
            client.lock_file(second).wait(TEST_TIMEOUT).await.map(drop)
        });
    }

    let outcomes = tasks.join_all().await;
    assert!(
        matches!(outcomes[..], [Err(Error::Deadlock { .. }), Ok(())]),
        "{outcomes:?}"
    );
}

async fn timeout_says_whether_the_lock_is_your_own(place: &Place) {
    let (own, other) = (
        place.session("own").await.unwrap(),
        place.session("other").await.unwrap(),
    );
    let refusal = async |client: &CoordinationClient| {
        let request = client.lock_file("src/a.rs").wait(Duration::from_millis(1));
        request.await.unwrap_err().to_string()
    };

    let _held = own.lock_file("src/").await.unwrap();

    let told = refusal(&own).await;
    assert!(told.contains("held by own (your own session)"), "{told}");
    assert!(!refusal(&other).await.contains("your own"));
}
