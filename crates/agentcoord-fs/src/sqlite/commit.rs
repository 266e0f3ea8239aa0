//! Runs requests in write transactions. Queued requests share one commit, and one that fails leaves no changes in it.
//!
//! In this folder, "transaction" means SQLite's. One of those can hold several of core's, one for each request.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::RequestNo;
use agentcoord_core::machine::{self, StepOutput};
use agentcoord_core::mode::{ModeEngine, ModeRow};
use agentcoord_core::op::{Call, Verb};
use agentcoord_core::task::TurnTasks;
use agentcoord_core::time::Clock;
use agentcoord_core::{Error, Result};
use rusqlite::Connection;

use super::connection::BUSY_TIMEOUT;
use super::database::Database;
use super::log_flusher::LogFlusher;
use super::mode_row;
use super::reads::Reader;
use super::rows::SqliteRows;
use crate::error::Fault;
use crate::ipc::fair_file_lock::Guard;

/// The maximum number of requests in one commit.
const MAX_BATCH: usize = 256;

/// Returns whether a request finishes many tasks. It's worth a commit of its own, since that many slots are waiting.
pub(super) fn is_worker_batch(call: &Call) -> bool {
    // Each task takes about 90 bytes.
    call.verb == TurnTasks::NAME && call.body.len() >= 1_000
}

/// A commit's callers, each with its response.
pub(crate) type Responses<T> = Vec<(T, Result<Vec<u8>>)>;

/// The result of a commit.
#[derive(Debug)]
pub(crate) struct Committed<T> {
    pub(crate) responses: Responses<T>,
    /// The topics that waiters need to check again.
    pub(crate) wakes: Vec<String>,
}

/// Commits one backend's requests.
#[derive(Debug)]
pub(crate) struct Committer {
    database: Arc<Database>,
    clock: Arc<dyn Clock>,
    /// A separate connection for commits that may block, so that they don't hold up this process's reads.
    blocking_conn: Option<Connection>,
    flusher: LogFlusher,
}

/// A write transaction. It's rolled back on drop, unless it has been committed.
pub(crate) struct WriteTransaction<'a> {
    conn: &'a Connection,
    _write_guard: Guard<'a>,
}

impl Drop for WriteTransaction<'_> {
    fn drop(&mut self) {
        // A panic in a rule would leave the transaction open on a connection that others read from.
        roll_back(self.conn);
    }
}

impl Committer {
    pub(crate) fn new(database: Arc<Database>, clock: Arc<dyn Clock>) -> Self {
        Self {
            database,
            clock,
            blocking_conn: None,
            flusher: LogFlusher::default(),
        }
    }

    pub(crate) fn database(&self) -> &Database {
        &self.database
    }

    /// Starts a transaction on the read connection, if that's possible without waiting for another process.
    pub(crate) fn try_begin<'a>(&'a self, reader: &'a Reader) -> Option<WriteTransaction<'a>> {
        // A connection that was opened on a full disk would start the transaction, and then fail without saying why.
        if !reader.can_write().unwrap_or(false) {
            return None;
        }

        // Errors are safe to ignore here, because the caller falls back to `begin`, which reports them.
        let guard = self.database.try_lock_writes()?;
        begin(guard, &reader.conn, Duration::ZERO).ok()
    }

    /// Opens the connection for [`Committer::begin`].
    pub(crate) fn open(&mut self) -> Result<()> {
        if self.blocking_conn.is_none() {
            self.blocking_conn = Some(self.database.connect_committer()?);
        }
        Ok(())
    }

    /// Starts a transaction, waiting for other writers if necessary.
    pub(crate) fn begin(&self) -> Result<WriteTransaction<'_>, Fault> {
        let conn = self.blocking_conn.as_ref().ok_or(Fault::NoMode)?;
        begin(self.database.lock_writes()?, conn, BUSY_TIMEOUT)
    }

    /// Runs requests from `next` in one transaction, for up to `max_duration`. Each request comes with its caller. By
    /// the time this returns, the transaction has been committed or rolled back.
    pub(crate) fn commit<T>(
        &self,
        txn: WriteTransaction<'_>,
        max_duration: Duration,
        mut next: impl FnMut() -> Option<(Call, T)>,
    ) -> Committed<T> {
        let conn = txn.conn;
        let started = Instant::now();
        let mut rows = SqliteRows::new(conn);
        // The row cannot change while this transaction is open. An error is kept as text, to give to every request.
        let mode = mode_row::read(conn).map_err(|e| e.to_string());

        let mut batch: Vec<(RequestNo, T, Result<StepOutput>)> = Vec::new();
        while let Some((call, caller)) = next() {
            let run = if batch.is_empty() { run_first } else { run_in_savepoint };
            let result = check_epoch(&mode, &call).and_then(|()| run(conn, &mut rows, &call, &*self.clock));
            batch.push((call.request, caller, result));

            // If the batch is full or SQLite has rolled it back, the other requests wait for the next transaction.
            let is_full = batch.len() >= MAX_BATCH || is_worker_batch(&call) || started.elapsed() >= max_duration;
            if is_full || !is_in_transaction(conn) {
                break;
            }
        }

        let committed = finish(conn, &mut rows);
        // Let other processes write while the responses are delivered.
        drop(txn);

        collect_responses(batch, &committed)
    }

    /// Does part of the next checkpoint's work in the background.
    pub(crate) fn prepare_checkpoint(&mut self) {
        self.flusher.keep_up(&self.database);
    }

    /// Checkpoints the write-ahead log.
    pub(crate) fn checkpoint(&self) {
        if let Some(conn) = &self.blocking_conn {
            self.database.checkpoint(conn);
        }
    }
}

/// Combines each request's own result with the result of the commit. A request only succeeds if both did.
fn collect_responses<T>(batch: Vec<(RequestNo, T, Result<StepOutput>)>, committed: &Result<(), Fault>) -> Committed<T> {
    let mut responses = Vec::with_capacity(batch.len());
    let mut wakes = Vec::new();

    for (request, caller, result) in batch {
        let response = match (result, committed) {
            (Ok(output), Ok(())) => {
                wakes.extend(output.wakes);
                Ok(output.answer)
            }
            (Ok(_), Err(fault)) => Err(fault.clone().into_commit_error(request)),
            (Err(error), _) => Err(error),
        };
        responses.push((caller, response));
    }
    Committed { responses, wakes }
}

fn begin<'a>(write_guard: Guard<'a>, conn: &'a Connection, timeout: Duration) -> Result<WriteTransaction<'a>, Fault> {
    let started = conn
        .busy_timeout(timeout)
        .and_then(|()| execute(conn, "BEGIN IMMEDIATE"));
    // Restore the timeout, because reads on this connection should always wait.
    let restored = conn.busy_timeout(BUSY_TIMEOUT);
    started
        .and(restored)
        .map_err(Fault::sqlite("start a write transaction"))?;

    Ok(WriteTransaction {
        conn,
        _write_guard: write_guard,
    })
}

/// Checks that SQLite is the active backend in the call's epoch.
fn check_epoch(mode: &Result<Option<ModeRow>, String>, call: &Call) -> Result<()> {
    match mode {
        Err(reason) => Err(Error::unavailable(reason)),
        Ok(None) => Err(Fault::NoMode.into()),
        Ok(Some(row)) if row.word().serves(call.epoch, ModeEngine::Sqlite) => Ok(()),
        Ok(Some(row)) => {
            let backend = EngineKind::from(row.engine).word();
            let reason = format!("{backend} is {} in epoch {}", row.phase.word(), row.epoch);
            Err(Error::Fenced {
                epoch: call.epoch,
                reason,
            })
        }
    }
}

/// Runs a commit's first request, which is usually the only one. Rolling back the transaction is enough to undo it, so
/// this skips the savepoint, which would copy every modified page.
fn run_first(conn: &Connection, rows: &mut SqliteRows<'_>, call: &Call, clock: &dyn Clock) -> Result<StepOutput> {
    machine::run(rows, call, &clock.read()).inspect_err(|_| roll_back(conn))
}

/// Runs a later request in a savepoint, so that its failure doesn't undo the requests before it.
fn run_in_savepoint(
    conn: &Connection,
    rows: &mut SqliteRows<'_>,
    call: &Call,
    clock: &dyn Clock,
) -> Result<StepOutput> {
    let saved = rows.save();
    execute(conn, "SAVEPOINT request").map_err(Fault::sqlite("start a write transaction"))?;
    let result = machine::run(rows, call, &clock.read());

    // After some failures, such as a full disk, SQLite aborts the whole transaction, so there's no savepoint left.
    if result.is_err() && is_in_transaction(conn) {
        rows.restore(saved);
        if execute(conn, "ROLLBACK TO request").is_err() {
            roll_back(conn);
        }
    }

    if is_in_transaction(conn)
        && let Err(e) = execute(conn, "RELEASE request")
    {
        roll_back(conn);
        return Err(Fault::sqlite("write to the database")(e).into());
    }
    result
}

fn finish(conn: &Connection, rows: &mut SqliteRows<'_>) -> Result<(), Fault> {
    if !is_in_transaction(conn) {
        let reason = "the commit was rolled back because another request in it failed".into();
        return Err(Fault::NotCommitted { reason });
    }

    rows.flush()
        .map_err(|e| Fault::NotCommitted { reason: e.to_string() })?;
    execute(conn, "COMMIT").map_err(Fault::sqlite("commit"))
}

/// Rolls back any uncommitted changes.
fn roll_back(conn: &Connection) {
    if is_in_transaction(conn) {
        // If the rollback fails too, the next BEGIN reports it.
        drop(execute(conn, "ROLLBACK"));
    }
}

/// Returns whether a transaction is open. SQLite is in autocommit mode whenever there isn't one.
fn is_in_transaction(conn: &Connection) -> bool {
    !conn.is_autocommit()
}

fn execute(conn: &Connection, sql: &str) -> rusqlite::Result<()> {
    conn.prepare_cached(sql)?.execute([]).map(|_| ())
}
