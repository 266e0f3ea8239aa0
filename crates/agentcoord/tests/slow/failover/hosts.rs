//! Several hosts share a Redis that restarts, goes down or loses changes. Each host has its own state directory.

use std::time::Duration;

use agentcoord::core::audit::AuditLog;
use agentcoord::core::ids::Epoch;
use agentcoord::lock::FileLock;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::test_env::{SHARED, TestEnv};

/// How long sessions live without a heartbeat.
const TTL: Duration = Duration::from_secs(3);

pub(crate) async fn open_session(host: &TestEnv, name: &str) -> CoordinationClient {
    host.session(name)
        .ttl(TTL)
        .patience(Duration::from_secs(60))
        .await
        .unwrap()
}

/// Makes a call, and returns the epoch that served it.
pub(crate) async fn current_epoch(client: &CoordinationClient) -> Epoch {
    client.busy_for(Duration::ZERO).await.unwrap();
    client.connection().opened().await.unwrap().serving.epoch
}

/// Returns the audit entries that record a restart.
pub(crate) async fn restart_entries(client: &CoordinationClient) -> Vec<String> {
    let page = AuditLog::read(&client.store().await.unwrap(), 0, 100).await.unwrap();
    let restart_entries = page
        .items
        .into_iter()
        .filter(|entry| entry.entry.contains("engine_restart"));
    restart_entries.map(|entry| entry.entry).collect()
}

pub(crate) async fn is_current(client: &CoordinationClient, lock: &FileLock) -> bool {
    client
        .store()
        .await
        .unwrap()
        .locks()
        .verify(&lock.paths()[0], lock.token())
        .await
        .unwrap()
        .current
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_starts_one_epoch_and_is_audited_once() {
    let mut server = RedisServer::start();
    let hosts: Vec<TestEnv> = (0..4).map(|_| TestEnv::shared_at(&server.url())).collect();
    let mut clients = Vec::new();
    for (number, host) in hosts.iter().enumerate() {
        clients.push(open_session(host, &format!("agent-{number}")).await);
    }
    let before = current_epoch(&clients[0]).await;

    server.restart();
    let (first, second) = tokio::join!(current_epoch(&clients[0]), current_epoch(&clients[1]));
    assert!(first > before && first == second, "{before}, {first}, {second}");

    let newcomer = TestEnv::shared_at(&server.url());
    let late = open_session(&newcomer, "newcomer").await;
    for client in clients.iter().chain([&late]) {
        assert_eq!(current_epoch(client).await, first);
    }
    assert_eq!(
        restart_entries(&late).await.len(),
        1,
        "{:?}",
        restart_entries(&late).await
    );
}

/// Checks that one host's lock and another's wait survive `change`, and whether it starts a new epoch. The first call
/// after the change comes from a third host.
pub(crate) async fn assert_locks_survive(urls: [&str; 3], in_new_epoch: bool, change: impl AsyncFnOnce()) {
    let hosts = urls.map(TestEnv::shared_at);
    let one = open_session(&hosts[0], "one").await;
    let two = open_session(&hosts[1], "two").await;
    let before = current_epoch(&one).await;

    let held = one.lock_file("a.rs").await.unwrap();
    let waiting = tokio::spawn(two.lock_file("a.rs").wait(TEST_TIMEOUT).into_future());
    wait::until_async("a lock waiter", async || {
        one.store().await.unwrap().now().await.unwrap().0.lock_waiters > 0
    })
    .await;

    change().await;

    let newcomer = open_session(&hosts[2], "newcomer").await;
    let refused = newcomer.lock_file("a.rs").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    assert!(is_current(&one, &held).await);
    let after = current_epoch(&one).await;
    assert_eq!(after > before, in_new_epoch, "{before}, {after}");

    held.release().await.unwrap();
    let passed_on = waiting.await.unwrap().unwrap();
    assert!(is_current(&newcomer, &passed_on).await, "the waiter kept its place");
    assert!(one.lock_file("b.rs").await.unwrap().token() > passed_on.token());

    assert_eq!(
        (current_epoch(&two).await, current_epoch(&newcomer).await),
        (after, after)
    );
    assert_eq!(
        restart_entries(&two).await.len(),
        usize::from(in_new_epoch),
        "{:?}",
        restart_entries(&two).await
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_waits_survive_downtime_longer_than_the_session_ttl() {
    let mut server = RedisServer::start();
    let url = server.url();
    let change = async || {
        server.kill9();
        tokio::time::sleep(2 * TTL).await;
        server.restart();
    };
    assert_locks_survive([&url; 3], true, change).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_waits_survive_a_hang_longer_than_the_session_ttl() {
    let server = RedisServer::start();
    let change = async || {
        server.pause();
        tokio::time::sleep(2 * TTL).await;
        server.resume();
    };
    assert_locks_survive([&server.url(); 3], false, change).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_keep_increasing_when_a_new_host_finds_redis_empty() {
    let server = RedisServer::start();
    let here = TestEnv::shared_at(&server.url());
    let there = TestEnv::shared_at(&server.url());
    let one = open_session(&here, "one").await;
    let lost = one.lock_file("a.rs").await.unwrap();

    // Epochs are numbered by the second in which they start.
    tokio::time::sleep(Duration::from_secs(1)).await;
    drop(server.command(&["FLUSHALL"]));

    let two = open_session(&there, "two").await;
    assert!(two.lock_file("a.rs").await.unwrap().token() > lost.token());
    assert!(!is_current(&two, &lost).await);
    tokio::time::timeout(TEST_TIMEOUT, lost.lost())
        .await
        .expect("the holder should be notified");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_data_loss_starts_a_new_epoch() {
    let server = RedisServer::start();
    let here = TestEnv::shared_at(&server.url());
    let there = TestEnv::shared_at(&server.url());
    let one = open_session(&here, "one").await;
    let two = open_session(&there, "two").await;
    let before = current_epoch(&one).await;

    // Rolling the state back simulates a server that has lost its last changes.
    let copy_state = |from: &str, to: &str| {
        let hot = format!("ac:{{{SHARED}}}:1:hot");
        let script = "redis.call('HSET', KEYS[1], ARGV[2], redis.call('HGET', KEYS[1], ARGV[1]))";
        drop(server.command(&["EVAL", script, "1", &hot, from, to]));
    };

    copy_state("state", "older");
    two.log_decision("choice", "a", "lost").await.unwrap();
    one.log_decision("choice", "b", "lost").await.unwrap();
    copy_state("older", "state");
    drop(server.command(&["DEL", &format!("ac:{{{SHARED}}}:1:events")]));

    let after = current_epoch(&one).await;
    assert!(after > before);
    assert_eq!(current_epoch(&two).await, after);

    let restart_entries = restart_entries(&two).await;
    assert!(
        matches!(&restart_entries[..], [one] if one.contains("has lost changes")),
        "{restart_entries:?}"
    );
}
