//! Manually switching a workspace to SQLite, even after an incomplete failover.

use agentcoord::Error;
use agentcoord::backend::{Config, Connection, ProcessLifetime};
use agentcoord::core::audit::AuditLog;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Csn;
use agentcoord::core::replica::{Logged, WithLog};
use agentcoord::core::task::NewTask;
use agentcoord::internal::Switched;
use agentcoord_fs::{Journal, ModeLock, Namespace};
use agentcoord_redis::{Deadlines, RedisUrl, read_snapshot};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::{RETURN_AFTER, mark_replica_incomplete, task_titles, wait_for_leader_exit, with_quick_failback};
use crate::support::test_env::{TestEnv, open_namespace};

const EVE: &str = "human:eve";

/// A workspace in the middle of a failover after a power failure. The last changes never reached the disk, except for
/// a later one in a journal.
struct PowerFailure {
    server: RedisServer,
    env: TestEnv,
    /// The last change that SQLite has.
    sqlite_csn: Csn,
}

impl PowerFailure {
    /// Creates the workspace. The task "first" is in SQLite. The task "second" is only in Redis, and isn't in its
    /// backup.
    async fn new() -> Self {
        let server = RedisServer::start();
        let env = TestEnv::with_redis_at(&server.url());
        let one = with_quick_failback(env.session("one")).await.unwrap();
        let namespace = open_namespace(&env, one.connection());

        one.create_task(NewTask::titled("first")).await.unwrap();
        wait_for_replica(&namespace, redis_csn(&server, &namespace).await).await;
        one.close().await.unwrap();

        let on_disk = namespace.read_snapshot().unwrap();
        let sqlite_csn = on_disk.state.csn;
        server.back_up();

        let two = with_quick_failback(env.session("two")).await.unwrap();
        two.create_task(NewTask::titled("second")).await.unwrap();
        two.close().await.unwrap();
        let last = redis_csn(&server, &namespace).await;

        wait_for_leader_exit(&namespace).await;
        let row = namespace.mode_row().unwrap().unwrap();
        let failover_row = row
            .begin_failover("process 1 1 boot 1 x", "Redis was restarted")
            .unwrap();
        ModeLock::take(&namespace).unwrap().write(&failover_row).unwrap();

        namespace.write_snapshot(on_disk).unwrap();
        std::fs::remove_dir_all(namespace.directory().join("journals")).unwrap();

        let journal = Journal::open(&namespace).unwrap();
        journal.begin_epoch(row.epoch, Csn(last.0 - 1));
        let events = vec![Logged {
            csn: last,
            event: Vec::new(),
            state: Vec::new(),
        }];
        let reply = WithLog {
            answer: (),
            after: Csn(last.0 - 1),
            events,
        };
        journal.record_reply(row.epoch, None, reply).unwrap();

        Self {
            server,
            env,
            sqlite_csn,
        }
    }

    /// Returns the titles of all tasks, and checks that the switch was recorded as manual.
    async fn task_titles(&self) -> Vec<String> {
        let client = with_quick_failback(self.env.session("three")).await.unwrap();
        let titles = task_titles(&client).await;
        assert_eq!(
            client.connection().opened().await.unwrap().serving.by_hand.as_deref(),
            Some(EVE)
        );
        client.close().await.unwrap();
        titles
    }
}

/// Switches a workspace to SQLite, as `agentcoord store use sqlite` does.
async fn switch_to_sqlite(env: &TestEnv) -> Result<Switched, Error> {
    Connection::unopened(env.config(), ProcessLifetime::OneShot)
        .unwrap()
        .switch(EngineKind::Sqlite, EVE)
        .await
}

async fn redis_csn(server: &RedisServer, namespace: &Namespace) -> Csn {
    let generation = namespace.mode_row().unwrap().unwrap().generation.to_string();
    let url = RedisUrl::parse(&server.url()).unwrap();
    read_snapshot(&url, namespace.name(), &generation, Deadlines::default())
        .await
        .unwrap()
        .state
        .csn
}

/// Waits until SQLite has every change up to `csn`.
async fn wait_for_replica(namespace: &Namespace, csn: Csn) {
    wait::until_async(&format!("SQLite to reach {csn}"), async || {
        namespace.csn().unwrap() >= csn
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_lost_in_a_power_failure_are_read_from_redis() {
    let fixture = PowerFailure::new().await;
    switch_to_sqlite(&fixture.env).await.unwrap();
    assert_eq!(fixture.task_titles().await, ["first", "second"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_redis_does_not_roll_sqlite_back() {
    let mut fixture = PowerFailure::new().await;
    fixture.server.restart_from_backup();

    switch_to_sqlite(&fixture.env).await.unwrap();
    assert_eq!(fixture.task_titles().await, ["first"]);

    let client = with_quick_failback(fixture.env.session("four")).await.unwrap();
    let log = AuditLog::read(&client.store().await.unwrap(), 0, 100)
        .await
        .unwrap()
        .items;
    let first = fixture.sqlite_csn.0 + 1;
    assert!(
        log.iter()
            .any(|entry| entry.entry.contains(&format!("changes {first} to"))),
        "{log:?}"
    );

    client.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incomplete_replica_of_a_lost_redis_is_kept_and_can_be_restored() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();
    one.create_task(NewTask::titled("first")).await.unwrap();
    let namespace = open_namespace(&env, one.connection());
    wait_for_replica(&namespace, redis_csn(&server, &namespace).await).await;

    one.close().await.unwrap();
    wait_for_leader_exit(&namespace).await;
    mark_replica_incomplete(&namespace);
    drop(server.command(&["FLUSHALL"]));

    let two = with_quick_failback(env.session("two")).await.unwrap();
    assert_eq!(task_titles(&two).await, Vec::<String>::new());
    two.close().await.unwrap();

    switch_to_sqlite(&env).await.unwrap();

    let directory = namespace.directory().to_owned();
    drop(namespace);
    for name in ["agentcoord.db-wal", "agentcoord.db-shm"] {
        drop(std::fs::remove_file(directory.join(name)));
    }
    std::fs::rename(directory.join("agentcoord.db.lost"), directory.join("agentcoord.db")).unwrap();

    let three = with_quick_failback(env.session("three")).await.unwrap();
    assert_eq!(task_titles(&three).await, ["first"]);
    three.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manual_switch_sticks_even_without_a_complete_replica() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();
    one.create_task(NewTask::titled("kept")).await.unwrap();
    let namespace = open_namespace(&env, one.connection());
    one.close().await.unwrap();

    mark_replica_incomplete(&namespace);
    switch_to_sqlite(&env).await.unwrap();

    let two = with_quick_failback(env.session("two")).await.unwrap();
    tokio::time::sleep(3 * RETURN_AFTER).await;
    let serving = two.connection().opened().await.unwrap().serving.clone();
    assert_eq!(
        (serving.engine, serving.by_hand.as_deref()),
        (EngineKind::Sqlite, Some(EVE))
    );

    assert_eq!(task_titles(&two).await, ["kept"]);
    two.close().await.unwrap();
}

/// The call reads the mode row, and then a failover and a failback happen. Redis ends up in a later epoch than the one
/// the call knows about.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_overtaken_by_a_failover_and_failback_continues_on_redis() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&server.url());
    let operator = Connection::open(env.config(), ProcessLifetime::LongRunning)
        .await
        .unwrap();
    operator.begin_writing().await.unwrap();
    let late = Config {
        redis_url: Some(proxy.url()),
        // The held request mustn't time out, however long the two switches take.
        detection: TEST_TIMEOUT,
        ..env.config()
    };
    let late = Connection::unopened(late, ProcessLifetime::LongRunning).unwrap();

    proxy.hold_requests(Requests::all().times(1));
    let opening = tokio::spawn(async move { late.opened().await.map(|opened| opened.serving.epoch) });
    assert!(proxy.wait_held(1, TEST_TIMEOUT));

    operator.switch(EngineKind::Sqlite, EVE).await.unwrap();
    let back = operator.switch(EngineKind::Redis, EVE).await.unwrap();
    proxy.release_requests();

    assert_eq!(opening.await.unwrap().unwrap(), back.epoch);
}
