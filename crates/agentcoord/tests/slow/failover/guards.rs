//! The failover protocol's safeguards. Each test fails if its safeguard is removed.

use std::time::{Duration, Instant};

use agentcoord::backend::BackendChoice;
use agentcoord::backend::{Config, Connection, ProcessLifetime};
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, NewTask};
use agentcoord::internal::process;
use agentcoord::{CoordinationClient, Error};
use agentcoord_fs::{ModeEngine, ModeLock, ModeRow, Namespace};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::{
    RETURN_AFTER, active_backend, mark_replica_incomplete, task_titles, wait_for_backend, wait_for_leader_exit,
    with_quick_failback,
};
use crate::support::test_env::{TestEnv, open_namespace};

/// Creates a workspace on Redis, and closes its only session.
async fn create_idle_workspace(env: &TestEnv) -> Namespace {
    let one = with_quick_failback(env.session("one")).await.unwrap();
    let namespace = open_namespace(env, one.connection());
    one.close().await.unwrap();
    namespace
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incomplete_replica_cannot_take_over_until_it_is_resynced() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();
    let mut task = NewTask::titled("first");
    task.description = Some("a text".into());
    one.create_task(task).await.unwrap();
    let namespace = open_namespace(&env, one.connection());

    // Simulate a state directory that was restored from a backup, and so can't be trusted.
    namespace
        .write_snapshot(agentcoord::core::snapshot::Snapshot::default())
        .unwrap();
    mark_replica_incomplete(&namespace);
    one.close().await.unwrap();

    server.pause();
    let refused = with_quick_failback(env.session("two"))
        .detection(Duration::from_millis(400))
        .patience(Duration::from_millis(800))
        .await;
    assert!(matches!(refused, Err(Error::Unavailable { .. })), "{refused:?}");

    server.resume();
    let two = with_quick_failback(env.session("two")).await.unwrap();
    wait_until_protected(&two).await;

    two.create_task(NewTask::titled("second")).await.unwrap();
    server.kill9();
    wait_for_backend(&two, EngineKind::Sqlite).await;
    assert_eq!(task_titles(&two).await, ["first", "second"]);

    two.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_resync_does_not_start_a_new_epoch() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let namespace = create_idle_workspace(&env).await;
    let row = namespace.mode_row().unwrap().unwrap();
    mark_replica_incomplete(&namespace);

    let unreadable = format!("ac:{{{}}}:{}:task:unreadable", namespace.name(), row.generation);
    drop(server.command(&["SET", &unreadable, "?"]));
    let two = with_quick_failback(env.session("two")).await.unwrap();
    // The leader attempts a resync immediately.
    tokio::time::sleep(Duration::from_millis(500)).await;

    drop(server.command(&["DEL", &unreadable]));
    wait_until_protected(&two).await;

    assert_eq!(
        namespace.mode_row().unwrap().unwrap().epoch.0,
        row.epoch.0 + 1,
        "only the successful resync starts an epoch"
    );
    two.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_older_than_the_log_is_resynced() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();
    one.create_task(NewTask::titled("first")).await.unwrap();
    let namespace = open_namespace(&env, one.connection());
    one.close().await.unwrap();
    wait_for_leader_exit(&namespace).await;

    // Simulate restoring everything but the mode row from a backup that predates the first event in Redis's log.
    namespace
        .write_snapshot(agentcoord::core::snapshot::Snapshot::default())
        .unwrap();
    std::fs::remove_dir_all(namespace.directory().join("journals")).unwrap();
    std::fs::remove_file(namespace.directory().join("watermarks")).unwrap();
    let events = format!(
        "ac:{{{}}}:{}:events",
        namespace.name(),
        namespace.mode_row().unwrap().unwrap().generation
    );
    drop(server.command(&["XTRIM", &events, "MAXLEN", "1"]));

    let two = with_quick_failback(env.session("two")).await.unwrap();
    two.create_task(NewTask::titled("second")).await.unwrap();
    wait_until_protected(&two).await;

    server.kill9();
    wait_for_backend(&two, EngineKind::Sqlite).await;
    assert_eq!(task_titles(&two).await, ["first", "second"]);
    two.close().await.unwrap();
}

/// Waits until losing Redis wouldn't lose any data.
async fn wait_until_protected(client: &CoordinationClient) {
    wait::until_async("SQLite to be resynced", async || {
        client.connection().condition().await.unwrap().unwrap().protected
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_hosts_namespace_is_never_overwritten() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one"))
        .backend(BackendChoice::Fallback)
        .namespace("shop")
        .await
        .unwrap();
    one.create_task(NewTask::titled("ours")).await.unwrap();

    server.kill9();
    wait_for_backend(&one, EngineKind::Sqlite).await;
    server.restart_empty();

    // Another state directory creates the namespace before this one fails back.
    let elsewhere = TestEnv::with_redis_at(&server.url());
    let other = elsewhere
        .session("other")
        .backend(BackendChoice::Fallback)
        .namespace("shop")
        .await
        .unwrap();
    other.create_task(NewTask::titled("theirs")).await.unwrap();
    assert_eq!(count_generations(&server, "shop"), 1);

    tokio::time::sleep(3 * RETURN_AFTER).await;
    assert_eq!(active_backend(&one).await, EngineKind::Sqlite);
    assert_eq!(task_titles(&one).await, ["ours"]);
    assert_eq!(task_titles(&other).await, ["theirs"]);

    let refused = one.connection().switch(EngineKind::Redis, "human:eve").await;
    assert!(matches!(refused, Err(Error::Refused { .. })), "{refused:?}");
    assert_eq!(count_generations(&server, "shop"), 1, "our copy was left behind");
    assert_eq!(task_titles(&other).await, ["theirs"]);

    other.close().await.unwrap();
    one.close().await.unwrap();
}

/// Returns how many generations of a namespace have keys in Redis.
fn count_generations(server: &RedisServer, namespace: &str) -> usize {
    let count = "local n, seen = 0, {}
        for _, key in ipairs(redis.call('KEYS', 'ac:{' .. ARGV[1] .. '}:*:*')) do
            local generation = string.match(key, '}:(%d+):')
            if generation and not seen[generation] then n, seen[generation] = n + 1, true end
        end
        return n";
    let reply = server.command(&["EVAL", count, "0", namespace]);
    reply.trim().trim_start_matches(':').parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failback_to_a_full_redis_leaves_nothing_behind() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();

    server.kill9();
    for _ in 0..9 {
        let large = NewTask::titled("large").description("x".repeat(500_000));
        one.create_task(large).await.unwrap();
    }
    one.connection().switch(EngineKind::Sqlite, "human:eve").await.unwrap();

    server.restart_empty();
    drop(server.command(&["CONFIG", "SET", "maxmemory", "4mb"]));

    let refused = one.connection().switch(EngineKind::Redis, "human:eve").await;
    assert!(matches!(refused, Err(Error::Unavailable { .. })), "{refused:?}");
    assert_eq!(count_generations(&server, one.connection().namespace()), 0);
    assert_eq!(active_backend(&one).await, EngineKind::Sqlite);
    one.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_purge_is_reported() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let namespace = create_idle_workspace(&env).await;
    let row = namespace.mode_row().unwrap().unwrap();

    // The state after the first steps of a purge.
    ModeLock::take(&namespace)
        .unwrap()
        .write(&ModeRow {
            right_to_take_over: false,
            ..row.clone()
        })
        .unwrap();
    let meta = format!("ac:{{{}}}:meta", namespace.name());
    drop(server.command(&["HSET", &meta, "closed", "1", "leaving", "1"]));

    let refused = with_quick_failback(env.session("two"))
        .patience(Duration::from_millis(100))
        .await;
    assert!(
        matches!(&refused, Err(Error::Unavailable { reason, .. }) if reason.contains("store purge")),
        "{refused:?}"
    );
    assert_eq!(namespace.mode_row().unwrap().unwrap().epoch, row.epoch);
}

/// Returns how long commands take to fail back without a leader, after an outage that `reporter` reported.
async fn time_failback_by_commands(reporter: &str) -> Duration {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let namespace = create_idle_workspace(&env).await;
    let failed_over = namespace
        .mode_row()
        .unwrap()
        .unwrap()
        .begin_failover(reporter, "gone")
        .and_then(|row| row.finish_failover());
    ModeLock::take(&namespace)
        .unwrap()
        .write(&failed_over.unwrap())
        .unwrap();

    let start = Instant::now();
    while namespace.mode_row().unwrap().unwrap().engine != ModeEngine::Redis {
        assert!(start.elapsed() < TEST_TIMEOUT, "no command failed back");
        let mut config = env.config();
        config.return_after = RETURN_AFTER;
        Connection::open(config, ProcessLifetime::OneShot).await.unwrap();
        tokio::time::sleep(RETURN_AFTER / 10).await;
    }
    start.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failback_does_not_wait_for_a_reporter_from_an_earlier_boot() {
    time_failback_by_commands("process 1 1 another-boot 1 x").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failback_waits_a_limited_time_for_a_live_reporter() {
    let ProcessIdentity {
        pid,
        started,
        boot_id,
        pid_namespace,
    } = process::own_identity();
    let waited = time_failback_by_commands(&format!("process {pid} {started} {boot_id} {pid_namespace} x")).await;
    assert!(waited >= 6 * RETURN_AFTER, "{waited:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newer_state_in_redis_is_not_overwritten() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();
    one.create_task(NewTask::titled("kept")).await.unwrap();
    let namespace = open_namespace(&env, one.connection());
    let row = namespace.mode_row().unwrap().unwrap();
    one.close().await.unwrap();

    // Give Redis a later epoch, as if the state directory were an old copy.
    let meta = format!("ac:{{{}}}:meta", namespace.name());
    drop(server.command(&["HSET", &meta, "epoch", &(row.epoch.0 + 9).to_string()]));

    let refused = with_quick_failback(env.session("two")).await;
    assert!(
        matches!(
            refused,
            Err(Error::Refused {
                policy: "newer_in_redis",
                ..
            })
        ),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_missing_from_the_log_cause_a_failover() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&server.url());
    // Use one-shot connections, which don't read the log in the background.
    let open = |url: String| {
        let mut config = Config::new(env.dir.path(), env.dir.path().join("state"));
        config.redis_url = Some(url);
        Connection::open(config, ProcessLifetime::OneShot)
    };
    let direct = open(server.url()).await.unwrap();
    let proxied = open(proxy.url()).await.unwrap();

    let eve = Actor::Human("eve".into());
    let create = |title: &str| CreateTasks::new(vec![NewTask::titled(title)]);
    direct.run(&eve, create("first")).await.unwrap();

    proxy.cut_replies(Requests::containing("unheard"));
    let actor = eve.clone();
    let unheard = create("unheard");
    let request = tokio::spawn(async move { proxied.run(&actor, unheard).await });
    assert!(proxy.wait_cuts(1, TEST_TIMEOUT));
    request.abort();

    let generation = open_namespace(&env, &direct).mode_row().unwrap().unwrap().generation;
    assert_eq!(
        server.command(&["DEL", &format!("ac:{{{}}}:{generation}:events", direct.namespace())]),
        ":1"
    );

    let created = tokio::time::timeout(TEST_TIMEOUT, direct.run(&eve, create("second"))).await;
    created.expect("shouldn't keep reading the log forever").unwrap();
    assert_eq!(direct.opened().await.unwrap().serving.engine, EngineKind::Sqlite);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_redis_does_not_start_a_new_workspace_on_sqlite() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());

    server.pause();
    let refused = env
        .session("one")
        .detection(TEST_TIMEOUT)
        .patience(Duration::from_millis(100))
        .await;
    assert!(matches!(refused, Err(Error::Unavailable { .. })), "{refused:?}");

    server.resume();
    let one = env.session("one").detection(TEST_TIMEOUT).await.unwrap();
    assert_eq!(active_backend(&one).await, EngineKind::Redis);
    one.close().await.unwrap();
}
