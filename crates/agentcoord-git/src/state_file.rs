//! JSON files that AgentCoord keeps in a git directory. They're replaced atomically, so a kill never leaves half of one.

use std::io::{ErrorKind, Write};
use std::path::Path;

use agentcoord_system::files;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{GitError, Result};

/// Reads a state file. Only a missing file is `None`; one that can't be read or parsed is an error.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    match std::fs::read(path) {
        Ok(json) => serde_json::from_slice(&json).map_err(|source| GitError::DamagedState {
            path: path.into(),
            source,
        }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(GitError::io("read", path)(error)),
    }
}

/// Replaces a state file. The caller makes sure that there's only one writer.
pub fn write(path: &Path, value: &impl Serialize) -> Result<()> {
    let replace = || {
        let draft = path.with_extension("new");
        let mut file = std::fs::File::create(&draft)?;
        file.write_all(&serde_json::to_vec(value)?)?;
        // Otherwise a power cut could leave an empty file under the real name.
        file.sync_data()?;
        drop(file);
        files::replace(&draft, path)
    };
    replace().map_err(GitError::io("write", path))
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(GitError::io("remove", path)(error)),
        _ => Ok(()),
    }
}
