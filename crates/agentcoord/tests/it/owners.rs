//! Locks within one program exclude each other, unless one is acquired through the other.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::core::task::NewTask;
use agentcoord::{CoordinationClient, Error, Failure};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use crate::support::log::Log;
use crate::support::test_env::TestEnv;

on_both_backends!(
    two_tasks_of_one_client_exclude_each_other,
    nested_lock_is_not_blocked_by_its_parent,
    worker_handlers_lose_no_updates,
    task_locks_are_released_with_the_claim,
    deadlock_between_sessions_is_reported,
    waiting_for_own_lock_logs_where_it_was_acquired,
    tasks_that_lock_in_sorted_order_never_deadlock,
    deadlock_within_a_session_is_reported,
    timeout_says_whether_the_lock_is_your_own,
);

/// Increments a counter slowly enough to lose an update if it isn't locked.
async fn increment(counter: &AtomicU32) {
    let value = counter.load(Ordering::SeqCst);
    tokio::task::yield_now().await;
    tokio::time::sleep(Duration::from_millis(1)).await;
    counter.store(value + 1, Ordering::SeqCst);
}

async fn two_tasks_of_one_client_exclude_each_other(env: &TestEnv) {
    let client = Arc::new(env.session("agent").await.unwrap());
    let counter = Arc::new(AtomicU32::new(0));

    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..8 {
        let client = Arc::clone(&client);
        let counter = Arc::clone(&counter);
        tasks.spawn(async move {
            let lock = client.lock_file("counter").wait(TEST_TIMEOUT).await.unwrap();
            increment(&counter).await;
            lock.release().await.unwrap();
        });
    }
    tasks.join_all().await;

    assert_eq!(counter.load(Ordering::SeqCst), 8);
}

async fn nested_lock_is_not_blocked_by_its_parent(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let outer = client.lock_file("src/").await.unwrap();

    let refused = client.lock_file("src/a.rs").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");

    let inner = outer.lock_file("src/a.rs").await.unwrap();
    assert_eq!(inner.token(), outer.token(), "a resource sees one holder");

    outer.release().await.unwrap();
    let refused = client.lock_file("src/a.rs").await;
    assert!(
        matches!(refused, Err(Error::Held { .. })),
        "the inner lock outlives the outer one: {refused:?}"
    );

    inner.release().await.unwrap();
    client.close().await.unwrap();
}

async fn worker_handlers_lose_no_updates(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let counter = Arc::new(AtomicU32::new(0));
    for _ in 0..8 {
        client.create_task(NewTask::titled("count")).await.unwrap();
    }

    let shared_counter = Arc::clone(&counter);
    let worker = client.worker([]).concurrency(4).until_empty().run(move |task| {
        let counter = Arc::clone(&shared_counter);
        async move {
            let _lock = task.lock_file("counter").wait(TEST_TIMEOUT).await?;
            increment(&counter).await;
            Ok::<_, Failure>(())
        }
    });

    assert_eq!(worker.await.unwrap().completed, 8);
    assert_eq!(counter.load(Ordering::SeqCst), 8);
}

async fn task_locks_are_released_with_the_claim(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    client.create_task(NewTask::titled("one")).await.unwrap();
    let task = client.claim_task([]).await.unwrap().unwrap();
    let lock = task.lock_file("a").await.unwrap();

    // A child session, like the one a subprocess of the task would open.
    let child = env.session(client.name()).parent(task.owner()).await.unwrap();
    let child_lock = child.lock_file("b").await.unwrap();

    task.complete(()).await.unwrap();
    tokio::time::timeout(TEST_TIMEOUT, lock.lost())
        .await
        .expect("the lock ends with the claim");

    client.lock_file("a").await.unwrap().release().await.unwrap();
    assert!(matches!(task.lock_file("a").await, Err(Error::Stale { .. })));
    child_lock.release().await.unwrap();
}

async fn deadlock_between_sessions_is_reported(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let _a = one.lock_file("a").await.unwrap();
    let _b = two.lock_file("b").await.unwrap();

    let waiting = one.lock_file("b").wait(TEST_TIMEOUT).into_future();
    let completing_cycle = async {
        wait::until_async("a lock waiter", async || count_waiters(&one).await > 0).await;
        two.lock_file("a").wait(TEST_TIMEOUT).await
    };

    tokio::select! {
        outcome = waiting => panic!("should still be waiting: {outcome:?}"),
        result = completing_cycle => assert!(matches!(result, Err(Error::Deadlock { .. })), "{result:?}"),
    }
}

async fn count_waiters(client: &CoordinationClient) -> i64 {
    client.store().await.unwrap().now().await.unwrap().0.lock_waiters
}

async fn waiting_for_own_lock_logs_where_it_was_acquired(env: &TestEnv) {
    let mut log = Log::open();
    let client = env.session("agent").await.unwrap();

    // This wait starts earlier, so if it caused a warning, that would be the first one.
    let semaphore = client.semaphore("model", 1);
    let _permit = semaphore.acquire().await.unwrap();
    tokio::spawn(semaphore.acquire().into_future());
    wait::until_async("a wait for the permit", async || count_waiters(&client).await > 0).await;

    let line = line!() + 1;
    let _held = client.lock_file("src/").await.unwrap();

    tokio::select! {
        outcome = client.lock_file("src/a.rs").wait(TEST_TIMEOUT) => panic!("should still be waiting: {outcome:?}"),
        message = log.wait_for_line("which this program locked at") => {
            assert!(message.contains(&format!("owners.rs:{line}:")), "{message}");
        }
    }
}

async fn tasks_that_lock_in_sorted_order_never_deadlock(env: &TestEnv) {
    let sessions = [env.session("one").await.unwrap(), env.session("two").await.unwrap()];
    let take_turns = async |client: CoordinationClient, seed| {
        let mut random = Random::new(seed);
        for _ in 0..15 {
            let mut paths = vec!["a", "b", "c", "d", "e"];
            paths.retain(|_| random.one_in(2));
            let mut locks = Vec::new();
            for request in paths.chunks(1 + random.below(2)) {
                let request = client.lock_files(request.iter().copied());
                locks.push(request.wait(TEST_TIMEOUT).await.unwrap());
            }
            for lock in locks {
                lock.release().await.unwrap();
            }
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

async fn deadlock_within_a_session_is_reported(env: &TestEnv) {
    let client = env.session("agent").await.unwrap();
    let both_hold = Arc::new(Barrier::new(2));

    let mut tasks = JoinSet::new();
    for (first, second) in [("a", "b"), ("b", "a")] {
        let client = client.clone();
        let both_hold = Arc::clone(&both_hold);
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

async fn timeout_says_whether_the_lock_is_your_own(env: &TestEnv) {
    let own = env.session("own").await.unwrap();
    let other = env.session("other").await.unwrap();
    let refusal = async |client: &CoordinationClient| {
        let request = client.lock_file("src/a.rs").wait(Duration::from_millis(1));
        request.await.unwrap_err().to_string()
    };

    let _held = own.lock_file("src/").await.unwrap();

    let message = refusal(&own).await;
    assert!(message.contains("held by own (your own session)"), "{message}");
    assert!(!refusal(&other).await.contains("your own"));
}
