//! A shared Redis goes back to an earlier state, in which the sessions are still alive.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::ids::Ticket;
use agentcoord::core::table::Table;
use agentcoord::messaging::{StreamItem, Updates};
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use tokio::sync::Barrier;
use tokio::time::{Instant, timeout_at};

use crate::support::cloning;
use crate::support::test_env::TestEnv;

async fn wait_for_tickets(events: &mut Updates<StreamItem>, count: usize) {
    let mut tickets = std::collections::HashSet::new();
    wait::for_future(&format!("{count} tickets"), async {
        while tickets.len() < count {
            if let StreamItem::Event(event) = events.next().await.unwrap() {
                let images = event.images.into_iter();
                let queued = images.filter(|image| matches!(image.table, Table::TaskTicket | Table::LockTicket));
                tickets.extend(queued.map(|image| image.key));
            }
        }
    })
    .await;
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
        worker.run(cloning(async move |_| agentcoord::Result::<_>::Ok(
            all_running.wait().await.is_leader()
        ))),
        agent.claim_task("claim").wait(Duration::MAX),
        agent.claim_task("claim").wait(TEST_TIMEOUT),
        agent.lock_file("a").wait(Duration::MAX),
        async {
            wait_for_tickets(&mut events, SLOTS + 3).await;
            let waiting = lead.store().await.unwrap().agents().find("agent").await.unwrap();
            assert_eq!(waiting.waiting_for.unwrap(), "a task; a");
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
        other.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().unwrap().detach();
    }
    drop(other.lock_file("released").wait(TEST_TIMEOUT).await.unwrap());
    kept_lock.release().await.unwrap();
    kept_task.complete(()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_waits_that_come_back_are_withdrawn_and_others_keep_their_place() {
    let mut server = RedisServer::start();
    let host = TestEnv::shared_at(&server.url());
    let lead = host.session("lead").patience(TEST_TIMEOUT).await.unwrap();
    let agent = host.session("agent").patience(TEST_TIMEOUT).await.unwrap();
    let freed = lead.lock_file("freed").await.unwrap();
    let kept = lead.lock_file("kept").await.unwrap();
    let mut events = lead.events(None).await.unwrap();

    let waiter = agent.clone();
    let still_waiting = tokio::spawn(async move { waiter.lock_file("kept").wait(Duration::MAX).await });
    let (lock, task, ()) = tokio::join!(
        agent.lock_file("freed").wait(Duration::MAX),
        agent.claim_task([]).wait(Duration::MAX),
        async {
            wait_for_tickets(&mut events, 3).await;
            server.back_up();
            freed.release().await.unwrap();
            lead.create_task("task").await.unwrap();
        }
    );
    lock.unwrap().release().await.unwrap();
    task.unwrap().unwrap().complete(()).await.unwrap();

    let before = list_tickets(&lead, &agent).await;
    assert_eq!(before.len(), 1);
    server.restart_from_backup();

    let deadline = Instant::now() + TEST_TIMEOUT;
    while list_tickets(&lead, &agent).await != before {
        let event = timeout_at(deadline, events.next()).await;
        event.expect("only the unfinished wait should be left").unwrap();
    }

    drop(lead.lock_file("freed").wait(TEST_TIMEOUT).await.unwrap());
    kept.release().await.unwrap();
    still_waiting.await.unwrap().unwrap().release().await.unwrap();
}

async fn list_tickets(reader: &CoordinationClient, owner: &CoordinationClient) -> Vec<Ticket> {
    let store = reader.store().await.unwrap();
    let mut tickets = Vec::new();
    for table in [Table::LockTicket, Table::TaskTicket] {
        tickets.extend(store.list_tickets(owner.session_id(), table).await.unwrap());
    }
    tickets
}
