//! The SQL statements. Table names appear nowhere else in this crate.

use std::sync::LazyLock;

use agentcoord_core::table::Table;

/// The statements for one record table.
#[derive(Debug)]
pub(crate) struct TableSql {
    pub(crate) create: String,
    pub(crate) get: String,
    pub(crate) put: String,
    pub(crate) delete: String,
    pub(crate) page: String,
    pub(crate) count: String,
    pub(crate) clear: String,
}

/// Returns the statements for a record table. The SQL table has the same name as in core.
pub(crate) fn table(table: Table) -> &'static TableSql {
    static ALL: LazyLock<Vec<TableSql>> = LazyLock::new(|| Table::ALL.into_iter().map(table_sql).collect());
    // `Table::ALL` is in declaration order, which a test checks.
    &ALL[table as usize]
}

fn table_sql(table: Table) -> TableSql {
    let name = table.name();
    // These tables hold many records with random keys. With row IDs, records that were created together share pages. In
    // a small table, the separate key index would just be one more page to write.
    let has_row_ids = matches!(
        table,
        Table::Task
            | Table::FailedAttempt
            | Table::Dependency
            | Table::Step
            | Table::Letter
            | Table::Wait
            | Table::Thread
            | Table::Message
            | Table::Approval
            | Table::Key
    );
    let order = if has_row_ids { "" } else { " WITHOUT ROWID" };

    TableSql {
        create: format!("CREATE TABLE \"{name}\" (key TEXT NOT NULL PRIMARY KEY, record BLOB NOT NULL){order}"),
        get: format!("SELECT record FROM \"{name}\" WHERE key = ?1"),
        put: format!(
            "INSERT INTO \"{name}\" (key, record) VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET record = ?2"
        ),
        delete: format!("DELETE FROM \"{name}\" WHERE key = ?1"),
        page: format!("SELECT key, record FROM \"{name}\" WHERE key > ?1 ORDER BY key LIMIT ?2"),
        count: format!("SELECT count(*) FROM \"{name}\""),
        clear: format!("DELETE FROM \"{name}\""),
    }
}

/// The expression by which blobs are indexed. It moves the end of a task's ID to the front, which is
/// [in order of creation](agentcoord_core::ids::Id::ordered), so the tasks that run together share pages.
macro_rules! blob_order {
    ($name:literal) => {
        concat!("substr(", $name, ", 26) || substr(", $name, ", 1, 25)")
    };
}

/// Creates the tables that don't hold records.
pub(crate) const CREATE: [&str; 5] = [
    "CREATE TABLE entry (entry BLOB NOT NULL PRIMARY KEY) WITHOUT ROWID",
    "CREATE TABLE state (one INTEGER PRIMARY KEY CHECK (one = 1), state BLOB NOT NULL)",
    concat!(
        "CREATE TABLE blob (name TEXT NOT NULL, bytes BLOB NOT NULL); CREATE UNIQUE INDEX blob_order ON blob (",
        blob_order!("name"),
        ")"
    ),
    "CREATE TABLE event (csn INTEGER PRIMARY KEY, wakes TEXT, event BLOB NOT NULL)",
    "CREATE TABLE mode (one INTEGER PRIMARY KEY CHECK (one = 1), epoch INTEGER NOT NULL, engine TEXT NOT NULL, \
     phase TEXT NOT NULL, attempt INTEGER NOT NULL, reported_by TEXT, reason TEXT, run_id TEXT, instance TEXT, \
     generation INTEGER NOT NULL, replica_complete INTEGER NOT NULL, right_to_take_over INTEGER NOT NULL, owner TEXT)",
];

/// The tables that [`CREATE`] creates.
pub(crate) const OTHER_TABLES: [&str; 5] = ["entry", "state", "blob", "event", "mode"];

/// Empties the tables that don't hold records, except for the mode.
pub(crate) const CLEAR: [&str; 4] = [
    "DELETE FROM entry",
    "DELETE FROM state",
    "DELETE FROM blob",
    "DELETE FROM event",
];

pub(crate) const ENTRY_SCAN: &str = "SELECT entry FROM entry WHERE entry >= ?1 AND entry < ?2 ORDER BY entry LIMIT ?3";
pub(crate) const ENTRY_SKIP: &str = "SELECT 1 FROM entry WHERE entry >= ?1 AND entry < ?2 LIMIT ?3 OFFSET ?4";
pub(crate) const ENTRY_ALL: &str = "SELECT entry FROM entry ORDER BY entry";
pub(crate) const ENTRY_PUT: &str = "INSERT OR IGNORE INTO entry (entry) VALUES (?1)";
pub(crate) const ENTRY_DELETE: &str = "DELETE FROM entry WHERE entry = ?1";

pub(crate) const STATE_GET: &str = "SELECT state FROM state WHERE one = 1";
pub(crate) const STATE_PUT: &str =
    "INSERT INTO state (one, state) VALUES (1, ?1) ON CONFLICT (one) DO UPDATE SET state = ?1";

pub(crate) const BLOB_GET: &str = concat!(
    "SELECT bytes FROM blob WHERE ",
    blob_order!("name"),
    " = ",
    blob_order!("?1")
);
pub(crate) const BLOB_PUT: &str = "INSERT OR REPLACE INTO blob (name, bytes) VALUES (?1, ?2)";
pub(crate) const BLOB_DELETE: &str = concat!("DELETE FROM blob WHERE ", blob_order!("name"), " = ", blob_order!("?1"));
pub(crate) const BLOB_ALL: &str = "SELECT name, bytes FROM blob";
pub(crate) const BLOB_PAGE: &str = concat!(
    "SELECT name, bytes FROM blob WHERE ",
    blob_order!("name"),
    " > ",
    blob_order!("?1"),
    " ORDER BY ",
    blob_order!("name"),
    " LIMIT ?2"
);

pub(crate) const EVENT_PUT: &str = "INSERT INTO event (csn, wakes, event) VALUES (?1, ?2, ?3)";
pub(crate) const EVENT_TRIM: &str = "DELETE FROM event WHERE csn <= ?1";
pub(crate) const EVENT_TRIM_BATCH: &str =
    "DELETE FROM event WHERE csn IN (SELECT csn FROM event WHERE csn <= ?1 ORDER BY csn LIMIT 1000)";
pub(crate) const EVENTS_AFTER: &str = "SELECT event FROM event WHERE csn > ?1 ORDER BY csn LIMIT ?2";
pub(crate) const EVENT_ALL: &str = "SELECT event FROM event ORDER BY csn";
pub(crate) const EVENT_BOUNDS: &str = "SELECT (SELECT min(csn) FROM event), (SELECT max(csn) FROM event)";
pub(crate) const WAKES_AFTER: &str = "SELECT wakes FROM event WHERE csn > ?1 AND wakes IS NOT NULL ORDER BY csn";

pub(crate) const STREAM_CREATE: &str = "CREATE TABLE stream (task TEXT NOT NULL, token INTEGER NOT NULL, \
     number INTEGER NOT NULL, page BLOB NOT NULL, PRIMARY KEY (task, token, number)) WITHOUT ROWID";
/// These delete a stream with its task, and every stream once Redis takes over and they fall behind.
pub(crate) const STREAM_TRIGGERS: &str = "\
     CREATE TRIGGER delete_stream AFTER DELETE ON task BEGIN DELETE FROM stream WHERE task = OLD.key; END; \
     CREATE TRIGGER clear_streams AFTER INSERT ON mode WHEN NEW.engine = 'redis' AND NEW.phase = 'serving' \
     BEGIN DELETE FROM stream; END";
pub(crate) const STREAM_EXISTS: &str = "SELECT 1 FROM sqlite_schema WHERE name = 'stream'";
pub(crate) const STREAM_PUT: &str = "INSERT OR IGNORE INTO stream (task, token, number, page) VALUES (?1, ?2, ?3, ?4)";
pub(crate) const STREAM_FROM: &str = "SELECT token, number, page FROM stream WHERE task = ?1 \
     AND (token, number) >= (?2, ?3) ORDER BY token, number LIMIT ?4";
pub(crate) const STREAM_LAST: &str =
    "SELECT token, number, page FROM stream WHERE task = ?1 ORDER BY token DESC, number DESC LIMIT 1";

pub(crate) const MODE_GET: &str = "SELECT epoch, engine, phase, attempt, reported_by, reason, run_id, instance, \
     generation, replica_complete, right_to_take_over, owner FROM mode WHERE one = 1";
pub(crate) const MODE_PUT: &str = "INSERT OR REPLACE INTO mode (one, epoch, engine, phase, attempt, reported_by, \
     reason, run_id, instance, generation, replica_complete, right_to_take_over, owner) \
     VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)";

/// Checks whether the database was written by the first release.
pub(crate) const IS_FIRST_RELEASE: &str = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'setback')";
/// Lists the tables that hold records, whichever release wrote them.
pub(crate) const LIST_RECORD_TABLES: &str =
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%PRIMARY KEY, record BLOB%'";
/// Copies the database to a new file. The path is passed as bytes, because it may not be valid UTF-8.
pub(crate) const COPY: &str = "VACUUM INTO CAST(?1 AS TEXT)";

pub(crate) fn select_records(table: &str) -> String {
    format!("SELECT key, record FROM \"{table}\"")
}

pub(crate) fn drop_table(table: &str) -> String {
    format!("DROP TABLE \"{table}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_has_its_own_statements() {
        for t in Table::ALL {
            assert!(table(t).get.contains(&format!("\"{}\"", t.name())));
        }
    }

    #[test]
    fn blobs_are_found_through_their_index() {
        let conn = rusqlite::Connection::open_in_memory().expect("a database");
        conn.execute_batch(&CREATE.join(";")).expect("the tables");

        for sql in [BLOB_GET, BLOB_DELETE, BLOB_PAGE] {
            let mut statement = conn.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).expect("valid SQL");
            let steps = statement.raw_query().mapped(|row| row.get::<_, String>(3));
            let plan = steps.collect::<Result<Vec<_>, _>>().expect("a plan");
            assert!(matches!(&plan[..], [step] if step.starts_with("SEARCH")), "{plan:?}");
        }
    }
}
