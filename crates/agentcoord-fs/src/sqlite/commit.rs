//! Runs requests in write transactions. Waiting requests share one commit; one that fails leaves nothing in it.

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

/// Most requests in one commit.
const BATCH: usize = 256;

/// The callers of a commit, each with its answer.
pub(crate) type Answered<T> = Vec<(T, Result<Vec<u8>>)>;

/// The result of a commit.
#[derive(Debug)]
pub(crate) struct Committed<T> {
    pub(crate) answered: Answered<T>,
    /// Topics that waiters must look at again.
    pub(crate) wakes: Vec<String>,
}

/// Commits the requests of one engine.
#[derive(Debug)]
pub(crate) struct Committer {
    database: Arc<Database>,
    clock: Arc<dyn Clock>,
    durability: Durability,
    /// For commits that may wait: reads of this process must not wait with them.
    patient: Option<Connection>,
}

/// A transaction that may write. Dropped, it is rolled back, unless it was committed.
pub(crate) struct Begun<'a> {
    conn: &'a Connection,
    _turn: Guard<'a>,
}

impl Drop for Begun<'_> {
    fn drop(&mut self) {
        // A panic in a rule leaves the transaction open, and others read on this connection.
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

    /// Begins a commit on the connection for reads, if this needs no wait, neither for another program nor for the disk.
    pub(crate) fn try_begin<'a>(&'a self, reader: &'a Reader) -> Option<Begun<'a>> {
        // A connection that was opened on a full disk begins to write, and fails later without the cause.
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

    /// Begins a commit. Waits while other programs write.
    pub(crate) fn begin(&self) -> Result<Begun<'_>, Fault> {
        let conn = self.patient.as_ref().ok_or(Fault::NoMode)?;
        begin(self.database.turn()?, conn, BUSY)
    }

    /// Runs the requests that `next` returns within the time `hold` in one transaction. Each comes with its caller. On
    /// return the transaction is committed or rolled back.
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
        // Other processes can write while the answers are passed on.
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

    /// Writes the log back into the database.
    pub(crate) fn write_back(&self) {
        if let Some(conn) = &self.patient {
            self.database.write_back(conn);
        }
    }
}

fn begin<'a>(turn: Guard<'a>, conn: &'a Connection, patience: Duration) -> Result<Begun<'a>, Fault> {
    let begun = conn.busy_timeout(patience).and_then(|()| run(conn, "BEGIN IMMEDIATE"));
    // Reads on this connection wait, whatever a commit does.
    let begun = begun.and(conn.busy_timeout(BUSY));
    begun.map_err(Fault::sqlite("begin to write"))?;
    Ok(Begun { conn, _turn: turn })
}

/// Checks that this engine serves in the epoch of the call.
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

/// Runs the first request of a commit, which is usually the only one. The transaction itself can undo it. A savepoint would
/// copy each page that it changes.
fn run_first(conn: &Connection, rows: &mut SqliteRows<'_>, call: &Call, clock: &dyn Clock) -> Result<Stepped> {
    machine::run(rows, call, &clock.read()).inspect_err(|_| give_up(conn))
}

fn run_further(conn: &Connection, rows: &mut SqliteRows<'_>, call: &Call, clock: &dyn Clock) -> Result<Stepped> {
    let saved = rows.save();
    run(conn, "SAVEPOINT step").map_err(Fault::sqlite("begin to write"))?;
    let stepped = machine::run(rows, call, &clock.read());
    // After some failures (a full disk, for example) SQLite ends the whole transaction; then there is no savepoint
    // left.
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
        return Err(Fault::sqlite("write")(e).into());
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

/// Rolls back what is not committed.
fn give_up(conn: &Connection) {
    if !conn.is_autocommit() {
        // If the rollback fails too, the next BEGIN reports it.
        drop(run(conn, "ROLLBACK"));
    }
}

fn run(conn: &Connection, sql: &str) -> rusqlite::Result<()> {
    conn.prepare_cached(sql)?.execute([]).map(|_| ())
}
