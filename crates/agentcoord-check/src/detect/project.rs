//! The files that detection looks at.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord_git::Git;

/// A directory of a project. It has no ignored files, because a fresh checkout won't have those.
#[derive(Clone, Debug)]
pub(super) struct Project {
    /// Its name, which is empty for the repository's root.
    pub(super) dir: &'static str,
    path: PathBuf,
    /// The paths of its files, whether or not they're tracked.
    files: BTreeSet<String>,
    /// The paths of the files that git tracks.
    tracked: BTreeSet<String>,
}

impl Project {
    pub(super) fn open(root: &Path) -> Self {
        let list = |options: &[&str]| {
            let paths = Git::at(root).command(["ls-files", "-z"]).args(options).list_paths();
            Some(paths.ok()?.iter().map(ToString::to_string).collect())
        };
        // Git fails outside a repository. Nothing is tracked there, and we only look at the top directory.
        let list_top = || {
            let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
            entries
                .filter_map(|entry| entry.file_name().into_string().ok())
                .collect()
        };

        Self {
            dir: "",
            path: root.to_owned(),
            files: list(&["--cached", "--others", "--exclude-standard"]).unwrap_or_else(list_top),
            tracked: list(&["--cached"]).unwrap_or_default(),
        }
    }

    /// Returns a directory below the root.
    pub(super) fn enter(&self, dir: &'static str) -> Self {
        let strip = |file: &String| Some(file.strip_prefix(dir)?.strip_prefix('/')?.to_owned());
        Self {
            dir,
            path: self.path.join(dir),
            files: self.files.iter().filter_map(strip).collect(),
            tracked: self.tracked.iter().filter_map(strip).collect(),
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.files.contains(name)
    }

    pub(super) fn is_tracked(&self, name: &str) -> bool {
        self.tracked.contains(name)
    }

    /// Lists the paths of all files, at any depth.
    pub(super) fn list_files(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(String::as_str)
    }

    /// Lists the files with this name in subdirectories.
    pub(super) fn list_nested<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let is_match = move |path: &&str| path.rsplit_once('/').is_some_and(|(_, own)| own == name);
        self.list_files().filter(is_match)
    }

    pub(super) fn has_directory(&self, name: &str) -> bool {
        let mut tops = self.list_files().filter_map(|path| path.split_once('/'));
        tops.any(|(top, _)| top == name)
    }

    /// Reads a file. For detection, one that can't be read is as good as empty.
    pub(super) fn read(&self, name: &str) -> String {
        if !self.has(name) {
            return String::new();
        }
        let bytes = agentcoord::approval::approver::read_named("project", &self.path.join(name)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub(super) fn contains(&self, name: &str, text: &str) -> bool {
        self.read(name).contains(text)
    }
}
