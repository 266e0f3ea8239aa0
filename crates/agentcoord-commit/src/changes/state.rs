//! Identifies what's at a path, without starting git.

use std::fs::Metadata;
use std::path::Path;

use agentcoord_git::{Mode, RepoPath};
use agentcoord_system::files::is_executable;
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

/// A hook has no time to read a larger file.
pub(super) const MAX_HASHED_BYTES: u64 = 4 << 20;

/// What's at a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FileState {
    Missing,
    /// The hash of its content, and whether it's executable.
    File(String, bool),
    /// The hash of its target.
    Link(String),
    /// A submodule, or a file that's too large or can't be read. It's known by its size and time, so it can't be
    /// compared with a commit.
    Opaque(String),
}

impl FileState {
    pub(crate) fn read(root: &Path, file: &RepoPath) -> Self {
        let path = &file.under(root);
        let Ok(metadata) = path.symlink_metadata() else {
            return Self::Missing;
        };
        // Git doesn't track directories, or follow links to them.
        let is_behind_link = file.parents().any(|dir| dir.under(root).is_symlink());
        if is_behind_link || (metadata.is_dir() && !path.join(".git").exists()) {
            return Self::Missing;
        }

        Self::hash(path, &metadata).unwrap_or_else(|| {
            let is_executable = is_executable(&metadata);
            Self::Opaque(format!(
                "{} {:?} {is_executable}",
                metadata.len(),
                metadata.modified().ok()
            ))
        })
    }

    /// Returns `None` for anything that has to stay [opaque](Self::Opaque).
    fn hash(path: &Path, metadata: &Metadata) -> Option<Self> {
        if metadata.is_symlink() {
            let target = path.read_link().ok()?;
            return Some(Self::of_blob(Mode::Symlink, target.as_os_str().as_encoded_bytes()));
        }

        if !metadata.is_file() || metadata.len() > MAX_HASHED_BYTES {
            return None;
        }
        let content = std::fs::read(path).ok()?;
        Some(Self::File(short_digest([content]), is_executable(metadata)))
    }

    pub(super) fn of_blob(mode: Mode, content: &[u8]) -> Self {
        match mode {
            Mode::Symlink => Self::Link(short_digest([content])),
            _ => Self::File(short_digest([content]), mode == Mode::Executable),
        }
    }

    pub(super) fn has_same_content(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::File(one, _), Self::File(other, _)) => one == other,
            _ => self == other,
        }
    }
}
