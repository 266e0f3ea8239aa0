//! Upgrading a workspace from an earlier release is atomic, even if the process is killed at a failpoint, several
//! processes start at once, or a record is unreadable.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::audit::AuditLog;
use agentcoord::core::failpoint;
use agentcoord::core::snapshot::Snapshot;
use agentcoord::core::table::Table;
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_redis::{Deadlines, RedisUrl, read_snapshot, server_info};
use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::{Signal, getpid, kill_process};

/// The environment variables that give a child process its failpoint, directory and Redis URL.
const FAILPOINT_VAR: &str = "AGENTCOORD_TEST_PLACE";
const DIR_VAR: &str = "AGENTCOORD_TEST_DIR";
const REDIS_VAR: &str = "AGENTCOORD_TEST_REDIS";

/// How many processes start at once.
const PROCESSES: usize = 4;

fn on_failpoint(point: &'static str) {
    if std::env::var(FAILPOINT_VAR).as_deref() == Ok(point) {
        kill_process(getpid(), Signal::KILL).unwrap();
    }
}

/// Opens a workspace when started by [`spawn_child`]. Otherwise, it does nothing.
#[tokio::test]
async fn child_process_opens_the_workspace() {
    let Ok(dir) = std::env::var(DIR_VAR) else { return };
    failpoint::hook(on_failpoint);

    let mut config = Config::new(&dir, Path::new(&dir).join("state"));
    config.namespace = Some("shop".to_owned());
    config.redis_url = std::env::var(REDIS_VAR).ok();
    config.backend = if config.redis_url.is_some() {
        BackendChoice::Redis
    } else {
        BackendChoice::Sqlite
    };

    let connection = Connection::unopened(config, ProcessLifetime::OneShot).unwrap();
    assert_eq!(connection.store().await.unwrap().extent().await.unwrap().entries, 5);
}

fn spawn_child(dir: &Path, redis: Option<&RedisServer>, point: &str) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([
        "upgrades::child_process_opens_the_workspace",
        "--exact",
        "--test-threads=1",
    ]);
    command
        .env(DIR_VAR, dir)
        .env(FAILPOINT_VAR, point)
        .envs(redis.map(|server| (REDIS_VAR, server.url())));
    command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap()
}

fn assert_opens(dir: &Path, redis: Option<&RedisServer>) {
    assert!(spawn_child(dir, redis, "").wait().unwrap().success());
}

fn assert_killed_at(dir: &Path, redis: Option<&RedisServer>, point: &str) {
    assert_eq!(
        spawn_child(dir, redis, point).wait().unwrap().signal(),
        Some(9),
        "{point}"
    );
}

/// Returns the path of a small workspace that was stored by the first release.
fn fixture_path(relative: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/data/9d94254")
        .join(relative)
}

/// Returns a directory with a copy of that release's SQLite workspace.
fn old_sqlite_workspace() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    drop(open_namespace(dir.path()));

    let to = dir.path().join("state/namespaces/shop");
    for file in fs::read_dir(fixture_path("files/state/namespaces/shop"))
        .unwrap()
        .map(Result::unwrap)
    {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
    dir
}

fn open_namespace(dir: &Path) -> Namespace {
    Namespace::open(&StateDir::open(dir.join("state")).unwrap(), "shop").unwrap()
}

/// Sorts a snapshot and removes its heartbeats, which depend on the time.
fn normalize(mut snapshot: Snapshot) -> Snapshot {
    snapshot.records.retain(|(table, ..)| *table != Table::Pulse);
    snapshot.records.sort();
    snapshot.blobs.sort();
    snapshot
}

fn sqlite_snapshot(dir: &Path) -> Snapshot {
    normalize(open_namespace(dir).read_snapshot().unwrap())
}

async fn redis_snapshot(server: &RedisServer) -> Snapshot {
    let url = RedisUrl::parse(&server.url()).unwrap();
    let info = server_info(&url, "shop", Deadlines::default()).await.unwrap();
    let generation = info.meta.unwrap().generation;

    let snapshot = read_snapshot(&url, "shop", &generation, Deadlines::default()).await;
    normalize(snapshot.unwrap())
}

#[test]
fn sqlite_upgrade_survives_a_kill_at_any_failpoint() {
    let undisturbed = old_sqlite_workspace();
    assert_opens(undisturbed.path(), None);
    let expected = sqlite_snapshot(undisturbed.path());
    assert!(expected.records.len() > 30, "{}", expected.records.len());

    for point in failpoint::UPGRADE_OF_FILES {
        let dir = old_sqlite_workspace();
        assert_killed_at(dir.path(), None, point);
        assert_opens(dir.path(), None);

        assert_eq!(sqlite_snapshot(dir.path()).records, expected.records, "{point}");
        let earlier = dir.path().join("state/namespaces/shop/agentcoord.db.earlier");
        assert!(earlier.exists(), "{point}: the earlier database stays");
    }
}

#[tokio::test]
async fn redis_upgrade_survives_a_kill_at_any_failpoint() {
    let start = || RedisServer::start_from_dump(&fixture_path("shared/dump.rdb"));
    let undisturbed = start();
    let host = tempfile::tempdir().unwrap();
    assert_opens(host.path(), Some(&undisturbed));
    let expected = redis_snapshot(&undisturbed).await;
    assert!(expected.records.len() > 30, "{}", expected.records.len());

    for point in failpoint::UPGRADE_OF_REDIS {
        let server = start();
        let host = tempfile::tempdir().unwrap();
        assert_killed_at(host.path(), Some(&server), point);

        // Delete the upgrade lease instead of waiting for it to expire.
        server.command(&["DEL", "ac:{shop}:upgrade"]);
        assert_opens(tempfile::tempdir().unwrap().path(), Some(&server));
        assert_opens(host.path(), Some(&server));

        let found = redis_snapshot(&server).await;
        assert_eq!(
            (found.records, found.blobs),
            (expected.records.clone(), expected.blobs.clone()),
            "{point}"
        );
    }
}

#[test]
fn concurrent_processes_upgrade_only_once() {
    let dir = old_sqlite_workspace();
    let children: Vec<Child> = (0..PROCESSES).map(|_| spawn_child(dir.path(), None, "")).collect();
    for mut process in children {
        assert!(process.wait().unwrap().success());
    }

    // A second upgrade would have replaced this backup with one in the current format.
    let copy = rusqlite::Connection::open(dir.path().join("state/namespaces/shop/agentcoord.db.earlier")).unwrap();
    let tables = "SELECT count(*) FROM sqlite_schema WHERE name = 'setback'";
    assert_eq!(copy.query_row(tables, [], |row| row.get::<_, u32>(0)).unwrap(), 1);
}

#[test]
fn unreadable_record_leaves_the_workspace_unchanged() {
    let dir = old_sqlite_workspace();
    let database = rusqlite::Connection::open(dir.path().join("state/namespaces/shop/agentcoord.db")).unwrap();
    database.execute("UPDATE lock SET record = x'c1'", []).unwrap();

    let mut config = Config::new(dir.path(), dir.path().join("state"));
    config.namespace = Some("shop".to_owned());

    for _ in 0..2 {
        let error = Connection::unopened(config.clone(), ProcessLifetime::OneShot)
            .unwrap_err()
            .to_string();
        assert!(error.contains("lock/"), "{error}");
        let tables = "SELECT count(*) FROM sqlite_schema WHERE name = 'setback'";
        assert_eq!(database.query_row(tables, [], |row| row.get::<_, u32>(0)).unwrap(), 1);
    }
}
