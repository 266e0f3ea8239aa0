//! Services that hide facts about their servers, or forbid to ask for them.

use agentcoord::core::engine::EngineKind;
use agentcoord::{Error, Risk};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;

use super::mistakes::refused;
use crate::failover::hosts::{epoch, host_at, is_current, restarts, session};
use crate::place::Place;

/// Hides the run of a server from all commands.
fn hide_run(proxy: &FaultProxy) {
    proxy.edit_replies("\nrun_id:", "\nhidden:");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_of_a_server_that_hides_its_run_begins_one_epoch() {
    let mut server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    hide_run(&proxy);
    let (here, there) = (host_at(&proxy.url()), host_at(&proxy.url()));
    let (one, two) = (session(&here, "one").await, session(&there, "two").await);
    let held = one.lock_file("a.rs").await.unwrap();
    let before = epoch(&one).await;
    assert_eq!(epoch(&two).await, before);
    server.restart();
    let (first, second) = tokio::join!(epoch(&one), epoch(&two));
    assert!(first > before && first == second, "{before}, {first}, {second}");
    assert!(is_current(&two, &held).await);
    assert_eq!(restarts(&two).await.len(), 1, "{:?}", restarts(&two).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_that_may_not_ask_for_facts_can_lock() {
    let server = RedisServer::start();
    let rights = "+@read +@write +@pubsub +@connection +fcall +function|load +eval +time +script|load +script|exists";
    let user = ["ACL", "SETUSER", "bob", "on", ">pw", "~ac:*", "&ac:*"];
    assert_eq!(
        server.command(&user.into_iter().chain(rights.split(' ')).collect::<Vec<_>>()),
        "+OK"
    );
    let place = host_at(&format!("redis://bob:pw@127.0.0.1:{}", server.port()));
    let (one, two) = (session(&place, "one").await, session(&place, "two").await);
    let held = one.lock_file("a.rs").await.unwrap();
    assert!(matches!(two.lock_file("a.rs").await, Err(Error::Held { .. })));
    held.release().await.unwrap();
}

#[tokio::test]
async fn setting_that_a_service_does_not_have_is_not_missed() {
    let server = RedisServer::start_with(&RedisServer::binaries()[0], &["--appendonly", "no"]);
    let proxy = FaultProxy::start(server.port());
    let system = std::process::Command::new("uname").arg("-srm").output().unwrap().stdout;
    let system = String::from_utf8(system).unwrap().trim().to_owned();
    let risks = async |url: &str| {
        let host = host_at(url);
        let session = host.session("one").await.unwrap();
        session.connection().opened().await.unwrap().risks()
    };
    assert_eq!(risks(&server.url()).await, [Risk::Unsaved]);
    let service = format!("os:{:width$}", "Amazon ElastiCache", width = system.len());
    proxy.edit_replies(&format!("os:{system}"), &service);
    assert_eq!(risks(&proxy.url()).await, []);
}

#[tokio::test]
async fn replica_that_hides_its_role_is_found_by_a_write() {
    let server = RedisServer::start();
    drop(server.command(&["REPLICAOF", "127.0.0.1", "1"]));
    let proxy = FaultProxy::start(server.port());
    proxy.edit_replies("replica\r\n", "unknown\r\n");
    refused(&proxy.url(), "is a replica: use the primary's address").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_with_fallback_returns_to_a_server_that_hides_its_run() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    hide_run(&proxy);
    let place = Place::on(&proxy.url());
    let one = place.session("one").await.unwrap();
    let held = one.lock_file("a.rs").await.unwrap();
    for engine in [EngineKind::Files, EngineKind::Redis] {
        one.connection().switch(engine, "human:eve").await.unwrap();
        assert!(is_current(&one, &held).await);
        assert_eq!(one.connection().opened().await.unwrap().serving.engine, engine);
    }
}
