//! The database of one namespace: its connections, and the turns of its writers.

use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

use agentcoord_core::Result;
use agentcoord_system::files::id;
use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, Transaction, TransactionBehavior};

use super::connection::{self, Durability, OPEN};
use super::reads::Reader;
use super::{copies, schema};
use crate::error::{Fault, on_disk_of};
use crate::file_owner::hand_over;
use crate::ipc::fair_file_lock::{FairFileLock, Guard};
use crate::layout::Files;
use crate::open::is_replaced;

/// The write-ahead log is written back into the database when it has this many pages.
const LONG_LOG: i32 = 1000;

/// The database, which does not exist before an engine was chosen.
#[derive(Debug)]
pub(crate) struct Database {
    files: Files,
    turnstile: FairFileLock,
    opened: OnceLock<Opened>,
    /// Pages in the write-ahead log after the last commit.
    log: Arc<AtomicI32>,
}

#[derive(Debug)]
struct Opened {
    /// Device and inode.
    file: (u64, u64),
    reader: Mutex<Reader>,
}

impl Database {
    /// Opens the database if it exists. Creates nothing.
    pub(crate) fn open(files: &Files) -> Result<Self> {
        // SQLite's busy handler sleeps and tries again, which starves writers for seconds when another process commits
        // with fsync. One lock in front of it is not enough: the process that releases it takes it again before the
        // woken waiter runs. With two locks, only one waiter at a time competes for the second, and a process that
        // comes back queues at the first.
        let turnstile = FairFileLock::new("the store", vec![files.queue_lock.clone(), files.writer_lock.clone()]);
        let database = Self {
            files: files.clone(),
            turnstile,
            opened: OnceLock::new(),
            log: Arc::default(),
        };
        database.exists()?;
        Ok(database)
    }

    /// Returns whether the database exists. Another process may have created it since the last look.
    pub(crate) fn exists(&self) -> Result<bool> {
        if self.opened.get().is_some() {
            return Ok(true);
        }
        // Before the file is opened: if it is replaced in between, `still_there` notices that.
        let Ok(file) = id(&self.files.database) else {
            return Ok(false);
        };
        let Some(mut reader) = schema::open(&self.files.database)? else {
            return Ok(false);
        };
        connection::count_log(&mut reader.conn, &self.log)?;
        self.opened.get_or_init(|| Opened {
            file,
            reader: Mutex::new(reader),
        });
        Ok(true)
    }

    /// Creates the database if it does not exist. The caller holds the mode lock.
    pub(crate) fn create(&self) -> Result<()> {
        if self.exists()? {
            return Ok(());
        }
        schema::create(&self.files.database)?;
        hand_over(&self.files.database).map_err(Fault::io("write", &self.files.database))?;
        if self.exists()? {
            Ok(())
        } else {
            Err(self.removed().into())
        }
    }

    /// Deletes the write-ahead log that a lost database has left. SQLite would apply it to the next file of that name,
    /// such as a restored backup. The caller holds the mode lock and has found no database.
    pub(crate) fn delete_log(&self) -> Result<(), Fault> {
        self.files
            .database_log
            .iter()
            .try_for_each(|path| copies::delete(path).map(drop))
    }

    /// Opens a connection that may write.
    pub(crate) fn connect(&self, durability: Durability) -> Result<Connection> {
        self.still_there()?;
        self.find_space().map_err(on_disk_of(&self.files.directory))?;
        connection::connect(&self.files.database, durability)
    }

    /// Opens the reader again if the disk was full when it was opened. SQLite keeps one index of the log for all
    /// connections of a process, which could not write either.
    fn find_space(&self) -> Result<()> {
        let Some(opened) = self.opened.get() else { return Ok(()) };
        let mut reader = opened.reader.lock();
        if reader.can_write()? {
            return Ok(());
        }
        // The index is released with the last connection.
        *reader = Reader {
            conn: Connection::open_in_memory().map_err(Fault::sqlite(OPEN))?,
        };
        *reader = schema::open(&self.files.database)?.ok_or_else(|| self.removed())?;
        connection::count_log(&mut reader.conn, &self.log)?;
        if reader.can_write()? {
            Ok(())
        } else {
            Err(connection::disk_is_full().into())
        }
    }

    /// As [`Database::connect`], for commits that may wait. The log grows until [`Database::write_back`].
    pub(crate) fn connect_committer(&self, durability: Durability) -> Result<Connection> {
        let mut conn = self.connect(durability)?;
        connection::count_log(&mut conn, &self.log)?;
        Ok(conn)
    }

    pub(crate) fn has_long_log(&self) -> bool {
        self.log.load(Ordering::Relaxed) >= LONG_LOG
    }

    /// Writes the log back into the database, as far as no reader needs it. Other processes can write meanwhile.
    pub(crate) fn write_back(&self, conn: &Connection) {
        if let Err(error) = conn.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |_| Ok(())) {
            tracing::debug!(%error, "the log could not be written back; the next commit tries again");
        }
        self.log.store(0, Ordering::Relaxed);
    }

    pub(crate) fn connect_reader(&self) -> Result<Reader> {
        self.still_there()?;
        connection::connect_reader(&self.files.database)
    }

    /// Returns the connection for reads that all threads share.
    ///
    /// # Errors
    /// [`Fault::NoMode`] when the database does not exist.
    pub(crate) fn reader(&self) -> Result<MutexGuard<'_, Reader>, Fault> {
        let opened = self.opened.get().ok_or(Fault::NoMode)?;
        Ok(opened.reader.lock())
    }

    /// Returns device and inode, which are the same for all that have opened this database; zeros before it exists.
    pub(crate) fn file(&self) -> (u64, u64) {
        self.opened.get().map(|opened| opened.file).unwrap_or_default()
    }

    /// Fails when the database was removed or replaced while this process uses it: other processes would work on
    /// another database.
    ///
    /// Compares the path's inode instead of opening the file, because closing it would release SQLite's locks on it.
    pub(crate) fn still_there(&self) -> Result<(), Fault> {
        match self.opened.get() {
            Some(opened) if is_replaced(&self.files.database, opened.file) => Err(self.removed()),
            _ => Ok(()),
        }
    }

    fn removed(&self) -> Fault {
        Fault::Removed {
            path: self.files.directory.clone(),
        }
    }

    /// Waits for the turn to write. No other process writes while the guard lives.
    pub(crate) fn turn(&self) -> Result<Guard<'_>, Fault> {
        let guard = self.turnstile.lock()?;
        self.still_there()?;
        Ok(guard)
    }

    /// Returns the turn to write if no other process has it or waits for it.
    pub(crate) fn try_turn(&self) -> Option<Guard<'_>> {
        self.turnstile.try_lock().filter(|_| self.still_there().is_ok())
    }

    /// Makes a change in one transaction. An error writes nothing.
    pub(crate) fn write<T>(
        &self,
        conn: &mut Connection,
        doing: &'static str,
        change: impl FnOnce(&Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        let _turn = self.turn()?;
        let write = || {
            let txn = conn
                .transaction_with_behavior(TransactionBehavior::Immediate)
                .map_err(Fault::sqlite(doing))?;
            let changed = change(&txn)?;
            txn.commit().map_err(Fault::sqlite(doing))?;
            Ok(changed)
        };
        write().map_err(on_disk_of(&self.files.directory))
    }

    /// As [`Database::write`], on a connection of its own. The change survives a power cut.
    pub(crate) fn write_durably<T>(
        &self,
        doing: &'static str,
        change: impl FnOnce(&Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        self.write(&mut self.connect(Durability::Power)?, doing, change)
    }
}
