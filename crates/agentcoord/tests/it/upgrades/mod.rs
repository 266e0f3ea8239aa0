//! Converting a workspace from an earlier release's format loses nothing, and never surprises a running process.
//!
//! These tests start from the samples in `compat/data`. The `rolling-upgrade` stage runs the last release itself.

mod fallback;
mod shared;
mod sqlite;

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::failpoint;
use agentcoord::core::ids::Csn;
use agentcoord::core::snapshot::Snapshot;
use agentcoord::core::table::Table;
use agentcoord::internal::{OnEarlierProcesses, Upgraded};
use agentcoord::{Error, Result};
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_redis::{Deadlines, Meta, RedisUrl, read_snapshot, server_info};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::{Signal, getpid, kill_process};
use tempfile::TempDir;

/// The releases with the first format and the second.
const FIRST: &str = "9d94254";
const SECOND: &str = "dc82d086";

/// The environment variables that give a child process its failpoint, directory, backend and Redis URL.
const FAILPOINT_VAR: &str = "AGENTCOORD_TEST_PLACE";
const DIR_VAR: &str = "AGENTCOORD_TEST_DIR";
const BACKEND_VAR: &str = "AGENTCOORD_TEST_BACKEND";
const REDIS_VAR: &str = "AGENTCOORD_TEST_REDIS";

fn on_failpoint(point: &'static str) {
    if std::env::var(FAILPOINT_VAR).as_deref() == Ok(point) {
        kill_process(getpid(), Signal::KILL).unwrap();
    }
}

/// Upgrades a workspace when started by [`Machine::spawn_upgrade`]. Otherwise, it does nothing.
#[tokio::test]
async fn child_process_upgrades_the_workspace() {
    let Ok(dir) = std::env::var(DIR_VAR) else { return };
    failpoint::hook(on_failpoint);

    let backend = BackendChoice::from_name(&std::env::var(BACKEND_VAR).unwrap()).unwrap();
    let config = build_config(Path::new(&dir), backend, std::env::var(REDIS_VAR).ok());
    Connection::upgrade(config, OnEarlierProcesses::Fail).await.unwrap();
}

fn build_config(dir: &Path, backend: BackendChoice, redis_url: Option<String>) -> Config {
    Config {
        namespace: Some("shop".to_owned()),
        backend,
        redis_url,
        // Only the upgrade may move the workspace, however busy the machine is.
        detection: TEST_TIMEOUT,
        return_after: TEST_TIMEOUT,
        patience: TEST_TIMEOUT,
        ..Config::new(dir, dir.join("state"))
    }
}

fn sample(release: &str, relative: &str) -> PathBuf {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/data");
    data.join(release).join(relative)
}

/// A state directory, and the settings of the processes that use it.
struct Machine {
    dir: TempDir,
    config: Config,
}

impl Machine {
    fn new(backend: BackendChoice, server: Option<&RedisServer>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = build_config(dir.path(), backend, server.map(RedisServer::url));
        let machine = Self { dir, config };
        drop(machine.namespace());
        machine
    }

    /// Fills the state directory with a recorded one, whose ID it takes, so that it owns the namespace in Redis.
    fn restore(self, state: &Path) -> Self {
        let host_file = self.config.state_dir.join("host");
        let host = fs::read_to_string(&host_file).unwrap();
        let (_, location) = host.split_once(' ').unwrap();
        if let Ok(id) = fs::read_to_string(state.join("host")) {
            fs::write(host_file, format!("{} {location}", id.trim())).unwrap();
        }

        copy_files(&state.join("namespaces/shop"), &self.file(""));
        self
    }

    fn file(&self, name: &str) -> PathBuf {
        self.config.state_dir.join("namespaces/shop").join(name)
    }

    fn namespace(&self) -> Namespace {
        Namespace::open(&StateDir::open(&self.config.state_dir).unwrap(), "shop").unwrap()
    }

    fn database(&self) -> rusqlite::Connection {
        rusqlite::Connection::open(self.file("agentcoord.db")).unwrap()
    }

    fn schema(&self) -> u32 {
        read_schema(&self.file("agentcoord.db"))
    }

    fn snapshot(&self) -> Snapshot {
        normalize(self.namespace().read_snapshot().unwrap())
    }

    /// Opens the workspace as a command does, and reads from it.
    async fn open(&self) -> Result<Connection> {
        let connection = Connection::open(self.config.clone(), ProcessLifetime::OneShot).await?;
        connection.store().await?.now().await?;
        Ok(connection)
    }

    async fn upgrade(&self) -> Result<Upgraded> {
        Connection::upgrade(self.config.clone(), OnEarlierProcesses::Fail).await
    }

    async fn list_events(&self) -> Vec<Csn> {
        let store = self.open().await.unwrap().store().await.unwrap();
        let events = store.events(Csn(0), 10_000).await.unwrap();
        events.iter().map(|event| event.csn).collect()
    }

    fn spawn_upgrade(&self, failpoint: &str) -> Child {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "upgrades::child_process_upgrades_the_workspace",
            "--exact",
            "--test-threads=1",
        ]);
        command
            .env(DIR_VAR, self.dir.path())
            .env(BACKEND_VAR, self.config.backend.word())
            .env(FAILPOINT_VAR, failpoint)
            .envs(self.config.redis_url.as_ref().map(|url| (REDIS_VAR, url)));
        command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap()
    }

    fn kill_upgrade_at(&self, failpoint: &str) {
        let status = self.spawn_upgrade(failpoint).wait().unwrap();
        assert_eq!(status.signal(), Some(9), "{failpoint}");
    }
}

/// Copies into directories that already exist.
fn copy_files(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            copy_files(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

fn read_schema(database: &Path) -> u32 {
    let database = rusqlite::Connection::open(database).unwrap();
    database
        .pragma_query_value(None, "user_version", |row| row.get(0))
        .unwrap()
}

/// Sorts a snapshot, and removes its heartbeats and replies, which depend on the time and the process.
fn normalize(mut snapshot: Snapshot) -> Snapshot {
    snapshot.records.retain(|(table, ..)| !table.is_hot());
    snapshot.records.sort();
    snapshot.blobs.sort();
    snapshot
}

fn count_tasks(snapshot: &Snapshot) -> usize {
    snapshot
        .records
        .iter()
        .filter(|(table, ..)| *table == Table::Task)
        .count()
}

async fn read_meta(server: &RedisServer) -> Meta {
    let url = RedisUrl::parse(&server.url()).unwrap();
    let info = server_info(&url, "shop", Deadlines::default()).await.unwrap();
    info.meta.unwrap()
}

async fn redis_snapshot(server: &RedisServer) -> Snapshot {
    let url = RedisUrl::parse(&server.url()).unwrap();
    let generation = read_meta(server).await.generation;
    let snapshot = read_snapshot(&url, "shop", &generation, Deadlines::default()).await;
    normalize(snapshot.unwrap())
}

/// Runs a script that returns a number. `root` is the prefix of the active generation's keys.
fn evaluate(server: &RedisServer, script: &str) -> u64 {
    let script =
        format!("local root = 'ac:{{shop}}:' .. redis.call('HGET', 'ac:{{shop}}:meta', 'generation') {script}");
    let reply = server.command(&["EVAL", &script, "0"]);
    reply.strip_prefix(':').expect(&reply).parse().unwrap()
}

fn count_generations(server: &RedisServer) -> u64 {
    evaluate(server, "return #redis.call('KEYS', 'ac:{shop}:*:hot')")
}

/// Returns the refusal's message.
#[track_caller]
fn assert_refused<T: std::fmt::Debug>(outcome: Result<T>, expected: &str) -> String {
    match outcome {
        Err(Error::Refused { policy, reason }) if policy == expected => reason,
        other => panic!("expected {expected}, but got {other:?}"),
    }
}
