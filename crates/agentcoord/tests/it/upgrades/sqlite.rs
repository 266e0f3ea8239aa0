//! A workspace that's only in SQLite, which any process converts.

use std::fs;

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::failpoint;
use agentcoord::core::formats::{CONVERSION_DEFERRED, EARLIER_PROCESSES, EARLIER_SCHEMA};
use agentcoord::core::record::SCHEMA;
use agentcoord::internal::OnEarlierProcesses;
use agentcoord_fs::sessions::SessionLock;
use futures_util::FutureExt;

use super::{FIRST, Machine, SECOND, assert_refused, count_tasks, read_schema, sample};

/// How many processes start at once.
const PROCESSES: usize = 4;

fn restore_state(release: &str) -> Machine {
    Machine::new(BackendChoice::Sqlite, None).restore(&sample(release, "files/state"))
}

fn restore_database(name: &str) -> Machine {
    let machine = Machine::new(BackendChoice::Sqlite, None);
    fs::copy(
        sample(SECOND, name).join("agentcoord.db"),
        machine.file("agentcoord.db"),
    )
    .unwrap();
    machine
}

fn query_number(machine: &Machine, sql: &str) -> u32 {
    machine.database().query_row(sql, [], |row| row.get(0)).unwrap()
}

#[tokio::test]
async fn conversion_survives_a_kill_at_any_failpoint() {
    for release in [FIRST, SECOND] {
        let undisturbed = restore_state(release);
        undisturbed.open().await.unwrap();
        let expected = undisturbed.snapshot();
        assert!(expected.records.len() > 20, "{}", expected.records.len());

        for point in failpoint::UPGRADE_OF_FILES {
            let machine = restore_state(release);
            machine.kill_upgrade_at(point);
            assert_eq!(machine.list_events().await, undisturbed.list_events().await, "{point}");

            let found = machine.snapshot();
            assert_eq!(
                (&found.records, &found.blobs),
                (&expected.records, &expected.blobs),
                "{point}"
            );
            assert_eq!(machine.schema(), SCHEMA, "{point}");
            assert_eq!(read_schema(&machine.file("agentcoord.db.earlier")), 1, "{point}");
        }
    }
}

#[tokio::test]
async fn schema_number_and_epoch_rise_together_and_the_log_stays() {
    let machine = restore_database("history");
    let epoch = query_number(&machine, "SELECT epoch FROM mode");
    let events = query_number(&machine, "SELECT count(*) FROM event");
    assert_refused(machine.namespace().mode_row(), EARLIER_SCHEMA);

    machine.kill_upgrade_at("upgrade/committed");

    assert_eq!(machine.schema(), SCHEMA);
    assert!(query_number(&machine, "SELECT epoch FROM mode") > epoch);
    assert!(events > 0);
    assert_eq!(machine.list_events().await.len(), events as usize);
}

#[tokio::test]
async fn streams_are_kept_until_their_tasks_are_deleted() {
    let machine = restore_database("streams");
    let count_pages = || query_number(&machine, "SELECT count(*) FROM stream");
    let pages = count_pages();

    machine.open().await.unwrap();

    assert!(pages > 0);
    assert_eq!(count_pages(), pages);
    machine.database().execute("DELETE FROM task", []).unwrap();
    assert_eq!(count_pages(), 0);
}

#[test]
fn concurrent_processes_convert_only_once() {
    let machine = restore_state(SECOND);
    let children: Vec<_> = (0..PROCESSES).map(|_| machine.spawn_upgrade("")).collect();
    for mut process in children {
        assert!(process.wait().unwrap().success());
    }

    // A second conversion would have replaced this copy with one in the current format.
    assert_eq!(read_schema(&machine.file("agentcoord.db.earlier")), 1);
}

#[tokio::test]
async fn unreadable_record_leaves_the_workspace_unchanged() {
    for release in [FIRST, SECOND] {
        let machine = restore_state(release);
        machine
            .database()
            .execute("UPDATE lock SET record = x'c1'", [])
            .unwrap();

        for _ in 0..2 {
            let error = machine.open().await.unwrap_err().to_string();
            assert!(error.contains("lock"), "{error}");
            assert_eq!(machine.schema(), 1);
        }
    }
}

#[tokio::test]
async fn database_that_an_earlier_release_has_converted_is_converted_again() {
    let machine = restore_state(SECOND);
    // This is how those releases locked out the first one. SQLite would refuse to add a column with an unknown function.
    let mark_as_converted = "PRAGMA user_version = 2; PRAGMA writable_schema = ON; \
        UPDATE sqlite_schema SET sql = replace(sql, 'owner TEXT)', 'owner TEXT, complainant AS \
        (\"a newer version of agentcoord has written this store; update agentcoord\"()))') WHERE name = 'mode'";
    machine.database().execute_batch(mark_as_converted).unwrap();

    assert!(machine.upgrade().await.unwrap().has_converted);

    assert_eq!(machine.schema(), SCHEMA);
    assert_eq!(read_schema(&machine.file("agentcoord.db.earlier")), 2);
}

#[tokio::test]
async fn backup_from_before_the_upgrade_is_converted_in_a_later_epoch() {
    let machine = restore_state(SECOND);
    machine.open().await.unwrap();
    let epoch = machine.namespace().mode_word().unwrap().epoch;

    for file in ["agentcoord.db-wal", "agentcoord.db-shm"] {
        // SQLite may have deleted it.
        drop(fs::remove_file(machine.file(file)));
    }
    fs::remove_file(machine.file("agentcoord.db")).unwrap();
    fs::copy(sample(SECOND, "backup/agentcoord.db"), machine.file("agentcoord.db")).unwrap();
    machine.open().await.unwrap();

    assert_eq!(machine.schema(), SCHEMA);
    assert_eq!(count_tasks(&machine.snapshot()), 1);
    assert!(machine.namespace().mode_word().unwrap().epoch > epoch);
}

#[tokio::test]
async fn running_process_is_named_and_a_worker_waits_for_it() {
    // A worker was in a step when this backup was made.
    let machine = restore_database("backup");
    let database = machine.database();
    let mut sessions = database.prepare("SELECT key FROM session").unwrap();
    let running: Vec<SessionLock> = sessions
        .query_map([], |row| row.get::<_, String>(0))
        .unwrap()
        .map(|id| SessionLock::take(&machine.namespace(), &id.unwrap().parse().unwrap()).unwrap())
        .collect();

    let reason = assert_refused(machine.open().await, EARLIER_PROCESSES);
    assert!(reason.contains("(pid "), "{reason}");
    assert_refused(machine.upgrade().await, EARLIER_PROCESSES);

    let mut worker = Box::pin(Connection::upgrade(machine.config.clone(), OnEarlierProcesses::Wait));
    assert!((&mut worker).now_or_never().is_none());
    assert_eq!(machine.schema(), 1);

    drop(running);
    assert!(worker.await.unwrap().has_converted);
    assert_eq!(machine.schema(), SCHEMA);
}

#[test]
fn process_with_a_time_limit_leaves_the_conversion_to_another() {
    let machine = restore_state(SECOND);
    let config = Config {
        defers_conversion: true,
        ..machine.config.clone()
    };

    assert_refused(
        Connection::unopened(config, ProcessLifetime::OneShot),
        CONVERSION_DEFERRED,
    );
    assert_eq!(machine.schema(), 1);
}
