//! Reads a database that an earlier release wrote, without interpreting what's in it.

use agentcoord_core::Result;
use agentcoord_core::formats::Earlier;
use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;
use rusqlite::types::{FromSql, Null};

use super::rows::read_one;
use super::{schema, statements};
use crate::error::Fault;

const READ_ACTION: &str = "read the database";

/// With schema 2, the `mode` table has a column that calls this function. The first release didn't have the function,
/// and so showed its name in an error.
const UPGRADE_NOTICE: &str = "a newer version of agentcoord has written this store; update agentcoord";

/// Lets a connection copy the database.
pub(crate) fn prepare(conn: &Connection) -> Result<()> {
    let flags = FunctionFlags::SQLITE_DETERMINISTIC | FunctionFlags::SQLITE_INNOCUOUS;
    let defined = conn.create_scalar_function(UPGRADE_NOTICE, 0, flags, |_| Ok(Null));
    Ok(defined.map_err(Fault::sqlite(READ_ACTION))?)
}

/// Returns the names of the tables that hold records.
pub(crate) fn list_record_tables(conn: &Connection) -> Result<Vec<String>> {
    read_column(conn, statements::LIST_RECORD_TABLES)
}

/// Reads the state, these tables' records, the blobs and the event log.
pub(crate) fn read_all(conn: &Connection, tables: &[String]) -> Result<Earlier> {
    Ok(Earlier {
        blobs: read_pairs(conn, statements::BLOB_ALL)?.into_iter().collect(),
        events: read_column(conn, statements::EVENT_ALL)?,
        ..read_tables(conn, tables)?
    })
}

/// Reads the state and these tables' records.
pub(crate) fn read_tables(conn: &Connection, tables: &[String]) -> Result<Earlier> {
    let mut earlier = Earlier {
        schema: schema::read_version(conn)?,
        state: read_one(conn, statements::STATE_GET, [])?,
        ..Earlier::default()
    };

    for table in tables {
        for (key, record) in read_pairs(conn, &statements::select_records(table))? {
            earlier.records.insert((table.clone(), key), record);
        }
    }
    Ok(earlier)
}

fn read_column<T: FromSql>(conn: &Connection, sql: &str) -> Result<Vec<T>> {
    let found = conn
        .prepare(sql)
        .and_then(|mut statement| statement.query_map([], |row| row.get(0))?.collect());
    Ok(found.map_err(Fault::sqlite(READ_ACTION))?)
}

fn read_pairs(conn: &Connection, sql: &str) -> Result<Vec<(String, Vec<u8>)>> {
    let found = conn
        .prepare(sql)
        .and_then(|mut statement| statement.query_map([], |row| row.try_into())?.collect());
    Ok(found.map_err(Fault::sqlite(READ_ACTION))?)
}
