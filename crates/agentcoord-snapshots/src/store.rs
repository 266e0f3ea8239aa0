//! The directory that holds the snapshots. Only its owner can read it, since uncommitted files may contain secrets.
//!
//! | Folder | One file for each |
//! |---|---|
//! | `objects/` | content, exactly as it was on disk, under its hash |
//! | `checkouts/` | [`Inventory`] |
//! | `calls/` | [`OpenCall`] |
//! | `ignored/` | edited file, with whether git ignores it |
//! | `losses/` | [`Change`] that's a loss or a restore |
//! | `versions/` | ordinary [`Change`] |
//!
//! The file `periods` says when the latest calls ran.
//!
//! Writers hold one lock, and replace files atomically. They write objects first, then changes, and the inventory last,
//! so after a kill the next scan just finds the same changes again.

use std::cell::Cell;
use std::cmp::Reverse;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};
use agentcoord_util::digest::short_digest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::call::{Call, OpenCall};
use crate::change::{Change, ChangeKind};
use crate::error::{Result, SnapshotError};
use crate::inventory::Inventory;
use crate::place::Place;
use crate::version::{Version, hash_content};

pub(crate) const OBJECTS: &str = "objects";
pub(crate) const CHECKOUTS: &str = "checkouts";
pub(crate) const CALLS: &str = "calls";
pub(crate) const IGNORED: &str = "ignored";
pub(crate) const LOSSES: &str = "losses";
pub(crate) const STASH: &str = "stash";
/// An empty file that's there from when the hooks are removed until one runs again.
pub(crate) const STOPPED: &str = "stopped";
pub(crate) const VERSIONS: &str = "versions";

const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Copies that are this large leave some of the disk free, so that they never take the space that the work needs.
const LARGE_BYTES: u64 = 64 << 10;
const RESERVED_BYTES: u64 = 64 << 20;

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) dir: PathBuf,
}

impl Store {
    pub(crate) fn lock(&self, patience: Duration) -> Result<LockedStore<'_>> {
        let path = self.dir.join("lock");
        let open =
            || LockFile::open(|| files::open_no_follow(File::options().read(true).append(true).create(true), &path));
        let file = in_new_directory(&path, open).map_err(SnapshotError::io("open", &path))?;

        let deadline = Instant::now() + patience;
        loop {
            match locks::try_lock(&file) {
                Ok(()) => break,
                Err(TryLockError::Error(error)) => return Err(SnapshotError::io("lock", &path)(error)),
                Err(TryLockError::WouldBlock) if Instant::now() > deadline => return Err(SnapshotError::Busy),
                Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_POLL_INTERVAL),
            }
        }

        Ok(LockedStore {
            store: self,
            added_bytes: Cell::new(0),
            _lock: file,
        })
    }

    pub(crate) fn object_path(&self, version: &Version) -> PathBuf {
        self.dir.join(OBJECTS).join(&version.hash)
    }

    pub(crate) fn read_object(&self, version: &Version) -> Result<Vec<u8>> {
        let path = self.object_path(version);
        let content = fs::read(&path).map_err(SnapshotError::io("read", &path))?;

        if hash_content(&content) != version.hash {
            return Err(SnapshotError::Damaged(path));
        }
        Ok(content)
    }

    pub(crate) fn inventory_path(&self, place: &Place) -> PathBuf {
        self.dir.join(CHECKOUTS).join(&place.key)
    }

    pub(crate) fn read_inventory(&self, place: &Place) -> Result<Inventory> {
        let mut inventory: Inventory = read_json(&self.inventory_path(place))?.unwrap_or_default();
        inventory.place = place.clone();
        Ok(inventory)
    }

    pub(crate) fn call_path(&self, call: &Call) -> PathBuf {
        let name = short_digest([&call.agent.conversation, &call.id]);
        self.dir.join(CALLS).join(name)
    }

    pub(crate) fn change_path(&self, change: &Change) -> PathBuf {
        let folder = match change.kind {
            ChangeKind::Loss | ChangeKind::PossibleLoss | ChangeKind::Restore => LOSSES,
            ChangeKind::Ordinary => VERSIONS,
        };
        self.dir.join(folder).join(&change.id)
    }

    /// Reads every change, newest first.
    pub(crate) fn read_changes(&self) -> Result<Vec<Change>> {
        let mut changes: Vec<Change> = self.read_all(LOSSES)?;
        changes.extend(self.read_all::<Change>(VERSIONS)?);
        changes.sort_by_key(|change| Reverse(change.at));
        Ok(changes)
    }

    pub(crate) fn list(&self, folder: &str) -> Result<Vec<PathBuf>> {
        let dir = self.dir.join(folder);
        let list = || {
            fs::read_dir(&dir)?
                .map(|entry| Ok(entry?.path()))
                .collect::<io::Result<_>>()
        };

        match list() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map_err(SnapshotError::io("read", &dir)),
        }
    }

    pub(crate) fn read_all<T: DeserializeOwned>(&self, folder: &str) -> Result<Vec<T>> {
        let mut values = Vec::new();
        for path in self.list(folder)? {
            values.extend(read_json::<T>(&path)?);
        }
        Ok(values)
    }
}

/// The store, while no other process can write to it.
#[derive(Debug)]
pub(crate) struct LockedStore<'a> {
    store: &'a Store,
    pub(crate) added_bytes: Cell<u64>,
    _lock: LockFile,
}

impl std::ops::Deref for LockedStore<'_> {
    type Target = Store;

    fn deref(&self) -> &Store {
        self.store
    }
}

impl LockedStore<'_> {
    pub(crate) fn write_object(&self, version: &Version, content: &[u8]) -> Result<()> {
        // Hooks don't wait for the disk, so a power cut can leave an object empty.
        let path = self.object_path(version);
        if path.metadata().is_ok_and(|found| found.len() == version.size) {
            return Ok(());
        }

        let is_disk_short = || files::free_space(&self.dir).is_ok_and(|free| free < version.size + RESERVED_BYTES);
        if version.size > LARGE_BYTES && is_disk_short() {
            return Err(SnapshotError::io("write to", &self.dir)(ErrorKind::StorageFull.into()));
        }

        self.added_bytes.set(self.added_bytes.get() + version.size);
        self.write(&path, content)
    }

    /// Like [`Self::write_object`], for content that's about to have no other copy.
    pub(crate) fn secure_object(&self, version: &Version, content: &[u8]) -> Result<()> {
        let path = self.object_path(version);
        if self.read_object(version).is_err() {
            self.write(&path, content)?;
        }
        flush(&path)
    }

    pub(crate) fn write_inventory(&self, inventory: &Inventory) -> Result<()> {
        self.write_json(&self.inventory_path(&inventory.place), inventory)
    }

    pub(crate) fn write_call(&self, open: &OpenCall) -> Result<()> {
        self.write_json(&self.call_path(&open.call), open)
    }

    pub(crate) fn write_change(&self, change: &Change) -> Result<()> {
        self.write_json(&self.change_path(change), change)
    }

    /// Like [`Self::write_change`], but also waits until it would survive a power cut.
    pub(crate) fn secure_change(&self, change: &Change) -> Result<()> {
        self.write_change(change)?;
        flush(&self.change_path(change))?;

        for dir in [OBJECTS, LOSSES].map(|folder| self.dir.join(folder)) {
            files::sync_directory(&dir).map_err(SnapshotError::io("flush", &dir))?;
        }
        Ok(())
    }

    pub(crate) fn write_json(&self, path: &Path, value: &impl Serialize) -> Result<()> {
        let json = serde_json::to_vec(value).map_err(|error| SnapshotError::io("write", path)(error.into()))?;
        self.write(path, &json)
    }

    pub(crate) fn write(&self, path: &Path, content: &[u8]) -> Result<()> {
        // There's one writer at a time, so one draft is enough, and kills can't pile up any more.
        let draft = self.dir.join("draft");
        let write = || {
            files::open_no_follow(File::options().write(true).create(true).truncate(true), &draft)?
                .write_all(content)?;
            in_new_directory(path, || files::replace(&draft, path))
        };

        write().map_err(|error| {
            // If this fails too, the next write reuses the file.
            drop(files::remove(&draft));
            SnapshotError::io("write to", &self.dir)(error)
        })
    }
}

/// Returns `None` if the file is missing or damaged. Snapshots must still work after a power cut has emptied one.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    match fs::read(path) {
        Ok(json) => Ok(serde_json::from_slice(&json)
            .inspect_err(|error| tracing::debug!(%error, path = %path.display(), "ignoring a damaged file"))
            .ok()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(SnapshotError::io("read", path)(error)),
    }
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match files::remove(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(SnapshotError::io("remove", path)(error)),
        _ => Ok(()),
    }
}

pub(crate) fn is_older_than(path: &Path, age: Duration) -> bool {
    let modified = path.metadata().and_then(|metadata| metadata.modified());
    modified.is_ok_and(|at| at.elapsed().unwrap_or_default() > age)
}

fn flush(path: &Path) -> Result<()> {
    let file = File::options().append(true).open(path);
    file.and_then(|file| file.sync_all())
        .map_err(SnapshotError::io("flush", path))
}

/// Runs `create`, and again after making the directory for `path` if that was missing.
fn in_new_directory<T>(path: &Path, create: impl Fn() -> io::Result<T>) -> io::Result<T> {
    match create() {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            files::create_private_directories(path.parent().unwrap_or(path))?;
            create()
        }
        result => result,
    }
}
