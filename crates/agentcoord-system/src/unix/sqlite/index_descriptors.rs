//! The descriptors that this process has for a write-ahead log's index.
//!
//! Closing one would cancel the POSIX locks of any other SQLite connection that the program has to the database. So they
//! stay open, and are reused, until the last of our connections closes.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::fork::PerProcess;
use crate::locks::LockFile;
use crate::system::fork::above_standard_streams;
use crate::{files, machine};

pub(super) struct IndexDescriptors {
    path: PathBuf,
    /// A mapping keeps its open file alive, even in a forked child, so this one never holds a lock.
    pub(super) mappable: File,
    pub(super) is_writable: bool,
    unused: Mutex<Vec<Arc<LockFile>>>,
}

impl IndexDescriptors {
    /// Opens an index for writing, unless it's open already. It gets the database's owner and permissions.
    pub(super) fn writable(path: &Path, database: &Metadata) -> io::Result<Arc<Self>> {
        static ALL: PerProcess<Mutex<Vec<Weak<IndexDescriptors>>>> = PerProcess::new();
        let mut all = lock(ALL.get_or_init(Mutex::default));
        all.retain(|known| known.strong_count() > 0);

        let mut known = all.iter().filter_map(Weak::upgrade);
        if let Some(known) = known.find(|known| known.path == path && files::is_at(&known.mappable, path)) {
            return Ok(known);
        }

        let file = files::open_no_follow(OpenOptions::new().read(true).write(true).create(true), path)?;
        // These fail on file systems without permissions, where the file is as accessible as the database anyway.
        let index = file.metadata()?;
        if index.len() == 0 {
            drop(file.set_permissions(database.permissions()));
        }
        if machine::user() == 0 && (index.uid(), index.gid()) != (database.uid(), database.gid()) {
            drop(fchown(&file, Some(database.uid()), Some(database.gid())));
        }

        let opened = Self::new(path, file, true);
        all.push(Arc::downgrade(&opened));
        Ok(opened)
    }

    pub(super) fn read_only(path: &Path) -> io::Result<Arc<Self>> {
        let file = files::open_no_follow(OpenOptions::new().read(true), path)?;
        Ok(Self::new(path, file, false))
    }

    fn new(path: &Path, mappable: File, is_writable: bool) -> Arc<Self> {
        Arc::new(Self {
            path: path.to_owned(),
            mappable: above_standard_streams(mappable),
            is_writable,
            unused: Mutex::default(),
        })
    }

    /// Returns a descriptor for one connection's locks.
    pub(super) fn take_lock_file(&self) -> io::Result<Arc<LockFile>> {
        if let Some(file) = lock(&self.unused).pop() {
            return Ok(file);
        }

        let file = LockFile::open(|| {
            files::open_no_follow(OpenOptions::new().read(true).write(self.is_writable), &self.path)
        })?;
        if files::is_at(&self.mappable, &self.path) {
            Ok(Arc::new(file))
        } else {
            Err(io::Error::other("the index has been replaced"))
        }
    }

    /// Keeps a descriptor for the next connection. It must hold no locks.
    pub(super) fn return_lock_file(&self, file: Arc<LockFile>) {
        lock(&self.unused).push(file);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
