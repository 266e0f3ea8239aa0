//! Several hosts share a Redis that restarts, is away, or loses changes. Each host has a state directory of its own.

use std::time::Duration;

use agentcoord::core::audit::AuditLog;
use agentcoord::core::ids::Epoch;
use agentcoord::core::store::Backend;
use agentcoord::{BackendChoice, CoordinationClient, Error, FileLock};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use crate::place::{Place, SHARED};

/// How long sessions live without a heartbeat.
const TTL: Duration = Duration::from_secs(3);

/// Returns a new host.
fn host(server: &RedisServer) -> Place {
    host_at(&server.url())
}

/// Returns a new host with a URL of its own.
pub(crate) fn host_at(url: &str) -> Place {
    let mut host = Place::on(url);
    host.backend = BackendChoice::Redis;
    host
}

pub(crate) async fn session(host: &Place, name: &str) -> CoordinationClient {
    host.session(name)
        .ttl(TTL)
        .patience(Duration::from_secs(60))
        .await
        .unwrap()
}

/// Returns the epoch in which the next call of a client is answered.
pub(crate) async fn epoch(client: &CoordinationClient) -> Epoch {
    client.busy_for(Duration::ZERO).await.unwrap();
    client.connection().opened().await.unwrap().serving.epoch
}

/// Returns the reasons of all entries about new epochs.
pub(crate) async fn restarts(client: &CoordinationClient) -> Vec<String> {
    let page = AuditLog::read(&client.store().await.unwrap(), 0, 100).await.unwrap();
    let restarts = page
        .items
        .into_iter()
        .filter(|entry| entry.entry.contains("engine_restart"));
    restarts.map(|entry| entry.entry).collect()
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
async fn restart_begins_one_epoch_for_all_hosts_and_one_entry_in_the_audit_log() {
    let mut server = RedisServer::start();
    let hosts: Vec<Place> = (0..4).map(|_| host(&server)).collect();
    let mut clients = Vec::new();
    for (number, host) in hosts.iter().enumerate() {
        clients.push(session(host, &format!("agent-{number}")).await);
    }
    let before = epoch(&clients[0]).await;
    server.restart();
    let (first, second) = tokio::join!(epoch(&clients[0]), epoch(&clients[1]));
    assert!(first > before && first == second, "{before}, {first}, {second}");
    let newcomer = host(&server);
    let late = session(&newcomer, "newcomer").await;
    for client in clients.iter().chain([&late]) {
        assert_eq!(epoch(client).await, first);
    }
    assert_eq!(restarts(&late).await.len(), 1, "{:?}", restarts(&late).await);
}

/// Checks that a lock and a wait of two hosts go on after a change of Redis, in a new epoch or in the same one. A new host
/// calls first afterwards.
pub(crate) async fn survive(urls: [&str; 3], in_new_epoch: bool, change: impl AsyncFnOnce()) {
    let hosts = urls.map(host_at);
    let (one, two) = (session(&hosts[0], "one").await, session(&hosts[1], "two").await);
    let before = epoch(&one).await;
    let held = one.lock_file("a.rs").await.unwrap();
    let waiting = tokio::spawn(two.lock_file("a.rs").wait(TEST_TIMEOUT).into_future());
    while one.store().await.unwrap().now().await.unwrap().0.lock_waiters == 0 {
        tokio::task::yield_now().await;
    }
    change().await;
    let newcomer = session(&hosts[2], "newcomer").await;
    let refused = newcomer.lock_file("a.rs").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    assert!(is_current(&one, &held).await);
    let after = epoch(&one).await;
    assert_eq!(after > before, in_new_epoch, "{before}, {after}");
    held.release().await.unwrap();
    let passed_on = waiting.await.unwrap().unwrap();
    assert!(is_current(&newcomer, &passed_on).await, "the wait has kept its place");
    assert!(one.lock_file("b.rs").await.unwrap().token() > passed_on.token());
    assert_eq!((epoch(&two).await, epoch(&newcomer).await), (after, after));
    assert_eq!(
        restarts(&two).await.len(),
        usize::from(in_new_epoch),
        "{:?}",
        restarts(&two).await
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_waits_survive_a_redis_that_is_down_for_longer_than_sessions_live() {
    let mut server = RedisServer::start();
    let url = server.url();
    let change = async || {
        server.kill9();
        tokio::time::sleep(2 * TTL).await;
        server.restart();
    };
    survive([&url; 3], true, change).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_waits_survive_a_redis_that_is_silent_for_longer_than_sessions_live() {
    let server = RedisServer::start();
    let change = async || {
        server.pause();
        tokio::time::sleep(2 * TTL).await;
        server.resume();
    };
    survive([&server.url(); 3], false, change).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_rise_when_a_new_host_finds_redis_empty() {
    let server = RedisServer::start();
    let (here, there) = (host(&server), host(&server));
    let one = session(&here, "one").await;
    let lost = one.lock_file("a.rs").await.unwrap();
    // An epoch is named after the second in which it begins.
    tokio::time::sleep(Duration::from_secs(1)).await;
    drop(server.command(&["FLUSHALL"]));
    let two = session(&there, "two").await;
    assert!(two.lock_file("a.rs").await.unwrap().token() > lost.token());
    assert!(!is_current(&two, &lost).await);
    tokio::time::timeout(TEST_TIMEOUT, lost.lost())
        .await
        .expect("the holder is told");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_that_has_lost_changes_without_a_visible_restart_begins_a_new_epoch() {
    let server = RedisServer::start();
    let (here, there) = (host(&server), host(&server));
    let (one, two) = (session(&here, "one").await, session(&there, "two").await);
    let before = epoch(&one).await;
    // Sets the state back as a whole, which is what a server forgets with its last changes.
    let state = |from: &str, to: &str| {
        let hot = format!("ac:{{{SHARED}}}:1:hot");
        let script = "redis.call('HSET', KEYS[1], ARGV[2], redis.call('HGET', KEYS[1], ARGV[1]))";
        drop(server.command(&["EVAL", script, "1", &hot, from, to]));
    };
    state("state", "older");
    two.log_decision("choice", "a", "lost").await.unwrap();
    one.log_decision("choice", "b", "lost").await.unwrap();
    state("older", "state");
    drop(server.command(&["DEL", &format!("ac:{{{SHARED}}}:1:events")]));
    let after = epoch(&one).await;
    assert!(after > before);
    assert_eq!(epoch(&two).await, after);
    let restarts = restarts(&two).await;
    assert!(
        matches!(&restarts[..], [one] if one.contains("has lost changes")),
        "{restarts:?}"
    );
}
