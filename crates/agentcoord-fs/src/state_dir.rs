//! Opens and validates the state directory, and lists its namespaces.

pub(crate) mod host_id;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};
use agentcoord_system::files::{check_writable, free_space, real};
use agentcoord_system::machine::foreign_file_system;

use self::host_id::HostId;
use crate::error::Fault;
use crate::ipc::file_lock;
use crate::{layout, open};

/// The free space that a small change may need, in bytes.
const MIN_FREE_BYTES: u64 = 64 << 10;

/// A directory that holds namespaces. Only its owner can read it.
#[derive(Clone, Debug)]
pub struct StateDir {
    path: PathBuf,
    host: HostId,
}

impl StateDir {
    /// Opens the directory. If it doesn't exist, it's created with mode 0700, along with its parents.
    ///
    /// # Errors
    /// `Invalid` if the path is a file, isn't writable, or isn't on a local disk. `Refused` if another user owns the
    /// directory or can write to it. `Unavailable` on I/O errors.
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        open::create_directory(path).map_err(|e| explain_error(path, e, "create"))?;
        let path = real(path).map_err(|e| explain_error(path, e, "open"))?;

        let foreign = foreign_file_system(&path).map_err(|e| explain_error(&path, e, "read the metadata of"))?;
        if let Some(name) = foreign {
            let allowed = format!(
                "a directory on a local disk; this one is on {name}, where two agents could acquire the same lock, so \
                 set AGENTCOORD_STATE_DIR to another directory, or AGENTCOORD_REDIS_URL to a Redis server"
            );
            return Err(Error::invalid("state-dir", path.to_string_lossy(), allowed));
        }
        open::ensure_private_directory(&path)?;

        let namespaces = layout::namespaces_dir(&path);
        open::create_directory(&namespaces).map_err(|e| explain_error(&path, e, "write to"))?;
        check_writable(&namespaces).map_err(|e| explain_error(&path, e, "write to"))?;

        let host = host_id::load_or_create(&path)?;
        open::ensure_private_directory(&namespaces)?;
        Ok(Self { path, host })
    }

    /// Returns whether a state directory has ever been opened at this path.
    #[must_use]
    pub fn exists(path: &Path) -> bool {
        layout::host_id_file(path).exists()
    }

    /// Returns whether this path could hold a state directory, which means that it's writable and on a local disk.
    /// Nothing is changed on disk.
    #[must_use]
    pub fn is_usable_path(path: &Path) -> bool {
        let nearest = path.ancestors().find(|path| path.exists());
        nearest.is_some_and(|path| path.is_dir() && check_writable(path).is_ok() && !open::is_foreign(path))
    }

    /// Returns whether the disk has enough free space for changes.
    #[must_use]
    pub fn has_space(&self) -> bool {
        free_space(&self.path).map_or(true, |free| free >= MIN_FREE_BYTES)
    }

    /// Returns the canonical path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns this directory's random ID. A copy of the directory gets a different one.
    #[must_use]
    pub fn host_id(&self) -> &Id {
        &self.host.id
    }

    /// Returns the directory that this one was copied from, if [`StateDir::open`] detected the copy just now. In that
    /// case the copied data has been set aside, and this directory starts out empty.
    #[must_use]
    pub fn copied_from(&self) -> Option<&Path> {
        self.host.copied_from.as_deref()
    }

    /// Returns the name of the default namespace. The first call stores it, using `initial_name` if it's given and a
    /// random name otherwise.
    pub fn default_namespace(&self, initial_name: Option<&str>) -> Result<String> {
        if let Some(name) = self.stored_default_namespace()? {
            return Ok(name);
        }

        // Two processes that start at the same time must not choose different names.
        let _lock = file_lock::lock_directory(&self.path)?;
        if let Some(name) = self.stored_default_namespace()? {
            return Ok(name);
        }

        let name = initial_name.map_or_else(|| Id::random().to_string()[..16].to_owned(), ToOwned::to_owned);
        layout::namespace_dir(&self.path, &name)?;
        open::replace(&layout::default_namespace_file(&self.path), &name)?;
        Ok(name)
    }

    /// Returns the name of the default namespace, if one has been stored.
    #[doc(hidden)]
    pub fn stored_default_namespace(&self) -> Result<Option<String>> {
        let text = open::read_text(&layout::default_namespace_file(&self.path))?;
        Ok(text.map(|text| text.trim().to_owned()).filter(|name| !name.is_empty()))
    }

    /// Changes the default namespace.
    pub fn set_default_namespace(&self, name: &str) -> Result<()> {
        layout::namespace_dir(&self.path, name)?;
        let _lock = file_lock::lock_directory(&self.path)?;
        Ok(open::replace(&layout::default_namespace_file(&self.path), name)?)
    }

    /// Returns the names of the namespaces in this directory, sorted.
    ///
    /// # Errors
    /// `Unavailable` if they can't be listed.
    pub fn namespaces(&self) -> Result<Vec<String>> {
        let paths = open::list_directory(&layout::namespaces_dir(&self.path))?;
        let mut names: Vec<String> = paths
            .iter()
            .filter_map(|path| path.file_name()?.to_str())
            .filter(|name| layout::namespace_dir(&self.path, name).is_ok())
            .map(ToOwned::to_owned)
            .collect();

        names.sort();
        Ok(names)
    }
}

fn explain_error(path: &Path, error: std::io::Error, action: &'static str) -> Error {
    let given = path.to_string_lossy();
    let invalid = |allowed: &str| Error::invalid("state-dir", &given, allowed);

    match error.kind() {
        ErrorKind::AlreadyExists | ErrorKind::NotADirectory => {
            invalid("a directory; this path is a file, or one of its parents is")
        }
        ErrorKind::ReadOnlyFilesystem => invalid(
            "a writable directory; this file system is read-only, so set AGENTCOORD_STATE_DIR to another directory, \
             or AGENTCOORD_REDIS_URL to a Redis server",
        ),
        ErrorKind::PermissionDenied => invalid(
            "a directory that you can write to; change its permissions, set AGENTCOORD_STATE_DIR to another \
             directory, or set AGENTCOORD_REDIS_URL to a Redis server",
        ),
        ErrorKind::InvalidFilename => invalid("a shorter path"),
        _ if path.as_os_str().is_empty() => invalid("a directory"),
        _ => Fault::io(action, path)(error).into(),
    }
}
