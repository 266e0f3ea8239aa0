//! No handler starts once a worker's `until` has resolved.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use agentcoord::prelude::*;
use agentcoord_testkit::wait;
use tokio::sync::{Notify, watch};

use crate::support::cloning;
use crate::support::test_env::TestEnv;

on_both_backends!(
    a_worker_stops_while_its_future_is_not_polled,
    other_slots_start_nothing_after_a_handler_has_stopped_the_worker,
    a_panic_in_until_stops_the_worker,
);

const TASKS: i64 = 40;

async fn open_with_backlog(env: &TestEnv) -> CoordinationClient {
    let client = env.session("service").await.unwrap();
    let tasks = (0..TASKS).map(|_| NewTask::titled("Send"));
    client.create_tasks(tasks.collect()).await.unwrap();
    client
}

async fn a_worker_stops_while_its_future_is_not_polled(env: &TestEnv) {
    let client = open_with_backlog(env).await;
    let (stop, stopped) = watch::channel(false);
    let wait_for_stop = async |mut stopped: watch::Receiver<bool>| drop(stopped.wait_for(|is_set| *is_set).await);
    let has_started = Arc::new(Notify::new());
    let started = Arc::clone(&has_started);

    let worker = client.worker([]).until(wait_for_stop(stopped.clone()));
    let mut worker = pin!(worker.run(cloning(async move |_| {
        started.notify_one();
        wait_for_stop(stopped).await;
        anyhow::Ok(())
    })));
    tokio::select! {
        ended = &mut worker => panic!("{ended:?}"),
        () = has_started.notified() => stop.send(true).unwrap(),
    }

    let counts = async || client.store().await.unwrap().now().await.unwrap().0;
    wait::until_async("the running task", async || counts().await.claimed == 0).await;
    assert_eq!(counts().await.pending, TASKS - 1);
    assert_eq!(worker.await.unwrap().completed, 1);
}

// These tests have a single thread, so nothing can come between a slot's last check and its handler.
async fn other_slots_start_nothing_after_a_handler_has_stopped_the_worker(env: &TestEnv) {
    let client = open_with_backlog(env).await;

    for last in 1..=8 {
        let stop = Arc::new(Notify::new());
        let starts = Arc::new(AtomicU32::new(0));
        let (stopped, counted) = (Arc::clone(&stop), Arc::clone(&starts));

        let worker = client.worker([]).concurrency(4);
        let worker = worker.until(async move { stopped.notified().await });
        let handler = cloning(async move |task: Arc<Task>| {
            assert_eq!(task.attempt(), 1);
            if counted.fetch_add(1, Ordering::Relaxed) + 1 == last {
                stop.notify_one();
            }
            anyhow::Ok(())
        });
        worker.run(handler).await.unwrap();

        assert_eq!(starts.load(Ordering::Relaxed), last);
    }
}

async fn a_panic_in_until_stops_the_worker(env: &TestEnv) {
    let client = env.session("service").await.unwrap();
    let worker = client.worker([]).until(async { panic!("on purpose") });

    let stopped = worker.run(async |_| Ok(())).await;
    assert!(matches!(stopped, Err(agentcoord::Error::Backend { .. })), "{stopped:?}");
}
