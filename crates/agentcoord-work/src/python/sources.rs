//! Notices changes to a project's Python files.
//!
//! It polls, because notifications don't cross into every container, and can't leave out a virtual environment.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use walkdir::{DirEntry, WalkDir};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The Python files under a directory, and when they were last modified.
pub(super) struct Sources {
    root: PathBuf,
    files: BTreeSet<(PathBuf, SystemTime)>,
}

impl Sources {
    pub(super) async fn scan(root: PathBuf) -> Self {
        let scanning = tokio::task::spawn_blocking(move || Self {
            files: list_files(&root),
            root,
        });
        scanning.await.expect("listing files doesn't panic")
    }

    /// Waits until a file is added, changed or removed, and returns its relative path.
    pub(super) async fn wait_for_change(&mut self) -> PathBuf {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let current = Self::scan(self.root.clone()).await;
            let previous = std::mem::replace(self, current);

            if let Some((path, _)) = previous.files.symmetric_difference(&self.files).next() {
                return path.strip_prefix(&self.root).unwrap_or(path).to_owned();
            }
        }
    }
}

/// Skips whatever can't be read, since Python couldn't import that either.
fn list_files(root: &Path) -> BTreeSet<(PathBuf, SystemTime)> {
    let entries = WalkDir::new(root).min_depth(1).into_iter();
    entries
        .filter_entry(is_part_of_project)
        .flatten()
        .map(DirEntry::into_path)
        .filter(|path| path.extension().is_some_and(|extension| extension == "py"))
        .filter_map(|path| {
            let modified = path.metadata().ok()?.modified().ok()?;
            Some((path, modified))
        })
        .collect()
}

fn is_part_of_project(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    let is_environment = entry.file_type().is_dir() && entry.path().join("pyvenv.cfg").exists();
    !(is_environment || name.starts_with('.') || ["__pycache__", "node_modules", "site-packages"].contains(&&*name))
}
