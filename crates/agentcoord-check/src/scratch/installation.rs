//! Knows whether what the setup command installed last time can be used again.
//!
//! Nobody can tell what an installer reads, so that takes a list from the project. Otherwise the installation is removed
//! first. An installer that finds it in place may not notice changed sources, or a dependency that's been dropped.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use agentcoord_git::{RepoPath, TreeEntry};
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};
use walkdir::WalkDir;

use super::settings::matches;
use crate::recipe::Setup;

/// What tools write among installed dependencies while they run.
const RUNTIME_CACHES: [&str; 6] = ["__pycache__", ".cache", ".tmp", ".vite", ".vite-temp", ".vitest"];

/// Hashes a setup command, its environment and the files that it depends on. Returns `None` if its list names no file.
pub(super) fn hash_inputs(setup: &Setup, environment: &str, files: &[TreeEntry]) -> Option<String> {
    let inputs = files.iter().filter(|file| matches(&setup.inputs, &file.path));
    let parts: Vec<&[u8]> = inputs
        .flat_map(|file| [file.path.as_bytes(), file.id.as_str().as_bytes()])
        .collect();

    if parts.is_empty() {
        return None;
    }
    Some(short_digest(
        [setup.command.as_bytes(), environment.as_bytes()].iter().chain(&parts),
    ))
}

/// What a setup command has installed in a scratch worktree.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Installation {
    /// The result of [`hash_inputs`] at the time.
    inputs: String,
    /// The files and directories that it has created.
    pub(super) paths: Vec<RepoPath>,
    /// A hash of the names, sizes and modification times of the files there.
    contents: String,
}

impl Installation {
    pub(super) fn record(root: &Path, inputs: String, paths: Vec<RepoPath>) -> Self {
        Self {
            inputs,
            contents: hash_contents(root, &paths),
            paths,
        }
    }

    /// Returns whether it was made from the same inputs, and no check has changed it since.
    pub(super) fn is_current(&self, root: &Path, inputs: Option<&str>) -> bool {
        inputs == Some(&self.inputs) && self.contents == hash_contents(root, &self.paths)
    }
}

fn hash_contents(root: &Path, paths: &[RepoPath]) -> String {
    let files = paths.iter().flat_map(|path| list_installed_files(&path.under(root)));
    short_digest(files.map(|file| format!("{file:?}")))
}

/// Lists the path, size and modification time of each file that can be read, except for runtime caches.
pub(super) fn list_installed_files(dir: &Path) -> impl Iterator<Item = (PathBuf, u64, SystemTime)> + use<> {
    let entries = WalkDir::new(dir).follow_root_links(false).sort_by_file_name();
    let entries = entries
        .into_iter()
        .filter_entry(|entry| !RUNTIME_CACHES.iter().any(|cache| entry.file_name() == *cache));

    entries.flatten().filter_map(|entry| {
        let metadata = entry.metadata().ok().filter(|metadata| !metadata.is_dir())?;
        Some((entry.into_path(), metadata.len(), metadata.modified().ok()?))
    })
}
