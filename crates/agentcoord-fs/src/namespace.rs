//! A namespace on disk: its files, its database, and which engine is active.

use std::path::Path;
use std::sync::Arc;

use agentcoord_core::Result;
use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{ModeRow, ModeWord};
use agentcoord_core::snapshot::Snapshot;

use crate::ipc::fair_file_lock::FairFileLock;
use crate::ipc::mode_word::ModeFile;
use crate::layout::{self, Files};
use crate::open;
use crate::sqlite::connection::Durability;
use crate::sqlite::database::Database;
use crate::sqlite::reads::Reader;
use crate::sqlite::{copies, snapshot};
use crate::state_dir::StateDir;

/// An open namespace. Clones share one connection for reads.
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
    /// Opens a namespace of a state directory, and creates its directory when it does not exist. The database is
    /// created when an engine is chosen: a command that is refused leaves none behind.
    ///
    /// # Errors
    /// `Invalid` for a name that is not 1..=64 of `[A-Za-z0-9._-]` or begins with `.`; `Refused` when a newer version
    /// wrote the namespace; `Corrupt` when its database file is no database.
    pub fn open(state_dir: &StateDir, name: &str) -> Result<Self> {
        let files = Files::of(layout::namespace(state_dir.path(), name)?);
        // A symbolic link in place of one of these directories would redirect all files below it.
        [&files.directory, &files.sessions, &files.journals]
            .into_iter()
            .try_for_each(|dir| open::directory(dir))?;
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

    /// Returns the name, which is also that of its directory.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// Returns the directory, which exists also before an engine was chosen.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.inner.files.directory
    }

    /// Returns the mode word; none when it was not written yet or cannot be read. Read the [`Namespace::row`] then.
    #[must_use]
    pub fn word(&self) -> Option<ModeWord> {
        self.inner.mode.read()
    }

    /// Returns the URL of the Redis that has served the namespace, for processes that were given none.
    pub fn redis_url(&self) -> Result<Option<String>> {
        Ok(open::text(&self.inner.files.redis_url)?)
    }

    /// Keeps a URL for [`Namespace::redis_url`]. It must not contain a password.
    pub fn keep_redis_url(&self, url: &str) -> Result<()> {
        if self.redis_url()?.as_deref() != Some(url) {
            open::replace(&self.inner.files.redis_url, url)?;
        }
        Ok(())
    }

    /// Reads the text that [`Namespace::keep_retention`] last stored.
    pub fn retention(&self) -> Result<Option<String>> {
        Ok(open::text(&self.inner.files.retention)?)
    }

    /// Stores how much history to keep, for processes that don't have the same settings.
    pub fn keep_retention(&self, retention: &str) -> Result<()> {
        if self.retention()?.as_deref() != Some(retention) {
            open::replace(&self.inner.files.retention, retention)?;
        }
        Ok(())
    }

    /// The file in which processes note when they last pruned and sealed in place of a leader.
    #[must_use]
    pub fn upkeep_file(&self) -> &Path {
        &self.inner.files.upkeep
    }

    /// Returns the mode row; none before an engine was chosen.
    pub fn row(&self) -> Result<Option<ModeRow>> {
        self.database().still_there()?;
        if self.database().exists()? {
            self.database().reader()?.mode()
        } else {
            Ok(None)
        }
    }

    /// Returns the last event of the files: of the state when the files serve, of the replica when Redis serves.
    pub fn csn(&self) -> Result<Csn> {
        Ok(self.database().reader()?.state()?.csn)
    }

    /// Returns the number of stored records.
    pub fn records(&self) -> Result<usize> {
        self.database().reader()?.count()
    }

    /// Returns the size of the database in bytes, as an estimate of what a return to Redis would copy.
    #[must_use]
    pub fn size(&self) -> u64 {
        std::fs::metadata(&self.inner.files.database).map_or(0, |meta| meta.len())
    }

    /// Opens a connection to copy the files elsewhere in pages, while they serve. Later pages can be newer than earlier
    /// ones; the events since the first page tell what has changed.
    pub fn open_reader(&self) -> Result<Reader> {
        self.database().connect_reader()
    }

    /// Returns everything that is stored, without the event log.
    pub fn read_snapshot(&self) -> Result<Snapshot> {
        snapshot::read(&self.open_reader()?)
    }

    /// Replaces everything that is stored. The caller holds the mode lock, and no engine serves. An error writes
    /// nothing.
    pub fn write_snapshot(&self, snapshot: Snapshot) -> Result<()> {
        self.database().create()?;
        self.database()
            .write_durably("load the snapshot", |txn| snapshot::write(txn, snapshot))
    }

    /// Empties the files, because the state that they lag behind is lost. Keeps a copy of what they have. The caller
    /// holds the mode lock, and no engine serves.
    pub fn begin_anew(&self) -> Result<()> {
        if self.database().exists()? && self.csn()? > Csn(0) {
            let copy = &self.files().lost_database;
            let conn = self.database().connect(Durability::Power)?;
            copies::write(&conn, copy, "copy the database before it is emptied")?;
            tracing::warn!(copy = %copy.display(), "Redis has lost the workspace, which begins anew; what the files had is kept");
        }
        self.write_snapshot(Snapshot::default())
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
