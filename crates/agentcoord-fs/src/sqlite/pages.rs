//! The table that holds the pages of tasks' streams. The first page creates it.

use agentcoord_core::ids::{Epoch, Token};
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::op::decode;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::stream::{NewPage, PageId, PageRange, StoredPage};
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result};
use rusqlite::{Connection, Row, params};

use super::reads::Reader;
use super::rows::{read_one, to_i64};
use super::{mode_row, statements};
use crate::error::Fault;

pub(crate) const APPEND_ACTION: &str = "write to a task's stream";
const READ_ACTION: &str = "read a task's stream";

/// Appends the pages whose claims still hold, in the caller's transaction.
pub(crate) fn append(conn: &Connection, epoch: Epoch, pages: &[NewPage]) -> Result<()> {
    if !mode_row::read(conn)?.is_some_and(|row| row.word().serves(epoch, ModeEngine::Sqlite)) {
        let reason = "another epoch has begun".to_owned();
        return Err(Error::Fenced { epoch, reason });
    }
    if !has_table(conn)? {
        conn.execute_batch(statements::STREAM_CREATE)
            .and_then(|()| conn.execute_batch(statements::STREAM_TRIGGERS))
            .map_err(Fault::sqlite(APPEND_ACTION))?;
    }

    for NewPage { task, page, .. } in pages {
        if read_token(conn, task)? == Some(Token(page.id.token)) {
            let values = params![task, to_i64(page.id.token), to_i64(page.id.number), page.bytes];
            conn.prepare_cached(statements::STREAM_PUT)
                .and_then(|mut statement| statement.execute(values))
                .map_err(Fault::sqlite(APPEND_ACTION))?;
        }
    }
    Ok(())
}

fn read_token(conn: &Connection, task: &str) -> Result<Option<Token>> {
    match read_one(conn, &statements::table(Table::Task).get, params![task])? {
        Some(bytes) => Ok(decode::<TaskRecord>(&bytes, "task")?.token),
        None => Ok(None),
    }
}

pub(crate) fn read(Reader { conn }: &Reader, task: &str, range: PageRange) -> Result<Vec<StoredPage>> {
    if !has_table(conn)? {
        return Ok(Vec::new());
    }

    let read = || match range {
        PageRange::From(id, limit) => {
            let values = params![task, to_i64(id.token), to_i64(id.number), to_i64(limit as u64)];
            let mut statement = conn.prepare_cached(statements::STREAM_FROM)?;
            statement.query_map(values, to_page)?.collect::<rusqlite::Result<_>>()
        }
        PageRange::Last => {
            let mut statement = conn.prepare_cached(statements::STREAM_LAST)?;
            statement.query_map(params![task], to_page)?.collect()
        }
    };
    Ok(read().map_err(Fault::sqlite(READ_ACTION))?)
}

fn to_page(row: &Row<'_>) -> rusqlite::Result<StoredPage> {
    let id = PageId {
        token: row.get::<_, i64>(0)?.unsigned_abs(),
        number: row.get::<_, i64>(1)?.unsigned_abs(),
    };
    Ok(StoredPage { id, bytes: row.get(2)? })
}

fn has_table(conn: &Connection) -> Result<bool> {
    let found = conn
        .prepare_cached(statements::STREAM_EXISTS)
        .and_then(|mut statement| statement.exists([]));
    Ok(found.map_err(Fault::sqlite(READ_ACTION))?)
}
