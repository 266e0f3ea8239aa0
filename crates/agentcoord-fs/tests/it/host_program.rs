//! Nothing that the program around the library does can weaken a lock, or make one outlive the process.
//!
//! "Stock" connections use SQLite's own POSIX locks, as released versions and the `sqlite3` shell do.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::ids::Id;
use agentcoord_fs::process::Liveness;
use agentcoord_fs::sessions::{self, LeaderLock, SessionLock};
use agentcoord_fs::{ModeLock, Namespace, StateDir};
use agentcoord_system::sqlite::vfs;
use agentcoord_testkit::{TEST_TIMEOUT, disturbance};
use rusqlite::{Connection, OpenFlags};

use crate::fixture::{Agent, NAMESPACE, Store, lock, open, run};
use crate::peer::{Peer, receive_from_parent, send_to_parent};

const INCREMENTS: u32 = 150;

fn database_in(dir: &Path) -> PathBuf {
    dir.join("namespaces").join(NAMESPACE).join("agentcoord.db")
}

fn connect(path: &Path) -> Connection {
    let connection = Connection::open_with_flags_and_vfs(path, OpenFlags::default(), vfs()).unwrap();
    connection.busy_timeout(TEST_TIMEOUT).unwrap();
    connection
}

/// Role: runs each line as SQL on a stock connection, and reports whether it succeeded.
pub(crate) fn run_stock_sql(dir: &Path) {
    loop {
        let sql = receive_from_parent();
        let stock = Connection::open(database_in(dir)).unwrap();
        stock.busy_timeout(Duration::ZERO).unwrap();
        send_to_parent(
            &stock
                .execute_batch(&sql)
                .map_or_else(|error| error.to_string(), |()| "done".into()),
        );
    }
}

fn ask(peer: &mut Peer, line: &str) -> String {
    peer.send(line);
    peer.receive().unwrap()
}

#[test]
fn reading_the_state_directory_releases_no_lock() {
    let store = Store::new();
    let mut stock = Peer::start("stock", store.dir.path());
    let take_over = "PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE";

    for disturb in [disturbance::read_all_files, disturbance::query_databases] {
        disturb(store.dir.path());
        assert_eq!(ask(&mut stock, take_over), "database is locked");

        let writer = connect(&store.file("agentcoord.db"));
        writer.execute_batch("BEGIN IMMEDIATE").unwrap();
        disturb(store.dir.path());
        assert_eq!(ask(&mut stock, "BEGIN IMMEDIATE"), "database is locked");
        drop(writer);
        assert_eq!(ask(&mut stock, "BEGIN IMMEDIATE"), "done");
    }

    drop(store.namespace);
    assert_eq!(ask(&mut stock, take_over), "done");
}

/// Role: increments a counter with a new connection each time, and keeps checkpointing the log.
pub(crate) fn increment(dir: &Path, is_stock: bool) {
    let path = dir.join("counter.db");
    for round in 0..INCREMENTS {
        let connection = if is_stock {
            Connection::open(&path).unwrap()
        } else {
            connect(&path)
        };
        connection.busy_timeout(TEST_TIMEOUT).unwrap();
        connection
            .execute_batch("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 3; BEGIN IMMEDIATE")
            .unwrap();

        let count: u32 = connection
            .query_one("SELECT count(*) FROM log", [], |row| row.get(0))
            .unwrap();
        if !is_stock && round % 2 == 0 {
            disturbance::read_all_files(dir);
        }

        connection
            .execute("INSERT INTO log VALUES (?, randomblob(500))", [count])
            .unwrap();
        connection.execute_batch("COMMIT").unwrap();
    }
}

#[test]
fn our_connections_and_stock_ones_exclude_each_other() {
    for journal in ["WAL", "DELETE"] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("counter.db");
        let create = format!("PRAGMA journal_mode = {journal}; CREATE TABLE log (n INTEGER PRIMARY KEY, filler)");
        connect(&path).execute_batch(&create).unwrap();

        let roles = ["incrementer", "incrementer", "stock-incrementer", "stock-incrementer"];
        for peer in roles.map(|role| Peer::start(role, dir.path())) {
            peer.finish();
        }

        let query = "SELECT count(*), (SELECT * FROM pragma_integrity_check) FROM log";
        let found = connect(&path).query_one(query, [], |row| <(u32, String)>::try_from(row));
        assert_eq!(found.unwrap(), (4 * INCREMENTS, "ok".into()), "{journal}");
    }
}

#[test]
fn log_that_outgrows_one_region_of_its_index_is_shared_with_stock_connections() {
    let store = Store::new();
    let ours = connect(&store.file("agentcoord.db"));
    // A region covers about 4,000 pages.
    ours.execute_batch("PRAGMA wal_autocheckpoint = 0; CREATE TABLE large AS SELECT zeroblob(20000000) AS bytes")
        .unwrap();
    assert!(fs::metadata(store.file("agentcoord.db-shm")).unwrap().len() > 32 * 1024);

    let mut stock = Peer::start("stock", store.dir.path());
    assert_eq!(ask(&mut stock, "INSERT INTO large SELECT bytes FROM large"), "done");

    let total = ours.query_one("SELECT sum(length(hex(bytes))) FROM large", [], |row| {
        row.get::<_, u32>(0)
    });
    assert_eq!(total.unwrap(), 80_000_000);
}

/// Role: takes every kind of lock, forks a child that outlives it, and says which session it has locked.
pub(crate) fn fork_with_locks(dir: &Path) {
    let namespace = open(dir);
    let session = Id::random();
    let writer = connect(&database_in(dir));
    writer.execute_batch("BEGIN IMMEDIATE").unwrap();
    let _locks = (
        ModeLock::take(&namespace).unwrap(),
        LeaderLock::take(&namespace).unwrap(),
        SessionLock::take(&namespace, &session).unwrap(),
    );

    disturbance::fork_idle_child(dir);
    send_to_parent(session.as_str());
    receive_from_parent();
}

#[test]
fn forked_child_neither_releases_nor_keeps_its_parents_locks() {
    let store = Store::new();
    let mut parent = Peer::start("forker", store.dir.path());
    let session: Id = parent.receive().unwrap().parse().unwrap();
    let mut stock = Peer::start("stock", store.dir.path());

    assert_eq!(ask(&mut stock, "BEGIN IMMEDIATE"), "database is locked");
    assert_eq!(sessions::liveness(&store.namespace, &session), Liveness::Alive);
    assert!(LeaderLock::try_take(&store.namespace).is_none());

    // This returns once the child has closed its output, which is after `fork` has returned there.
    parent.kill();

    assert_eq!(ask(&mut stock, "BEGIN IMMEDIATE"), "done");
    assert_eq!(sessions::liveness(&store.namespace, &session), Liveness::Dead);
    assert!(LeaderLock::try_take(&store.namespace).is_some());
    assert!(ModeLock::take(&store.namespace).is_ok());
}

/// Role: forks while other threads are using SQLite. Each child reads the database through its own connection.
#[allow(unsafe_code, reason = "std can't fork")]
pub(crate) fn fork_while_busy(dir: &Path) {
    let read = || connect(&database_in(dir)).execute_batch("SELECT * FROM mode").is_ok();
    let inherited = connect(&database_in(dir));
    inherited.execute_batch("SELECT * FROM mode").unwrap();

    let is_done = AtomicBool::new(false);
    let statuses: Vec<_> = std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    assert!(read());
                }
            });
        }
        // SAFETY: the child uses only SQLite and the allocator, and both are prepared for a fork.
        let fork = |_| unsafe {
            let child = libc::fork();
            if child == 0 {
                libc::alarm(TEST_TIMEOUT.as_secs().try_into().unwrap());
                let is_refused = inherited.execute_batch("BEGIN IMMEDIATE").is_err();
                libc::_exit(i32::from(!(is_refused && read())));
            }
            let mut status = -1;
            libc::waitpid(child, &raw mut status, 0);
            status
        };
        let statuses = (0..100).map(fork).take_while(|status| *status == 0).collect();
        is_done.store(true, Ordering::Relaxed);
        statuses
    });
    send_to_parent(&statuses.len().to_string());
}

#[test]
fn forked_child_can_open_the_database_but_not_use_an_inherited_connection() {
    let store = Store::new();
    assert_eq!(Peer::start("busy-forker", store.dir.path()).finish(), ["100"]);
}

#[test]
fn nobody_is_granted_a_lock_after_the_log_is_deleted_under_a_process() {
    for deleted in [&["-wal"][..], &["-shm"], &["-wal", "-shm"]] {
        run(async {
            let store = Store::new();
            let holder = Agent::register(store.engine(), "ada").await;
            let _granted = holder.run(lock("a", None)).await.unwrap();

            for suffix in deleted {
                fs::remove_file(store.file(&format!("agentcoord.db{suffix}"))).unwrap();
            }

            let error = holder.run(lock("b", None)).await.unwrap_err();
            assert_eq!(error.disposition(), agentcoord_core::Disposition::Permanent);
            let error = error.to_string();
            assert!(error.contains("was removed or replaced"), "{deleted:?}: {error}");

            let state_dir = StateDir::open(store.dir.path()).unwrap();
            let error = Namespace::open(&state_dir, NAMESPACE).unwrap_err().to_string();
            assert!(error.contains("deleted while another process"), "{deleted:?}: {error}");
        });
    }
}

#[test]
fn database_opens_again_once_the_users_of_a_deleted_log_are_gone() {
    let Store { dir, namespace } = Store::new();
    let database = database_in(dir.path());
    fs::remove_file(database.with_extension("db-shm")).unwrap();
    let opened = Connection::open_with_flags_and_vfs(&database, OpenFlags::default(), vfs()).unwrap();
    assert!(opened.execute_batch("SELECT * FROM mode").is_err());

    drop(namespace);

    assert!(open(dir.path()).mode_row().unwrap().is_some());
}

#[test]
fn stock_connection_that_lost_its_locks_deletes_no_commits() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("counter.db");
    let ours = connect(&path);
    ours.execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE log (n)")
        .unwrap();
    let stock = Connection::open(&path).unwrap();
    stock.execute_batch("SELECT * FROM log").unwrap();
    disturbance::read_all_files(dir.path());

    // Our connection assumes that it's the last one. The next leaves its commit in the log, as commands do.
    drop(ours);
    let command = connect(&path);
    command
        .set_db_config(rusqlite::config::DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)
        .unwrap();
    command.execute_batch("INSERT INTO log VALUES (1)").unwrap();
    drop(command);
    drop(stock);

    let count = connect(&path).query_one("SELECT count(*) FROM log", [], |row| row.get::<_, u32>(0));
    assert_eq!(count.unwrap(), 1);
}

#[test]
fn log_is_not_emptied_under_a_stock_reader_that_lost_its_lock_on_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("counter.db");
    let ours = connect(&path);
    ours.execute_batch("PRAGMA journal_mode = WAL; PRAGMA journal_size_limit = 0; CREATE TABLE log (n)")
        .unwrap();
    let mut stock = Peer::start("stock-reader", dir.path());
    stock.receive().unwrap();

    drop(ours);

    assert!(fs::metadata(path.with_extension("db-wal")).unwrap().len() > 0);
}

/// Role: stays in a read transaction on a stock connection, and reads the database file as well.
pub(crate) fn read_twice(dir: &Path) {
    let stock = Connection::open(dir.join("counter.db")).unwrap();
    stock.execute_batch("BEGIN; SELECT * FROM log").unwrap();
    fs::read(dir.join("counter.db")).unwrap();
    send_to_parent("reading");
    receive_from_parent();
}

#[test]
fn our_connections_come_and_go_without_cancelling_a_stock_writers_lock() {
    let store = Store::new();
    let path = store.file("agentcoord.db");
    let stock = Connection::open(&path).unwrap();
    stock.execute_batch("BEGIN IMMEDIATE").unwrap();

    for _ in 0..2 {
        let ours = connect(&path);
        ours.busy_timeout(Duration::ZERO).unwrap();
        let error = ours.execute_batch("BEGIN IMMEDIATE").unwrap_err();
        assert_eq!(error.to_string(), "database is locked");
    }
}
