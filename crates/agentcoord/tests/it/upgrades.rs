//! A workspace of an earlier release is converted whole or not at all: when the process is killed at any place, when
//! several processes begin at once, and when a record cannot be read.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use agentcoord::core::audit::AuditLog;
use agentcoord::core::failpoint;
use agentcoord::core::snapshot::Snapshot;
use agentcoord::core::table::Table;
use agentcoord::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_redis::{Deadlines, RedisUrl, read_snapshot, server_info};
use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::{Signal, getpid, kill_process};

/// The environment variables of a process that opens a workspace: the place where it is killed, its directory, and its
/// Redis.
const PLACE: &str = "AGENTCOORD_TEST_PLACE";
const DIR: &str = "AGENTCOORD_TEST_DIR";
const REDIS: &str = "AGENTCOORD_TEST_REDIS";

/// Number of processes that begin at once.
const PROCESSES: usize = 4;

fn reached(place: &'static str) {
    if std::env::var(PLACE).as_deref() == Ok(place) {
        kill_process(getpid(), Signal::KILL).unwrap();
    }
}

/// Does nothing by itself. Started by [`begin`], it opens a workspace.
#[tokio::test]
async fn opens_the_workspace_that_it_is_told() {
    let Ok(dir) = std::env::var(DIR) else { return };
    failpoint::hook(reached);
    let mut config = Config::new(&dir, Path::new(&dir).join("state"));
    config.namespace = Some("shop".to_owned());
    config.redis_url = std::env::var(REDIS).ok();
    config.backend = if config.redis_url.is_some() {
        BackendChoice::Redis
    } else {
        BackendChoice::Files
    };
    let connection = Connection::unopened(config, ProcessLifetime::OneShot).unwrap();
    assert_eq!(connection.store().await.unwrap().extent().await.unwrap().entries, 5);
}

fn begin(dir: &Path, redis: Option<&RedisServer>, place: &str) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([
        "upgrades::opens_the_workspace_that_it_is_told",
        "--exact",
        "--test-threads=1",
    ]);
    command
        .env(DIR, dir)
        .env(PLACE, place)
        .envs(redis.map(|server| (REDIS, server.url())));
    command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap()
}

fn opens(dir: &Path, redis: Option<&RedisServer>) {
    assert!(begin(dir, redis, "").wait().unwrap().success());
}

fn is_killed(dir: &Path, redis: Option<&RedisServer>, place: &str) {
    assert_eq!(begin(dir, redis, place).wait().unwrap().signal(), Some(9), "{place}");
}

/// Returns what the first release has stored of the small workspace.
fn stored(store: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/data/9d94254")
        .join(store)
}

/// Returns a directory with the files of that workspace.
fn files() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    drop(namespace(dir.path()));
    let to = dir.path().join("state/namespaces/shop");
    for file in fs::read_dir(stored("files/state/namespaces/shop"))
        .unwrap()
        .map(Result::unwrap)
    {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
    dir
}

fn namespace(dir: &Path) -> Namespace {
    Namespace::open(&StateDir::open(dir.join("state")).unwrap(), "shop").unwrap()
}

/// Returns all records but the heartbeats, which depend on the time.
fn comparable(mut snapshot: Snapshot) -> Snapshot {
    snapshot.records.retain(|(table, ..)| *table != Table::Pulse);
    snapshot.records.sort();
    snapshot.blobs.sort();
    snapshot
}

fn in_files(dir: &Path) -> Snapshot {
    comparable(namespace(dir).read_snapshot().unwrap())
}

async fn in_redis(server: &RedisServer) -> Snapshot {
    let url = RedisUrl::parse(&server.url()).unwrap();
    let meta = server_info(&url, "shop", Deadlines::default())
        .await
        .unwrap()
        .meta
        .unwrap();
    comparable(
        read_snapshot(&url, "shop", &meta.generation, Deadlines::default())
            .await
            .unwrap(),
    )
}

#[test]
fn files_are_converted_whole_wherever_a_process_is_killed() {
    let undisturbed = files();
    opens(undisturbed.path(), None);
    let expected = in_files(undisturbed.path());
    assert!(expected.records.len() > 30, "{}", expected.records.len());
    for place in failpoint::UPGRADE_OF_FILES {
        let dir = files();
        is_killed(dir.path(), None, place);
        opens(dir.path(), None);
        assert_eq!(in_files(dir.path()).records, expected.records, "{place}");
        let earlier = dir.path().join("state/namespaces/shop/agentcoord.db.earlier");
        assert!(earlier.exists(), "{place}: the earlier database stays");
    }
}

#[tokio::test]
async fn redis_is_converted_whole_wherever_a_process_is_killed() {
    let start = || RedisServer::start_from_dump(&stored("shared/dump.rdb"));
    let (undisturbed, host) = (start(), tempfile::tempdir().unwrap());
    opens(host.path(), Some(&undisturbed));
    let expected = in_redis(&undisturbed).await;
    assert!(expected.records.len() > 30, "{}", expected.records.len());
    for place in failpoint::UPGRADE_OF_REDIS {
        let (server, host) = (start(), tempfile::tempdir().unwrap());
        is_killed(host.path(), Some(&server), place);
        // The right to convert ends with time.
        server.command(&["DEL", "ac:{shop}:upgrade"]);
        opens(tempfile::tempdir().unwrap().path(), Some(&server));
        opens(host.path(), Some(&server));
        let found = in_redis(&server).await;
        assert_eq!(
            (found.records, found.blobs),
            (expected.records.clone(), expected.blobs.clone()),
            "{place}"
        );
    }
}

#[test]
fn processes_that_begin_at_once_convert_once() {
    let dir = files();
    let all: Vec<Child> = (0..PROCESSES).map(|_| begin(dir.path(), None, "")).collect();
    for mut process in all {
        assert!(process.wait().unwrap().success());
    }
    // A second conversion would have replaced this copy by one in the present format.
    let copy = rusqlite::Connection::open(dir.path().join("state/namespaces/shop/agentcoord.db.earlier")).unwrap();
    let tables = "SELECT count(*) FROM sqlite_schema WHERE name = 'setback'";
    assert_eq!(copy.query_row(tables, [], |row| row.get::<_, u32>(0)).unwrap(), 1);
}

#[test]
fn record_that_cannot_be_read_leaves_the_workspace_as_it_is() {
    let dir = files();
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
