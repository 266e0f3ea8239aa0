//! Managed Redis services that hide information about their servers, or forbid asking for it.

use agentcoord::Error;
use agentcoord::core::engine::EngineKind;
use agentcoord::internal::Risk;
use agentcoord_redis::{Deadlines, RedisUrl, server_info};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;

use super::misconfiguration::assert_refused;
use crate::failover::hosts::{current_epoch, is_current, open_session, restart_entries};
use crate::support::test_env::TestEnv;

/// Hides the server's run ID from every reply.
fn hide_run_id(proxy: &FaultProxy) {
    proxy.edit_replies("\nrun_id:", "\nhidden:");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_with_a_hidden_run_id_starts_one_epoch() {
    let mut server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    hide_run_id(&proxy);

    let here = TestEnv::shared_at(&proxy.url());
    let there = TestEnv::shared_at(&proxy.url());
    let one = open_session(&here, "one").await;
    let two = open_session(&there, "two").await;
    let held = one.lock_file("a.rs").await.unwrap();
    let before = current_epoch(&one).await;
    assert_eq!(current_epoch(&two).await, before);

    server.restart();
    let (first, second) = tokio::join!(current_epoch(&one), current_epoch(&two));
    assert!(first > before && first == second, "{before}, {first}, {second}");
    assert!(is_current(&two, &held).await);
    assert_eq!(
        restart_entries(&two).await.len(),
        1,
        "{:?}",
        restart_entries(&two).await
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_without_admin_commands_can_lock() {
    let server = RedisServer::start();
    let permissions =
        "+@read +@write +@pubsub +@connection +fcall +function|load +eval +time +script|load +script|exists";
    let user = ["ACL", "SETUSER", "bob", "on", ">pw", "~ac:*", "&ac:*"];
    assert_eq!(
        server.command(&user.into_iter().chain(permissions.split(' ')).collect::<Vec<_>>()),
        "+OK"
    );

    let env = TestEnv::shared_at(&format!("redis://bob:pw@127.0.0.1:{}", server.port()));
    let one = open_session(&env, "one").await;
    let two = open_session(&env, "two").await;
    let held = one.lock_file("a.rs").await.unwrap();
    assert!(matches!(two.lock_file("a.rs").await, Err(Error::Held { .. })));
    held.release().await.unwrap();
}

#[tokio::test]
async fn managed_service_is_not_warned_about_persistence() {
    let server = RedisServer::start_with(&RedisServer::binaries()[0], &["--appendonly", "no"]);
    let proxy = FaultProxy::start(server.port());
    let system = std::process::Command::new("uname").arg("-srm").output().unwrap().stdout;
    let system = String::from_utf8(system).unwrap().trim().to_owned();
    let risks = async |url: &str| {
        let host = TestEnv::shared_at(url);
        let session = host.session("one").await.unwrap();
        session.connection().opened().await.unwrap().risks()
    };

    assert_eq!(risks(&server.url()).await, [Risk::Unsaved]);

    let service = format!("os:{:width$}", "Amazon ElastiCache", width = system.len());
    proxy.edit_replies(&format!("os:{system}"), &service);
    assert_eq!(risks(&proxy.url()).await, []);
}

#[tokio::test]
async fn replica_that_hides_its_role_is_detected_by_a_write() {
    let server = RedisServer::start();
    drop(server.command(&["REPLICAOF", "127.0.0.1", "1"]));
    let proxy = FaultProxy::start(server.port());
    proxy.edit_replies("replica\r\n", "unknown\r\n");
    assert_refused(&proxy.url(), "is a replica: use the primary's address").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failback_works_with_a_hidden_run_id() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    hide_run_id(&proxy);

    let env = TestEnv::with_redis_at(&proxy.url());
    let one = env.session("one").await.unwrap();
    let held = one.lock_file("a.rs").await.unwrap();

    for engine in [EngineKind::Sqlite, EngineKind::Redis] {
        one.connection().switch(engine, "human:eve").await.unwrap();
        assert!(is_current(&one, &held).await);
        assert_eq!(one.connection().opened().await.unwrap().serving.engine, engine);
    }
}

#[test]
fn slow_name_lookup_does_not_count_toward_the_connect_timeout() {
    let server = RedisServer::start();
    let url = RedisUrl::parse(&format!("redis://localhost:{}", server.port())).unwrap();
    let deadlines = Deadlines::default();

    // Lookups run on the blocking threads, so they have to wait while the only one is busy.
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.max_blocking_threads(1).enable_all().build().unwrap();
    runtime.spawn_blocking(move || std::thread::sleep(deadlines.connect.mul_f32(1.5)));
    runtime.block_on(server_info(&url, "shop", deadlines)).unwrap();
}
