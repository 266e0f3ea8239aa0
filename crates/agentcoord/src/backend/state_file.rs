//! The files in which commands and hooks remember things between runs. `docs/internals/state-files.md` lists them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use agentcoord_fs::notes::{Note as LockedFile, all as list};
use agentcoord_system::files;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A JSON file that's updated in place, under a lock. If it can't be read it counts as empty, and a failed write is
/// only logged, so correctness mustn't depend on it.
#[derive(Clone, Debug)]
pub struct CacheFile<T>(PathBuf, PhantomData<fn() -> T>);

impl<T: Default + DeserializeOwned> CacheFile<T> {
    /// Names a file without opening it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into(), PhantomData)
    }

    /// The file's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the file, creating it and its directory if they're missing. `T` can be a subset of the stored fields.
    pub fn read(&self) -> T {
        let text = LockedFile::open(&self.0).and_then(|mut file| file.read());
        serde_json::from_str(&text.unwrap_or_default()).unwrap_or_default()
    }

    /// Reads the file if it exists.
    pub fn read_existing(&self) -> Option<T> {
        self.0.exists().then(|| self.read())
    }
}

impl<T: Default + Serialize + DeserializeOwned> CacheFile<T> {
    /// Applies `change`, and writes the result if it differs. Other processes wait, so `change` has to be quick.
    pub fn update<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let log_failure = |error: &agentcoord_core::Error| {
            tracing::debug!(path = %self.0.display(), %error, "could not update a cache file");
        };
        let Ok(mut file) = LockedFile::open(&self.0).inspect_err(log_failure) else {
            return change(&mut T::default());
        };

        let old_text = file.read().unwrap_or_default();
        let mut value = serde_json::from_str(&old_text).unwrap_or_default();
        let result = change(&mut value);

        if let Ok(new_text) = serde_json::to_string(&value)
            && new_text != old_text
            && let Err(error) = file.write(&new_text)
        {
            log_failure(&error);
        }
        result
    }

    /// Like [`update`](Self::update), but keeps other processes waiting until the returned file is dropped. Returns
    /// `None` if the change can't be stored.
    pub fn update_and_hold<R>(&self, change: impl FnOnce(&mut T) -> R) -> Option<(R, LockedFile)> {
        let mut file = LockedFile::open(&self.0).ok()?;
        let mut value = serde_json::from_str(&file.read().ok()?).unwrap_or_default();

        let result = change(&mut value);
        file.write(&serde_json::to_string(&value).ok()?).ok()?;
        Some((result, file))
    }
}

/// A JSON file that's replaced atomically, so a kill never leaves half of it. Every failure is reported.
#[derive(Debug)]
pub struct DurableFile<T>(PathBuf, PhantomData<fn() -> T>);

impl<T: DeserializeOwned> DurableFile<T> {
    /// Names a file without opening it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into(), PhantomData)
    }

    /// The file's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the file. Only a missing file is `None`; one that can't be read or parsed is an error.
    pub fn read(&self) -> Result<Option<T>, StateFileError> {
        self.read_json()?.map_or(Ok(None), |json| self.parse(&json))
    }

    fn read_json(&self) -> Result<Option<Vec<u8>>, StateFileError> {
        match fs::read(&self.0) {
            Ok(json) => Ok(Some(json)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StateFileError::Io("read", self.0.clone(), error)),
        }
    }

    fn parse(&self, json: &[u8]) -> Result<Option<T>, StateFileError> {
        serde_json::from_slice(json).map_err(|error| StateFileError::Damaged(self.0.clone(), error))
    }
}

impl<T: Serialize> DurableFile<T> {
    /// Replaces the file. The caller makes sure that there's only one writer.
    pub fn write(&self, value: &T) -> Result<(), StateFileError> {
        self.replace(value).map(drop)
    }

    /// Returns what it has written.
    fn replace(&self, value: &T) -> Result<Vec<u8>, StateFileError> {
        let replace = || {
            let json = serde_json::to_vec(value)?;
            let draft = self.0.with_extension("new");
            let mut file = File::create(&draft)?;
            file.write_all(&json)?;
            // Otherwise a power cut could leave an empty file under the real name.
            file.sync_data()?;
            drop(file);
            files::replace(&draft, &self.0).map(|()| json)
        };
        replace().map_err(|error| StateFileError::Io("write", self.0.clone(), error))
    }
}

/// A [`DurableFile`] that's read far more often than it changes. Each read still sees the latest bytes, but only parses
/// them if they're new.
#[derive(Debug)]
pub struct MemoizedFile<T> {
    file: DurableFile<T>,
    last: Mutex<Option<(Vec<u8>, Arc<T>)>>,
}

impl<T: Default + Serialize + DeserializeOwned> MemoizedFile<T> {
    /// Names a file without opening it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            file: DurableFile::new(path),
            last: Mutex::new(None),
        }
    }

    /// Reads the file. If it's missing, it counts as empty.
    pub fn read(&self) -> Result<Arc<T>, StateFileError> {
        // Threads that are woken by the same change wait for one of them to parse it.
        let mut last = self.last.lock();
        let Some(json) = self.file.read_json()? else {
            return Ok(Arc::default());
        };
        if let Some((_, value)) = last.as_ref().filter(|(known, _)| *known == json) {
            return Ok(Arc::clone(value));
        }

        let value = Arc::new(self.file.parse(&json)?.unwrap_or_default());
        *last = Some((json, Arc::clone(&value)));
        Ok(value)
    }

    /// Like [`DurableFile::write`].
    pub fn write(&self, value: T) -> Result<(), StateFileError> {
        let json = self.file.replace(&value)?;
        *self.last.lock() = Some((json, Arc::new(value)));
        Ok(())
    }
}

/// Why a [`DurableFile`] couldn't be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum StateFileError {
    #[error("{path} is damaged: {1}", path = .0.display())]
    Damaged(PathBuf, #[source] serde_json::Error),

    #[error("could not {0} {path}: {2}", path = .1.display())]
    Io(&'static str, PathBuf, #[source] io::Error),
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> Result<(), StateFileError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(StateFileError::Io("remove", path.into(), error)),
        _ => Ok(()),
    }
}

/// Appends a line to a text file that only the current user may read, creating the file and its directory if needed.
pub fn append_private(path: &Path, line: &str) -> io::Result<()> {
    writeln!(open_private(path, OpenOptions::new().append(true))?, "{line}")
}

/// Like [`append_private`], but replaces the file's contents.
pub fn write_private(path: &Path, text: &str) -> io::Result<()> {
    open_private(path, OpenOptions::new().write(true).truncate(true))?.write_all(text.as_bytes())
}

fn open_private(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    files::create_private_directories(path.parent().unwrap_or(path))?;
    files::open_following_links(options.create(true), path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memoized_file_parses_each_version_once_and_misses_none() -> Result<(), StateFileError> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("state.json");
        let ours = MemoizedFile::<u32>::new(&path);

        ours.write(1)?;
        assert!(Arc::ptr_eq(&ours.read()?, &ours.read()?));

        // Neither the size nor, on most file systems, the time tells these apart.
        for value in [2, 3, 2] {
            DurableFile::new(&path).write(&value)?;
            assert_eq!(*ours.read()?, value);
        }

        fs::write(&path, "").expect("a writable file");
        assert!(matches!(ours.read(), Err(StateFileError::Damaged(..))));
        remove(&path)?;
        assert_eq!(*ours.read()?, 0);
        Ok(())
    }
}
