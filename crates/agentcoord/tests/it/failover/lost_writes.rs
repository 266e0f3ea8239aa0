//! A shared Redis goes back to an earlier state, in which the sessions are still alive.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::table::Table;
use agentcoord::{NewTask, StreamItem, Updates};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;
use tokio::sync::Barrier;

use crate::test_env::TestEnv;

async fn wait_for_tickets(events: &mut Updates<StreamItem>, count: usize) {
    let mut tickets = std::collections::HashSet::new();
    while tickets.len() < count {
        if let StreamItem::Event(event) = events.next().await.unwrap() {
            let images = event.images.into_iter();
            let queued = images.filter(|image| matches!(image.table, Table::TaskTicket | Table::LockTicket));
            tickets.extend(queued.map(|image| image.key));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_waits_continue_and_a_worker_keeps_all_its_slots() {
    const SLOTS: usize = 3;

    let mut server = RedisServer::start();
    let host = TestEnv::shared_at(&server.url());
    let lead = host.session("lead").patience(TEST_TIMEOUT).await.unwrap();
    let agent = host.session("agent").await.unwrap();
    let lock = lead.lock_file("a").await.unwrap();
    let mut events = lead.events(None).await.unwrap();
    server.back_up();

    let all_running = Arc::new(Barrier::new(SLOTS));
    let worker = agent.worker("work").concurrency(SLOTS).limit(SLOTS as u64);
    let (summary, unlimited, limited, locked, ()) = tokio::join!(
        worker.serve(async move |_| agentcoord::Result::<_>::Ok(all_running.wait().await.is_leader())),
        agent.claim_task("claim").wait(Duration::MAX),
        agent.claim_task("claim").wait(TEST_TIMEOUT),
        agent.lock_file("a").wait(Duration::MAX),
        async {
            wait_for_tickets(&mut events, SLOTS + 3).await;
            server.restart_from_backup();

            for tag in ["work"; SLOTS].into_iter().chain(["claim"; 2]) {
                lead.create_task(NewTask::titled("task").tag(tag)).await.unwrap();
            }
            lock.release().await.unwrap();
        }
    );

    assert_eq!(summary.unwrap().completed, SLOTS as u64);
    assert!(unlimited.unwrap().is_some() && limited.unwrap().is_some());
    locked.unwrap().release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_claims_that_come_back_are_released_again() {
    let server = Arc::new(parking_lot::Mutex::new(RedisServer::start()));
    let host = TestEnv::shared_at(&server.lock().url());
    let other = host.session("other").await.unwrap();
    let agent = host.session("agent").patience(TEST_TIMEOUT).await.unwrap();
    agent
        .create_tasks(["a", "b", "c"].map(NewTask::titled).into())
        .await
        .unwrap();

    let kept_lock = agent.lock_file("kept").await.unwrap();
    let released_lock = agent.lock_file("released").await.unwrap();
    let kept_task = agent.claim_task([]).await.unwrap().unwrap();
    let completed_task = agent.claim_task([]).await.unwrap().unwrap();

    let shared_server = Arc::clone(&server);
    let worker = agent.worker([]).limit(1).run(move |_| {
        shared_server.lock().back_up();
        async { Ok(()) }
    });
    worker.await.unwrap();
    completed_task.complete(()).await.unwrap();
    released_lock.release().await.unwrap();
    server.lock().restart_from_backup();

    for _ in 0..2 {
        assert!(other.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().is_some());
    }
    drop(other.lock_file("released").wait(TEST_TIMEOUT).await.unwrap());
    kept_lock.release().await.unwrap();
    kept_task.complete(()).await.unwrap();
}
