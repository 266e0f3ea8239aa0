//! A namespace on disk: its files, its database, and which backend is active.

use std::path::Path;
use std::sync::Arc;

use agentcoord_core::Result;
use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{ModeRow, ModeWord};
use agentcoord_core::record::Event;
use agentcoord_core::snapshot::Snapshot;

use crate::ipc::fair_file_lock::FairFileLock;
use crate::ipc::mode_word::ModeFile;
use crate::layout::{self, Files};
use crate::open;
use crate::sqlite::connection::Durability;
use crate::sqlite::database::Database;
use crate::sqlite::reads::Reader;
use crate::sqlite::{copies, earlier, mode_row, rows, schema, snapshot};
use crate::state_dir::StateDir;

/// An open namespace. Clones share one read connection.
#[derive(Clone, Debug)]
pub struct Namespace {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    name: String,
    files: Files,
    mode: ModeFile,
    mode_lock: FairFileLock,
    database: Arc<Database>,
}

impl Namespace {
    /// Opens a namespace in a state directory, creating its directory if necessary. The database isn't created until a
    /// backend is chosen, so a refused command doesn't leave one behind.
    ///
    /// # Errors
    /// `Invalid` unless the name is 1 to 64 characters from `[A-Za-z0-9._-]` and doesn't start with `.`. `Refused` if a
    /// newer version wrote the namespace, and `Corrupt` if its database file isn't a database.
    pub fn open(state_dir: &StateDir, name: &str) -> Result<Self> {
        Self::open_files(name, Files::new(layout::namespace_dir(state_dir.path(), name)?))
    }

    pub(crate) fn open_files(name: &str, files: Files) -> Result<Self> {
        // A symbolic link in place of one of these directories would redirect all files below it.
        for dir in [&files.directory, &files.sessions, &files.journals] {
            open::ensure_private_directory(dir)?;
        }

        let mode = ModeFile::open(&files.mode)?;
        let mode_lock = FairFileLock::new("the mode lock", vec![files.mode_lock.clone()]);
        let database = Arc::new(Database::open(&files)?);

        let inner = Inner {
            name: name.to_owned(),
            files,
            mode,
            mode_lock,
            database,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns whether this is the same namespace as one that has just been opened. It isn't if its files have been
    /// deleted or replaced since.
    #[must_use]
    pub fn is_same_as(&self, fresh: &Self) -> bool {
        self.directory() == fresh.directory() && self.database().check_not_replaced().is_ok()
    }

    /// Returns the namespace's name, which is also the name of its directory.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// Returns the namespace's directory, which exists even before a backend has been chosen.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.inner.files.directory
    }

    /// Returns the mode word, or `None` if it's unreadable or hasn't been written yet. In that case, use
    /// [`Namespace::mode_row`].
    #[must_use]
    pub fn mode_word(&self) -> Option<ModeWord> {
        self.inner.mode.read()
    }

    /// Returns the URL of the Redis server that the namespace has used, for processes that weren't given one.
    pub fn redis_url(&self) -> Result<Option<String>> {
        Ok(open::read_text(&self.inner.files.redis_url)?)
    }

    /// Stores the URL for [`Namespace::redis_url`]. It must not contain a password.
    pub fn save_redis_url(&self, url: &str) -> Result<()> {
        if self.redis_url()?.as_deref() != Some(url) {
            open::replace(&self.inner.files.redis_url, url)?;
        }
        Ok(())
    }

    /// Reads the text that [`Namespace::save_retention`] last stored.
    pub fn retention(&self) -> Result<Option<String>> {
        Ok(open::read_text(&self.inner.files.retention)?)
    }

    /// Stores how much history to keep, for processes that don't have the same settings.
    pub fn save_retention(&self, retention: &str) -> Result<()> {
        if self.retention()?.as_deref() != Some(retention) {
            open::replace(&self.inner.files.retention, retention)?;
        }
        Ok(())
    }

    /// Returns the file that records when a process last pruned and sealed on the leader's behalf.
    #[must_use]
    pub fn upkeep_file(&self) -> &Path {
        &self.inner.files.upkeep
    }

    /// Returns the mode row, or `None` if no backend has been chosen yet.
    ///
    /// # Errors
    /// `Refused` if a newer version has raised the schema number. That comes with a new epoch, so a running process
    /// gets here before it can write again. Also `Refused` if the database has yet to be
    /// [converted](crate::upgrade), so that nothing uses its records until then.
    pub fn mode_row(&self) -> Result<Option<ModeRow>> {
        self.database().check_not_replaced()?;
        if !self.database().exists()? {
            return Ok(None);
        }

        let reader = self.database().reader()?;
        let row = reader.mode();
        // Checking this first could pair the old number with the new epoch.
        schema::check_version(&reader)?;
        row
    }

    /// Like [`Namespace::mode_row`], but the database may be in an earlier format. Use it to find out where a workspace
    /// is, and never to open it.
    pub fn peek_mode_row(&self) -> Result<Option<ModeRow>> {
        if !self.has_earlier_schema()? {
            return self.mode_row();
        }

        let reader = self.database().reader()?;
        let txn = reader.begin_snapshot()?;
        mode_row::read_any_schema(&txn)
    }

    /// Returns whether the database has to be [converted](crate::upgrade) before it's used.
    pub fn has_earlier_schema(&self) -> Result<bool> {
        self.database().check_not_replaced()?;
        Ok(self.database().exists()? && schema::is_earlier(&*self.database().reader()?)?)
    }

    /// Returns the last event in the database, whether SQLite is the active backend or a replica of Redis.
    pub fn csn(&self) -> Result<Csn> {
        Ok(self.database().reader()?.state()?.csn)
    }

    /// Returns whether the namespace has been written to, on either backend, rather than only looked at.
    pub fn is_used(&self) -> Result<bool> {
        Ok(match self.peek_mode_row()? {
            Some(row) if row.instance.is_some() => true,
            Some(_) if self.has_earlier_schema()? => {
                earlier::read_tables(self.database().reader()?.connection(), &[])?.csn()? > Csn(0)
            }
            Some(_) => self.csn()? > Csn(0),
            // The database has been lost, which must be reported.
            None => self.mode_word().is_some(),
        })
    }

    /// Reads up to `limit` events after `after` from the database, whichever backend is active.
    pub fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.database().reader()?.events(after, limit)
    }

    /// Deletes the database's events up to and including `last`, and returns how many there were. It works in batches,
    /// so that other processes can write in between.
    pub fn trim_events(&self, last: Csn, durability: Durability) -> Result<u64> {
        let database = self.database();
        let mut conn = database.connect(durability)?;

        let mut total = 0;
        loop {
            match database.write(&mut conn, "trim the events", |txn| rows::trim_event_batch(txn, last))? {
                0 => return Ok(total),
                deleted => total += deleted as u64,
            }
        }
    }

    /// Empties the write-ahead log. Until then, both it and the database can contain the text of deleted records.
    ///
    /// Returns `false` if a reader was still using the log.
    pub fn empty_log(&self) -> Result<bool> {
        self.database().empty_log()
    }

    /// Returns the number of stored records.
    pub fn count_records(&self) -> Result<usize> {
        self.database().reader()?.count()
    }

    /// Returns the database's size in bytes, as an estimate of how much a failback to Redis would copy.
    #[must_use]
    pub fn size(&self) -> u64 {
        std::fs::metadata(&self.inner.files.database).map_or(0, |meta| meta.len())
    }

    /// Opens a connection for copying the database page by page while it's in use. Later pages can be newer than
    /// earlier ones, and the events since the first page show what has changed.
    pub fn open_reader(&self) -> Result<Reader> {
        self.database().connect_reader()
    }

    /// Returns everything in the database except the event log.
    pub fn read_snapshot(&self) -> Result<Snapshot> {
        snapshot::read(&self.open_reader()?)
    }

    /// Replaces everything in the database. The caller must hold the mode lock, and no backend may be active. Nothing
    /// is written on error.
    pub fn write_snapshot(&self, snapshot: Snapshot) -> Result<()> {
        self.database().create()?;
        self.database()
            .write_durably("load the snapshot", |txn| snapshot::write(txn, snapshot))
    }

    /// Empties the database, because the newer state that it was following has been lost. A copy of the old contents is
    /// kept. The caller must hold the mode lock, and no backend may be active.
    pub fn reset(&self) -> Result<()> {
        if self.database().exists()? && self.csn()? > Csn(0) {
            let copy = &self.files().lost_database;
            let conn = self.database().connect(Durability::Power)?;
            copies::write(&conn, copy, "copy the database before emptying it")?;
            tracing::warn!(
                copy = %copy.display(),
                "Redis has lost the workspace, so it's starting out empty; a copy of the SQLite data has been kept"
            );
        }

        self.write_snapshot(Snapshot::default())
    }

    /// Checks that the database is free for writers, without writing anything.
    ///
    /// # Errors
    /// `Unavailable` if another process doesn't let go of it.
    #[doc(hidden)]
    pub fn probe_write_lock(&self) -> Result<()> {
        if !self.database().exists()? {
            return Ok(());
        }

        self.database()
            .find_blockage()
            .map_or(Ok(()), |fault| Err(fault.into()))
    }

    pub(crate) fn files(&self) -> &Files {
        &self.inner.files
    }

    pub(crate) fn mode_file(&self) -> &ModeFile {
        &self.inner.mode
    }

    pub(crate) fn mode_lock(&self) -> &FairFileLock {
        &self.inner.mode_lock
    }

    pub(crate) fn database(&self) -> &Arc<Database> {
        &self.inner.database
    }
}
