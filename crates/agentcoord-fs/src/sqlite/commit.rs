//! Runs requests in write transactions. Queued requests share one commit, and one that fails leaves no changes in it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::ids::RequestNo;
use agentcoord_core::machine::{self, Stepped};
use agentcoord_core::mode::{ModeEngine, ModeRow};
use agentcoord_core::op::Call;
use agentcoord_core::time::Clock;
use agentcoord_core::{Error, Result};
use rusqlite::Connection;

use super::connection::{BUSY, Durability};
use super::database::Database;
use super::mode_row;
use super::reads::Reader;
use super::rows::SqliteRows;
use crate::error::Fault;
use crate::ipc::fair_file_lock::Guard;

/// The maximum number of requests in one commit.
const BATCH: usize = 256;

/// A commit's callers, each with its response.
pub(crate) type Answered<T> = Vec<(T, Result<Vec<u8>>)>;

/// The result of a commit.
#[derive(Debug)]
pub(crate) struct Committed<T> {
    pub(crate) answered: Answered<T>,
    /// The topics that waiters need to check again.
    pub(crate) wakes: Vec<String>,
}

/// Commits one backend's requests.
#[derive(Debug)]
pub(crate) struct Committer {
    database: Arc<Database>,
    clock: Arc<dyn Clock>,
    durability: Durability,
    /// A separate connection for commits that may block, so that they don't hold up this process's reads.
    patient: Option<Connection>,
}

/// A write transaction. It's rolled back on drop, unless it has been committed.
pub(crate) struct Begun<'a> {
    conn: &'a Connection,
    _turn: Guard<'a>,
}

impl Drop for Begun<'_> {
    fn drop(&mut self) {
        // A panic in a rule would leave the transaction open on a connection that others read from.
        give_up(self.conn);
    }
}

impl Committer {
    pub(crate) fn new(database: Arc<Database>, clock: Arc<dyn Clock>, durability: Durability) -> Self {
        Self {
            database,
            clock,
            durability,
            patient: None,
        }
    }

    pub(crate) fn database(&self) -> &Database {
        &self.database
    }

    /// Starts a transaction on the read connection, if that's possible without waiting for another process or the disk.
    pub(crate) fn try_begin<'a>(&'a self, reader: &'a Reader) -> Option<Begun<'a>> {
        // A connection that was opened on a full disk would start the transaction, and then fail without saying why.
        let is_quick = self.durability == Durability::Process && reader.can_write().unwrap_or(false);
        begin(
            self.database.try_turn().filter(|_| is_quick)?,
            &reader.conn,
            Duration::ZERO,
        )
        .ok()
    }

    /// Opens the connection for [`Committer::begin`].
    pub(crate) fn open(&mut self) -> Result<()> {
        if self.patient.is_none() {
            self.patient = Some(self.database.connect_committer(self.durability)?);
        }
        Ok(())
    }

    /// Starts a transaction, waiting for other writers if necessary.
    pub(crate) fn begin(&self) -> Result<Begun<'_>, Fault> {
        let conn = self.patient.as_ref().ok_or(Fault::NoMode)?;
        begin(self.database.turn()?, conn, BUSY)
    }

    /// Runs requests from `next` in one transaction, for up to `hold`. Each request comes with its caller. By the time
    /// this returns, the transaction has been committed or rolled back.
    pub(crate) fn commit<T>(
        &self,
        begun: Begun<'_>,
        hold: Duration,
        mut next: impl FnMut() -> Option<(Call, T)>,
    ) -> Committed<T> {
        let (conn, since) = (begun.conn, Instant::now());
        let mut rows = SqliteRows::new(conn);
        // The row cannot change while this transaction is open.
        let mode = mode_row::read(conn).map_err(|e| e.to_string());
        let mut done: Vec<(RequestNo, T, Result<Stepped>)> = Vec::new();
        while let Some((call, caller)) = next() {
            let run = if done.is_empty() { run_first } else { run_further };
            let stepped = admit(&mode, &call).and_then(|()| run(conn, &mut rows, &call, &*self.clock));
            done.push((call.request, caller, stepped));
            // If SQLite has rolled the transaction back, the other requests wait for the next one.
            if done.len() >= BATCH || since.elapsed() >= hold || conn.is_autocommit() {
                break;
            }
        }
        let ended = end(conn, &mut rows);
        // Let other processes write while the responses are delivered.
        drop(begun);
        let mut wakes = Vec::new();
        let mut answer = |(request, caller, stepped): (RequestNo, T, Result<Stepped>)| {
            let committed = |stepped: Stepped| match &ended {
                Ok(()) => {
                    wakes.extend(stepped.wakes);
                    Ok(stepped.answer)
                }
                Err(fault) => Err(fault.clone().at_commit(request)),
            };
            (caller, stepped.and_then(committed))
        };
        let answered = done.into_iter().map(&mut answer).collect();
        Committed { answered, wakes }
    }

    /// Checkpoints the write-ahead log.
    pub(crate) fn write_back(&self) {
        if let Some(conn) = &self.patient {
            self.database.write_back(conn);
        }
    }
}

fn begin<'a>(turn: Guard<'a>, conn: &'a Connection, patience: Duration) -> Result<Begun<'a>, Fault> {
    let begun = conn.busy_timeout(patience).and_then(|()| run(conn, "BEGIN IMMEDIATE"));
    // Restore the timeout, because reads on this connection should always wait.
    let begun = begun.and(conn.busy_timeout(BUSY));
    begun.map_err(Fault::sqlite("start a write transaction"))?;
    Ok(Begun { conn, _turn: turn })
}

/// Checks that SQLite is the active backend in the call's epoch.
fn admit(mode: &Result<Option<ModeRow>, String>, call: &Call) -> Result<()> {
    match mode {
        Err(reason) => Err(Error::unavailable(reason)),
        Ok(None) => Err(Fault::NoMode.into()),
        Ok(Some(row)) if row.word().serves(call.epoch, ModeEngine::Files) => Ok(()),
        Ok(Some(row)) => {
            let reason = format!("{} is {} in epoch {}", row.engine.word(), row.phase.word(), row.epoch);
            Err(Error::Fenced {
                epoch: call.epoch,
                reason,
            })
        }
    }
}

/// Runs a commit's first request, which is usually the only one. Rolling back the transaction is enough to undo it, so
/// this skips the savepoint, which would copy every modified page.
fn run_first(conn: &Connection, rows: &mut SqliteRows<'_>, call: &Call, clock: &dyn Clock) -> Result<Stepped> {
    machine::run(rows, call, &clock.read()).inspect_err(|_| give_up(conn))
}

fn run_further(conn: &Connection, rows: &mut SqliteRows<'_>, call: &Call, clock: &dyn Clock) -> Result<Stepped> {
    let saved = rows.save();
    run(conn, "SAVEPOINT step").map_err(Fault::sqlite("start a write transaction"))?;
    let stepped = machine::run(rows, call, &clock.read());
    // After some failures, such as a full disk, SQLite aborts the whole transaction, so there's no savepoint left.
    if stepped.is_err() && !conn.is_autocommit() {
        rows.restore(saved);
        if run(conn, "ROLLBACK TO step").is_err() {
            give_up(conn);
        }
    }
    if !conn.is_autocommit()
        && let Err(e) = run(conn, "RELEASE step")
    {
        give_up(conn);
        return Err(Fault::sqlite("write to the database")(e).into());
    }
    stepped
}

fn end(conn: &Connection, rows: &mut SqliteRows<'_>) -> Result<(), Fault> {
    if conn.is_autocommit() {
        let reason = "the commit was rolled back because another request in it failed".into();
        return Err(Fault::NotCommitted { reason });
    }
    let flushed = rows.flush().map_err(|e| Fault::NotCommitted { reason: e.to_string() });
    flushed.and_then(|()| run(conn, "COMMIT").map_err(Fault::sqlite("commit")))
}

/// Rolls back any uncommitted changes.
fn give_up(conn: &Connection) {
    if !conn.is_autocommit() {
        // If the rollback fails too, the next BEGIN reports it.
        drop(run(conn, "ROLLBACK"));
    }
}

fn run(conn: &Connection, sql: &str) -> rusqlite::Result<()> {
    conn.prepare_cached(sql)?.execute([]).map(|_| ())
}
