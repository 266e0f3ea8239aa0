//! A namespace's database, with its connections and its write lock.

use std::path::Path;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_system::files::{FileId, id};
use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, ErrorCode, Transaction, TransactionBehavior};

use super::connection::{self, BUSY_TIMEOUT, Durability, OPEN_ACTION};
use super::log_size::track_log_size;
use super::reads::Reader;
use super::{copies, schema};
use crate::error::{Fault, add_disk_hint};
use crate::file_owner::transfer_to_sudo_caller;
use crate::ipc::fair_file_lock::{FairFileLock, Guard};
use crate::layout::Files;
use crate::open::{is_replaced, is_untouched_for};

/// The write-ahead log is checkpointed once it has this many pages.
const CHECKPOINT_PAGES: i32 = 1000;
/// How long emptying the log waits for readers. Nobody can write in the meantime.
const READER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a probe waits for SQLite's own lock.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The database. It doesn't exist on disk until a backend has been chosen.
#[derive(Debug)]
pub(crate) struct Database {
    files: Files,
    write_lock: FairFileLock,
    opened: OnceLock<Opened>,
    /// The number of pages in the write-ahead log after the last commit.
    log_pages: Arc<AtomicI32>,
}

#[derive(Debug)]
struct Opened {
    /// Device and inode.
    file: FileId,
    /// The write-ahead log and its index. SQLite leaves them in place for as long as the reader is open.
    log_files: Mutex<[Option<FileId>; 2]>,
    reader: Mutex<Reader>,
}

impl Database {
    /// Opens the database if it exists, without creating anything.
    pub(crate) fn open(files: &Files) -> Result<Self> {
        // SQLite's busy handler sleeps and retries, which starves writers for seconds if another process commits with
        // fsync. One lock in front of it isn't enough, because the process that releases the lock takes it again before
        // the woken waiter runs. With two locks, only one waiter at a time competes for the second, and a returning
        // process has to queue at the first.
        let write_lock = FairFileLock::new(
            "the database",
            vec![files.queue_lock.clone(), files.writer_lock.clone()],
        );

        let database = Self {
            files: files.clone(),
            write_lock,
            opened: OnceLock::new(),
            log_pages: Arc::default(),
        };

        database.exists()?;
        Ok(database)
    }

    /// Returns whether the database exists. Another process may have created it since the last check.
    pub(crate) fn exists(&self) -> Result<bool> {
        if self.opened.get().is_some() {
            return Ok(true);
        }

        // Get the ID before opening the file, so that `check_not_replaced` notices if it's replaced in between.
        let Ok(file) = id(&self.files.database) else {
            return Ok(false);
        };
        let Some(mut reader) = schema::open(&self.files.database)? else {
            return Ok(false);
        };

        track_log_size(&mut reader.conn, &self.log_pages)?;
        self.opened.get_or_init(|| Opened {
            file,
            log_files: Mutex::new(self.identify_log_files()),
            reader: Mutex::new(reader),
        });
        Ok(true)
    }

    fn identify_log_files(&self) -> [Option<FileId>; 2] {
        self.files.database_log.each_ref().map(|path| id(path).ok())
    }

    /// Creates the database if it doesn't exist. The caller must hold the mode lock.
    pub(crate) fn create(&self) -> Result<()> {
        if self.exists()? {
            return Ok(());
        }

        schema::create(&self.files.database)?;
        transfer_to_sudo_caller(&self.files.database).map_err(Fault::io("write", &self.files.database))?;

        if self.exists()? {
            Ok(())
        } else {
            Err(self.removed_fault().into())
        }
    }

    /// Turns on the write-ahead log of a restored backup, which has none. Readers would block writers without it.
    pub(crate) fn restore_log(&self) -> Result<()> {
        let Some(opened) = self.opened.get() else { return Ok(()) };
        let reader = opened.reader.lock();
        if self.identify_log_files() == [None; 2] {
            schema::enable_log(&reader.conn)?;
            *opened.log_files.lock() = self.identify_log_files();
        }
        Ok(())
    }

    /// Deletes the write-ahead log left behind by a lost database. Otherwise SQLite would apply it to the next file
    /// with that name, such as a restored backup. The caller must hold the mode lock, and have found no database.
    pub(crate) fn delete_log(&self) -> Result<(), Fault> {
        // A database whose creator was killed has no tables either, but other processes may be reading its log.
        if self.files.database.metadata().is_ok_and(|meta| meta.len() > 0) {
            return Ok(());
        }

        self.files
            .database_log
            .iter()
            .try_for_each(|path| copies::delete(path).map(drop))
    }

    /// Opens a writable connection.
    pub(crate) fn connect(&self, durability: Durability) -> Result<Connection> {
        self.check_not_replaced()?;
        self.reopen_if_read_only()
            .map_err(add_disk_hint(&self.files.directory))?;
        connection::connect(&self.files.database, durability)
    }

    /// Reopens the reader if it was opened while the disk was full. Until then it can't write, and on Windows neither
    /// can the process's other connections, which share its index of the log.
    fn reopen_if_read_only(&self) -> Result<()> {
        let Some(opened) = self.opened.get() else { return Ok(()) };
        let mut reader = opened.reader.lock();
        if reader.can_write()? {
            return Ok(());
        }

        // SQLite only releases the index when the last connection closes.
        *opened.log_files.lock() = [None; 2];
        *reader = Reader {
            conn: Connection::open_in_memory().map_err(Fault::sqlite(OPEN_ACTION))?,
        };
        *reader = schema::open(&self.files.database)?.ok_or_else(|| self.removed_fault())?;
        *opened.log_files.lock() = self.identify_log_files();
        track_log_size(&mut reader.conn, &self.log_pages)?;

        if reader.can_write()? {
            Ok(())
        } else {
            Err(connection::disk_full_fault().into())
        }
    }

    /// Like [`Database::connect`], but for commits that may block. The log grows until [`Database::checkpoint`] is
    /// called.
    pub(crate) fn connect_committer(&self) -> Result<Connection> {
        let mut conn = self.connect(Durability::Process)?;
        track_log_size(&mut conn, &self.log_pages)?;
        Ok(conn)
    }

    pub(super) fn log_path(&self) -> &Path {
        &self.files.database_log[0]
    }

    pub(super) fn log_pages(&self) -> i32 {
        self.log_pages.load(Ordering::Relaxed)
    }

    pub(crate) fn has_long_log(&self) -> bool {
        self.log_pages() >= CHECKPOINT_PAGES
    }

    /// Checkpoints as much of the log as readers allow. This holds the write lock, because the log only starts over if
    /// nothing has been added to it since.
    pub(crate) fn checkpoint(&self, conn: &Connection) {
        let count_pages = |pragma: &str| {
            conn.query_row(pragma, [], |row| row.get::<_, i32>(1))
                .map_err(Fault::sqlite("checkpoint the write-ahead log"))
        };
        let checkpointed = self.lock_writes().and_then(|_write_guard| {
            // Another process may have got here first.
            if count_pages("PRAGMA wal_checkpoint(NOOP)")? >= CHECKPOINT_PAGES {
                count_pages("PRAGMA wal_checkpoint(PASSIVE)")?;
            }
            Ok(())
        });

        if let Err(error) = checkpointed {
            tracing::debug!(%error, "could not checkpoint the write-ahead log; the next commit will retry");
        }
        self.log_pages.store(0, Ordering::Relaxed);
    }

    /// Checkpoints the whole log and truncates it. Returns `false` if a reader has prevented that.
    pub(crate) fn empty_log(&self) -> Result<bool> {
        let conn = self.connect(Durability::Power)?;
        let _write_guard = self.lock_writes()?;
        let is_blocked: bool = conn
            .busy_timeout(READER_TIMEOUT)
            .and_then(|()| conn.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0)))
            .map_err(Fault::sqlite("empty the write-ahead log"))?;
        Ok(!is_blocked)
    }

    pub(crate) fn connect_reader(&self) -> Result<Reader> {
        self.check_not_replaced()?;
        connection::connect_reader(&self.files.database)
    }

    /// Returns the read connection that all threads share.
    ///
    /// # Errors
    /// [`Fault::NoMode`] if the database doesn't exist.
    pub(crate) fn reader(&self) -> Result<MutexGuard<'_, Reader>, Fault> {
        let opened = self.opened.get().ok_or(Fault::NoMode)?;
        Ok(opened.reader.lock())
    }

    /// Returns the device and inode, which are the same for everyone who has this database open, or zeros if it doesn't
    /// exist yet.
    pub(crate) fn file_id(&self) -> FileId {
        self.opened.get().map(|opened| opened.file).unwrap_or_default()
    }

    /// Fails if the database or its log has been removed or replaced since this process opened it, because other
    /// processes would then be using a different one.
    pub(crate) fn check_not_replaced(&self) -> Result<(), Fault> {
        let Some(opened) = self.opened.get() else { return Ok(()) };
        if is_replaced(&self.files.database, opened.file) {
            return Err(self.removed_fault());
        }

        let log_files = *opened.log_files.lock();
        for (path, file) in self.files.database_log.iter().zip(log_files) {
            if file.is_some_and(|file| is_replaced(path, file)) {
                return Err(Fault::LogRemoved { path: path.clone() });
            }
        }
        Ok(())
    }

    fn removed_fault(&self) -> Fault {
        Fault::Removed {
            path: self.files.directory.clone(),
        }
    }

    /// Waits for the write lock. No other process can write until the guard is dropped.
    pub(crate) fn lock_writes(&self) -> Result<Guard<'_>, Fault> {
        let guard = self.write_lock.lock()?;
        self.check_not_replaced()?;
        Ok(guard)
    }

    /// Takes the write lock, unless another process is holding it or waiting for it.
    pub(crate) fn try_lock_writes(&self) -> Option<Guard<'_>> {
        self.write_lock.try_lock().filter(|_| self.check_not_replaced().is_ok())
    }

    /// Returns what has been keeping writers out for longer than they wait, if anything has.
    pub(crate) fn find_blockage(&self) -> Option<Fault> {
        // A writer that's waiting for another program holds our lock too, but not for this long.
        if let Some(fault) = self.write_lock.find_long_hold(BUSY_TIMEOUT + 2 * PROBE_TIMEOUT) {
            return Some(fault);
        }

        // The probe doesn't queue, so it would lose against a stream of healthy commits.
        let is_quiet = || is_untouched_for(self.log_path(), BUSY_TIMEOUT);
        if !is_quiet() {
            return None;
        }

        // Other errors say nothing about the writers. For example, this user may only be allowed to read.
        let conn = self.connect_reader().ok()?.conn;
        conn.busy_timeout(PROBE_TIMEOUT).ok()?;
        let error = conn.execute_batch("BEGIN IMMEDIATE; ROLLBACK").err()?;
        let is_busy = error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy);
        (is_busy && is_quiet()).then(|| Fault::sqlite("start a transaction")(error))
    }

    /// Applies a change in one transaction. Nothing is written on error.
    pub(crate) fn write<T>(
        &self,
        conn: &mut Connection,
        action: &'static str,
        change: impl FnOnce(&Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        let _write_guard = self.lock_writes()?;
        let write = || {
            let txn = conn
                .transaction_with_behavior(TransactionBehavior::Immediate)
                .map_err(Fault::sqlite(action))?;
            let changed = change(&txn)?;
            txn.commit().map_err(Fault::sqlite(action))?;
            Ok(changed)
        };
        write().map_err(add_disk_hint(&self.files.directory))
    }

    /// Like [`Database::write`], but uses its own connection, and the change survives a power failure.
    pub(crate) fn write_durably<T>(
        &self,
        action: &'static str,
        change: impl FnOnce(&Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        self.write(&mut self.connect(Durability::Power)?, action, change)
    }
}
