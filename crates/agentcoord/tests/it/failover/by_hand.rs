//! Workspaces that a person moves to files, even after an incomplete failover.

use std::time::{Duration, Instant};

use agentcoord::core::audit::AuditLog;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Csn;
use agentcoord::core::replica::{Logged, WithLog};
use agentcoord::core::task::NewTask;
use agentcoord::{Config, Connection, Durability, Error, ProcessLifetime, Switched};
use agentcoord_fs::{Journal, ModeLock, ModeRow, Namespace};
use agentcoord_redis::{Deadlines, RedisUrl, read_snapshot};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;

use super::{RETURN_AFTER, leader_has_ended, namespace, quick, titles};
use crate::place::Place;

const EVE: &str = "human:eve";

/// A workspace after a power failure, during the failover that follows. The disk lacks the last changes, except for a
/// later one in a journal.
struct AfterAPowerCut {
    server: RedisServer,
    place: Place,
    /// The number up to which the files have all changes.
    held: Csn,
}

impl AfterAPowerCut {
    /// Creates the workspace. The task "first" is in the files. The task "second" is only in Redis, and newer than the
    /// copy of its data.
    async fn set() -> Self {
        let server = RedisServer::start();
        let place = Place::on(&server.url());
        let one = quick(place.session("one")).await.unwrap();
        let namespace = namespace(&place, one.connection());
        one.create_task(NewTask::titled("first")).await.unwrap();
        replicated(&namespace, in_redis(&server, &namespace).await).await;
        one.close().await.unwrap();
        let on_disk = namespace.read_snapshot().unwrap();
        let held = on_disk.state.csn;
        server.back_up();
        let two = quick(place.session("two")).await.unwrap();
        two.create_task(NewTask::titled("second")).await.unwrap();
        two.close().await.unwrap();
        let last = in_redis(&server, &namespace).await;
        leader_has_ended(&namespace).await;
        let row = namespace.mode_row().unwrap().unwrap();
        let taking_over = row
            .begin_failover("process 1 1 boot 1 x", "Redis was restarted")
            .unwrap();
        ModeLock::take(&namespace).unwrap().write(&taking_over).unwrap();
        namespace.write_snapshot(on_disk).unwrap();
        std::fs::remove_dir_all(namespace.directory().join("journals")).unwrap();
        let journal = Journal::open(&namespace, Durability::Process).unwrap();
        journal.begin_epoch(row.epoch, Csn(last.0 - 1));
        let events = vec![Logged {
            csn: last,
            event: Vec::new(),
            state: Vec::new(),
        }];
        journal
            .record_reply(
                row.epoch,
                None,
                WithLog {
                    answer: (),
                    after: Csn(last.0 - 1),
                    events,
                },
            )
            .unwrap();
        Self { server, place, held }
    }

    /// Returns the titles of all tasks while files serve.
    async fn titles(&self) -> Vec<String> {
        let client = quick(self.place.session("three")).await.unwrap();
        let titles = titles(&client).await;
        assert_eq!(
            client.connection().opened().await.unwrap().serving.by_hand.as_deref(),
            Some(EVE)
        );
        client.close().await.unwrap();
        titles
    }
}

/// Moves a workspace to files, as `agentcoord store use files` does.
async fn moved_to_files(place: &Place) -> Result<Switched, Error> {
    let mut config = Config::new(place.dir.path(), place.dir.path().join("state"));
    config.redis_url.clone_from(&place.redis_url);
    Connection::unopened(config, ProcessLifetime::OneShot)
        .unwrap()
        .switch(EngineKind::Files, EVE)
        .await
}

async fn in_redis(server: &RedisServer, namespace: &Namespace) -> Csn {
    let generation = namespace.mode_row().unwrap().unwrap().generation.to_string();
    let url = RedisUrl::parse(&server.url()).unwrap();
    read_snapshot(&url, namespace.name(), &generation, Deadlines::default())
        .await
        .unwrap()
        .state
        .csn
}

/// Waits until the files have the changes up to a number.
async fn replicated(namespace: &Namespace, csn: Csn) {
    let give_up = Instant::now() + TEST_TIMEOUT;
    while namespace.csn().unwrap() < csn {
        assert!(Instant::now() < give_up, "the files do not get to {csn}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_that_the_files_lack_after_a_power_cut_are_read_from_redis() {
    let stage = AfterAPowerCut::set().await;
    moved_to_files(&stage.place).await.unwrap();
    assert_eq!(stage.titles().await, ["first", "second"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_not_set_back_by_an_older_redis_and_go_on_with_what_they_have() {
    let mut stage = AfterAPowerCut::set().await;
    stage.server.restart_from_backup();
    moved_to_files(&stage.place).await.unwrap();
    assert_eq!(stage.titles().await, ["first"]);
    let client = quick(stage.place.session("four")).await.unwrap();
    let log = AuditLog::read(&client.store().await.unwrap(), 0, 100)
        .await
        .unwrap()
        .items;
    let first = stage.held.0 + 1;
    assert!(
        log.iter()
            .any(|entry| entry.entry.contains(&format!("changes {first} to"))),
        "{log:?}"
    );
    client.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_that_lag_behind_a_lost_redis_are_kept_and_can_be_restored() {
    let server = RedisServer::start();
    let place = Place::on(&server.url());
    let one = quick(place.session("one")).await.unwrap();
    one.create_task(NewTask::titled("first")).await.unwrap();
    let namespace = namespace(&place, one.connection());
    replicated(&namespace, in_redis(&server, &namespace).await).await;
    one.close().await.unwrap();
    leader_has_ended(&namespace).await;
    let row = namespace.mode_row().unwrap().unwrap();
    ModeLock::take(&namespace)
        .unwrap()
        .write(&ModeRow {
            replica_complete: false,
            ..row
        })
        .unwrap();
    drop(server.command(&["FLUSHALL"]));
    let two = quick(place.session("two")).await.unwrap();
    assert_eq!(titles(&two).await, Vec::<String>::new());
    two.close().await.unwrap();

    moved_to_files(&place).await.unwrap();
    let directory = namespace.directory().to_owned();
    drop(namespace);
    for name in ["agentcoord.db-wal", "agentcoord.db-shm"] {
        drop(std::fs::remove_file(directory.join(name)));
    }
    std::fs::rename(directory.join("agentcoord.db.lost"), directory.join("agentcoord.db")).unwrap();
    let three = quick(place.session("three")).await.unwrap();
    assert_eq!(titles(&three).await, ["first"]);
    three.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_workspace_that_is_not_mirrored_stays_where_it_was_moved_by_hand() {
    let server = RedisServer::start();
    let place = Place::on(&server.url());
    let one = quick(place.session("one")).await.unwrap();
    one.create_task(NewTask::titled("kept")).await.unwrap();
    let namespace = namespace(&place, one.connection());
    one.close().await.unwrap();
    let row = namespace.mode_row().unwrap().unwrap();
    ModeLock::take(&namespace)
        .unwrap()
        .write(&ModeRow {
            replica_complete: false,
            ..row
        })
        .unwrap();
    moved_to_files(&place).await.unwrap();
    let two = quick(place.session("two")).await.unwrap();
    tokio::time::sleep(3 * RETURN_AFTER).await;
    let serving = two.connection().opened().await.unwrap().serving.clone();
    assert_eq!(
        (serving.engine, serving.by_hand.as_deref()),
        (EngineKind::Files, Some(EVE))
    );
    assert_eq!(titles(&two).await, ["kept"]);
    two.close().await.unwrap();
}

/// Checks a call that has read the row of an epoch that is over. A failover and a failback have followed meanwhile, so
/// Redis is in a later epoch than the call knows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_that_is_overtaken_by_a_failover_and_a_failback_goes_on_in_redis() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let place = Place::on(&server.url());
    let moves = Connection::open(place.config(), ProcessLifetime::LongRunning)
        .await
        .unwrap();
    let late = Config {
        redis_url: Some(proxy.url()),
        ..place.config()
    };
    let late = Connection::unopened(late, ProcessLifetime::LongRunning).unwrap();
    proxy.hold_requests(Requests::all().times(1));
    let opening = tokio::spawn(async move { late.opened().await.map(|opened| opened.serving.epoch) });
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    moves.switch(EngineKind::Files, EVE).await.unwrap();
    let back = moves.switch(EngineKind::Redis, EVE).await.unwrap();
    proxy.release_requests();
    assert_eq!(opening.await.unwrap().unwrap(), back.epoch);
}
