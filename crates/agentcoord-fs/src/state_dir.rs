//! The state directory, which is checked when it is opened, and the names of its namespaces.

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

/// Bytes that a small change may need.
const SPACE: u64 = 64 << 10;

/// A directory that holds namespaces. Only its owner can read it.
#[derive(Clone, Debug)]
pub struct StateDir {
    path: PathBuf,
    host: HostId,
}

impl StateDir {
    /// Opens the directory, and creates it (mode 0700, with its parents) when it does not exist.
    ///
    /// # Errors
    /// `Invalid` when the path is a file, cannot be written, or is not on a disk of this machine; `Refused` when another
    /// user owns the directory or can write in it; `Unavailable` on I/O errors.
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        open::create_directory(path).map_err(|e| refusal(path, e, "create"))?;
        let path = real(path).map_err(|e| refusal(path, e, "open"))?;
        let foreign = foreign_file_system(&path).map_err(|e| refusal(&path, e, "read the properties of"))?;
        if let Some(name) = foreign {
            let allowed = format!(
                "a directory on a disk of this machine; this one is on {name}, where two agents can get the same lock: \
                 name another one in AGENTCOORD_STATE_DIR, or a Redis in AGENTCOORD_REDIS_URL"
            );
            return Err(Error::invalid("state-dir", path.to_string_lossy(), allowed));
        }
        open::directory(&path)?;
        let namespaces = layout::namespaces(&path);
        open::create_directory(&namespaces).map_err(|e| refusal(&path, e, "write to"))?;
        check_writable(&namespaces).map_err(|e| refusal(&path, e, "write to"))?;
        let host = host_id::settle(&path)?;
        open::directory(&namespaces)?;
        Ok(Self { path, host })
    }

    /// Returns whether a state directory could be at this path: it can be written, and is on a disk of this machine.
    /// Changes nothing.
    #[must_use]
    pub fn can_be_at(path: &Path) -> bool {
        let nearest = path.ancestors().find(|path| path.exists());
        nearest.is_some_and(|path| check_writable(path).is_ok() && !open::is_foreign(path))
    }

    /// Returns whether the disk has space for changes.
    #[must_use]
    pub fn has_space(&self) -> bool {
        free_space(&self.path).map_or(true, |free| free >= SPACE)
    }

    /// Returns the canonical path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the random id of this directory. A copy has another one.
    #[must_use]
    pub fn host_id(&self) -> &Id {
        &self.host.id
    }

    /// Returns the directory that this one was copied from, when this call of [`StateDir::open`] has detected the copy.
    /// The copied data are set aside, and this directory starts empty.
    #[must_use]
    pub fn copied_from(&self) -> Option<&Path> {
        self.host.copied_from.as_deref()
    }

    /// Returns the name of the namespace that is used when no other is named. The first call stores it: `first`, else a
    /// random name.
    pub fn own_namespace(&self, first: Option<&str>) -> Result<String> {
        let file = layout::own_namespace(&self.path);
        let read = || {
            Ok::<_, Fault>(
                open::text(&file)?
                    .map(|text| text.trim().to_owned())
                    .filter(|name| !name.is_empty()),
            )
        };
        if let Some(name) = read()? {
            return Ok(name);
        }
        // Two processes that start together must not choose two names.
        let _lock = file_lock::lock_directory(&self.path)?;
        if let Some(name) = read()? {
            return Ok(name);
        }
        let name = first.map_or_else(|| Id::random().to_string()[..16].to_owned(), ToOwned::to_owned);
        layout::namespace(&self.path, &name)?;
        open::replace(&file, &name)?;
        Ok(name)
    }

    /// Makes another namespace the one that is used when no other is named.
    pub fn use_namespace(&self, name: &str) -> Result<()> {
        layout::namespace(&self.path, name)?;
        let _lock = file_lock::lock_directory(&self.path)?;
        Ok(open::replace(&layout::own_namespace(&self.path), name)?)
    }

    /// Returns the names of the namespaces in this directory, sorted.
    ///
    /// # Errors
    /// `Unavailable` when they cannot be listed.
    pub fn namespaces(&self) -> Result<Vec<String>> {
        let paths = open::entries(&layout::namespaces(&self.path))?;
        let names = paths
            .iter()
            .filter_map(|path| path.file_name()?.to_str().map(ToOwned::to_owned));
        let mut names: Vec<String> = names
            .filter(|name| layout::namespace(&self.path, name).is_ok())
            .collect();
        names.sort();
        Ok(names)
    }
}

fn refusal(path: &Path, error: std::io::Error, doing: &'static str) -> Error {
    let given = path.to_string_lossy();
    let invalid = |allowed: &str| Error::invalid("state-dir", &given, allowed);
    match error.kind() {
        ErrorKind::AlreadyExists | ErrorKind::NotADirectory => {
            invalid("a directory; this path is a file, or has a file as a parent")
        }
        ErrorKind::ReadOnlyFilesystem => invalid(
            "a directory that can be written; this file system is read-only: name another one in AGENTCOORD_STATE_DIR, \
             or a Redis in AGENTCOORD_REDIS_URL",
        ),
        ErrorKind::PermissionDenied => invalid(
            "a directory that you may write; change its permissions, or name another one in AGENTCOORD_STATE_DIR, \
                 or a Redis in AGENTCOORD_REDIS_URL",
        ),
        ErrorKind::InvalidFilename => invalid("a shorter path"),
        _ if path.as_os_str().is_empty() => invalid("a directory"),
        _ => Fault::io(doing, path)(error).into(),
    }
}
