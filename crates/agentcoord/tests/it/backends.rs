//! Choosing a workspace's backend. All of its processes must make the same choice.

use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord::core::audit::AuditLog;
use agentcoord::core::board::Board;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{NewTask, TaskQueue};
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::test_env::TestEnv;

async fn active_backend(client: &CoordinationClient) -> EngineKind {
    client.connection().opened().await.unwrap().serving.engine
}

async fn first_audit_entry(client: &CoordinationClient) -> String {
    let store = client.store().await.unwrap();
    let log = AuditLog::read(&store, 0, 1).await.unwrap();
    log.items[0].entry.clone()
}

#[tokio::test]
async fn new_workspace_uses_redis_if_it_is_reachable() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let one = env.session("one").await.unwrap();
    assert_eq!(active_backend(&one).await, EngineKind::Redis);
    one.close().await.unwrap();
}

#[tokio::test]
async fn workspace_created_without_redis_stays_on_sqlite() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    server.kill9();

    let one = env.session("one").return_after(TEST_TIMEOUT).await.unwrap();
    assert_eq!(active_backend(&one).await, EngineKind::Sqlite);
    assert!(one.connection().opened().await.unwrap().serving.degraded);

    server.restart();
    let two = env.session("two").return_after(TEST_TIMEOUT).await.unwrap();
    assert_eq!(
        active_backend(&two).await,
        EngineKind::Sqlite,
        "every process uses the same backend"
    );

    let held = one.lock_file("a").await.unwrap();
    let refused = two.lock_file("a").await;
    assert!(matches!(refused, Err(Error::Held { .. })));

    held.release().await.unwrap();
    one.close().await.unwrap();
    two.close().await.unwrap();
}

#[tokio::test]
async fn redis_only_workspace_never_falls_back() {
    let mut server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let one = env.session("one").patience(Duration::from_millis(200)).await.unwrap();

    server.kill9();
    let refused = one.lock_file("a").await;
    assert!(
        matches!(refused, Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. })),
        "{refused:?}"
    );

    let refused = env.session("two").patience(Duration::from_millis(200)).await;
    assert!(
        matches!(&refused, Err(Error::Unavailable { reason, .. }) if reason.contains("cannot fall back to SQLite")),
        "{refused:?}"
    );
}

#[tokio::test]
async fn redis_only_restart_starts_a_new_epoch_and_keeps_sessions() {
    let mut server = RedisServer::start_with("redis-server", &["--appendonly", "yes", "--appendfsync", "always"]);
    let env = TestEnv::shared_at(&server.url()).patient();
    let one = env.session("one").await.unwrap();
    let before = one.lock_file("a").await.unwrap();
    let epoch = one.connection().opened().await.unwrap().serving.epoch;

    server.kill9();
    server.restart();

    let after = one.lock_file("b").await.unwrap();
    assert!(after.token() > before.token());
    assert!(one.connection().opened().await.unwrap().serving.epoch > epoch);
    assert!(first_audit_entry(&one).await.contains("the last changes may be lost"));

    before.release().await.unwrap();
    after.release().await.unwrap();
    one.close().await.unwrap();
}

#[tokio::test]
async fn tokens_keep_increasing_when_redis_only_workspace_loses_its_data() {
    let mut server = RedisServer::start_with("redis-server", &["--appendonly", "no"]);
    let env = TestEnv::shared_at(&server.url()).patient();
    let one = env.session("one").await.unwrap();
    let before = one.lock_file("a").await.unwrap().token();

    server.kill9();
    server.restart();

    let two = env.session("two").await.unwrap();
    let after = two.lock_file("a").await.unwrap();
    assert!(after.token() > before);
    assert!(
        first_audit_entry(&two)
            .await
            .contains("without the data of this workspace")
    );

    let refused = one.lock_file("c").await;
    assert!(
        matches!(refused, Err(Error::Stale { .. })),
        "the session was lost with the data: {refused:?}"
    );

    after.release().await.unwrap();
    two.close().await.unwrap();
}

#[tokio::test]
async fn second_state_directory_is_refused() {
    let server = RedisServer::start();
    let one = TestEnv::with_redis_at(&server.url()).patient();
    let two = TestEnv::with_redis_at(&server.url()).patient();
    let owner = one
        .session("one")
        .backend(BackendChoice::Fallback)
        .namespace("shop")
        .await
        .unwrap();

    let refused = two.session("two").namespace("shop").await;
    assert!(
        matches!(
            refused,
            Err(Error::Refused {
                policy: "second_host",
                ..
            })
        ),
        "{refused:?}"
    );

    owner.close().await.unwrap();
}

#[tokio::test]
async fn named_namespace_serves_several_state_directories_even_at_localhost() {
    let server = RedisServer::start();
    let one = TestEnv::with_redis_at(&server.url()).patient();
    let two = TestEnv::with_redis_at(&server.url()).patient();
    let first = one.session("one").namespace("shop").await.unwrap();
    let second = two.session("two").namespace("shop").await.unwrap();

    let held = first.lock_file("a").await.unwrap();
    assert!(matches!(second.lock_file("a").await, Err(Error::Held { .. })));

    held.release().await.unwrap();
    first.close().await.unwrap();
    second.close().await.unwrap();
}

#[tokio::test]
async fn switching_backends_preserves_all_data() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let one = env.session("one").await.unwrap();

    let mut task = NewTask::titled("kept");
    task.description = Some("long text".into());
    let key = one.create_task(task).await.unwrap().key;
    let thread = one.post_thread("hello", "first").await.unwrap().thread;
    one.log_decision("design", "engines", "because").await.unwrap();
    let token = one.lock_file("a").await.unwrap().token();

    let connection = one.connection().clone();
    one.close().await.unwrap();

    for (from, to, entries) in [
        (EngineKind::Redis, EngineKind::Sqlite, 2),
        (EngineKind::Sqlite, EngineKind::Redis, 3),
    ] {
        let switched = connection.switch(to, "human:eve").await.unwrap();
        assert_eq!((switched.from, switched.to), (from, to));

        let two = env.session("two").await.unwrap();
        assert_eq!(active_backend(&two).await, to);

        let store = two.store().await.unwrap();
        let detail = store.show(&IdPrefix::parse("id", &key).unwrap()).await.unwrap();
        assert_eq!(detail.description.as_deref(), Some("long text"));

        let found = Board::find(&store, &IdPrefix::parse("id", &thread).unwrap())
            .await
            .unwrap();
        assert_eq!(store.messages(&found, 0, 10).await.unwrap()[0].content, "first");

        let log = AuditLog::read(&store, 0, 10).await.unwrap().items;
        assert_eq!(log.len(), entries, "each switch is audited");
        let last = &log[entries - 1].entry;
        assert!(
            last.contains("\"engine_switch\"") && last.contains("\"human:eve\""),
            "{last}"
        );

        let lock = two.lock_file("a").await.unwrap();
        assert!(lock.token() > token, "tokens never decrease");
        lock.release().await.unwrap();
        two.close().await.unwrap();
    }
}
