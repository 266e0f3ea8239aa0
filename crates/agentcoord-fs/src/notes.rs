//! Small state files that the processes on one host read and update under a lock. They hold IDs, and whatever a coding
//! agent's hooks need to remember between calls.

use std::io::{Read, Seek};
use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::ids::Id;
use agentcoord_system::files::FileExt;
use agentcoord_system::locks::LockFile;

use crate::error::Fault;
use crate::ipc::file_lock;
use crate::open;

/// The maximum size of a state file, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// Most state files are smaller than this.
const INITIAL_CAPACITY: usize = 4 << 10;

/// An open state file. Other processes that open it wait until this is dropped.
#[derive(Debug)]
pub struct Note {
    file: LockFile,
    path: PathBuf,
}

impl Note {
    /// Opens a state file, waiting until no other process has it open. Creates the file and its directory if necessary.
    ///
    /// # Errors
    /// `Unavailable` on I/O errors. `Refused` if the file is a symlink, or another user can write to the directory.
    pub fn open(path: &Path) -> Result<Self> {
        if let Some(dir) = path.parent() {
            open::ensure_private_directory(dir)?;
        }

        Ok(Self {
            file: file_lock::lock(path)?,
            path: path.to_owned(),
        })
    }

    /// Returns the contents, or an empty string if the file is new or isn't valid UTF-8.
    ///
    /// # Errors
    /// `Unavailable` on I/O errors.
    pub fn read(&mut self) -> Result<String> {
        // With an empty vector, the first reads would only fetch 32 bytes each.
        let mut bytes = Vec::with_capacity(INITIAL_CAPACITY);
        let mut file = &*self.file;
        file.rewind()
            .and_then(|()| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes))
            .map_err(Fault::io("read", &self.path))?;

        Ok(String::from_utf8(bytes).unwrap_or_default())
    }

    /// Replaces the contents. If the process is killed partway through, they may be left invalid.
    ///
    /// # Errors
    /// `Unavailable` on I/O errors.
    pub fn write(&mut self, text: &str) -> Result<()> {
        // Truncate last, because ext4 waits for the disk when an emptied file is rewritten. A process that's killed in
        // between leaves invalid contents, which readers treat as empty.
        let write = || {
            self.file.write_all_at(text.as_bytes(), 0)?;

            // Truncating is slow even if it removes nothing.
            let length = text.len() as u64;
            if self.file.metadata()?.len() > length {
                self.file.set_len(length)?;
            }
            Ok(())
        };
        Ok(write().map_err(Fault::io("write", &self.path))?)
    }

    /// Deletes the file.
    pub fn remove(self) {
        // Another process may have removed it.
        drop(std::fs::remove_file(&self.path));
    }
}

/// Lists the state files in a directory. The list is empty if the directory doesn't exist.
#[must_use]
pub fn all(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(dir) else {
        return Vec::new();
    };
    entries.filter_map(|entry| Some(entry.ok()?.path())).collect()
}

/// Returns the random ID that's stored in a file, generating it on the first call.
///
/// # Errors
/// The same as [`Note::open`].
pub fn id(path: &Path) -> Result<Id> {
    if let Some(id) = open::read_text(path)?.and_then(|text| text.trim().parse().ok()) {
        return Ok(id);
    }

    // Take the lock, so that two concurrent first calls don't generate different IDs.
    let mut note = Note::open(path)?;
    if let Ok(id) = note.read()?.trim().parse() {
        return Ok(id);
    }

    let id = Id::random();
    note.write(&format!("{id}\n"))?;
    Ok(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_updates_are_not_lost() -> Result<()> {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("notes/count");

        std::thread::scope(|scope| {
            let add = || {
                let mut note = Note::open(&path).expect("a note");
                let count: u32 = note.read().expect("readable").parse().unwrap_or(0);
                note.write(&(count + 1).to_string()).expect("writable");
            };
            for _ in 0..8 {
                scope.spawn(add);
            }
        });

        assert_eq!(all(&dir.path().join("notes")), vec![path.clone()]);
        let mut note = Note::open(&path)?;
        assert_eq!(note.read()?, "8");

        note.remove();
        assert!(all(&dir.path().join("notes")).is_empty());
        Ok(())
    }

    #[test]
    fn id_is_written_once() -> Result<()> {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("new/id");

        let first = id(&path)?;
        assert_eq!(id(&path)?, first);
        assert_ne!(id(&dir.path().join("new/other"))?, first);
        Ok(())
    }
}
