//! Keeps the latest output of a task's agents on disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;

/// At this size a log is renamed and a new one begins, so a task never has more than twice as much.
const MAX_BYTES: u64 = 8 << 20;

#[derive(Debug)]
pub(crate) struct Log {
    path: PathBuf,
    file: File,
}

impl Log {
    pub(crate) fn open(path: PathBuf) -> io::Result<Self> {
        let file = File::options().append(true).create(true).open(&path)?;
        Ok(Self { path, file })
    }

    /// A full disk is no reason to stop an agent, so failures are only logged.
    pub(crate) fn write(&mut self, bytes: &[u8]) {
        if let Err(error) = self.try_write(bytes) {
            tracing::debug!(%error, "could not write an agent's log");
        }
    }

    fn try_write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.file.metadata()?.len() >= MAX_BYTES {
            fs::rename(&self.path, self.path.with_extension("earlier.log"))?;
            *self = Self::open(self.path.clone())?;
        }
        self.file.write_all(bytes)
    }
}
