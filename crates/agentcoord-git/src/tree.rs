//! Reads trees and blobs, and compares them.

use std::ffi::OsStr;

use crate::command::{Git, split_nul};
use crate::error::{GitError, Result};
use crate::id::{CommitId, ObjectId, TreeId};
use crate::path::RepoPath;

/// What kind of file a tree entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A regular file.
    File,
    /// A regular file with the executable bit.
    Executable,
    /// A symbolic link.
    Symlink,
    /// A commit of another repository.
    Submodule,
}

impl Mode {
    /// Returns whether this is a regular file, executable or not.
    pub fn is_file(self) -> bool {
        matches!(self, Self::File | Self::Executable)
    }

    pub(crate) fn parse(octal: &[u8]) -> Result<Self> {
        match octal {
            b"100644" | b"100664" => Ok(Self::File),
            b"100755" => Ok(Self::Executable),
            b"120000" => Ok(Self::Symlink),
            b"160000" => Ok(Self::Submodule),
            _ => Err(GitError::unexpected(octal)),
        }
    }

    pub(crate) fn octal(self) -> &'static str {
        match self {
            Self::File => "100644",
            Self::Executable => "100755",
            Self::Symlink => "120000",
            Self::Submodule => "160000",
        }
    }
}

/// One version of a file, in a tree or in the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeEntry {
    /// Where it is.
    pub path: RepoPath,
    /// What kind of file it is.
    pub mode: Mode,
    /// Its content.
    pub id: ObjectId,
}

/// Splits a record of the form `a b c<TAB>path`, which `ls-tree`, `ls-files` and `merge-tree` all print.
pub(crate) fn split_record(record: &[u8]) -> Result<([&[u8]; 3], RepoPath)> {
    let tab = record
        .iter()
        .position(|byte| *byte == b'\t')
        .ok_or_else(|| GitError::unexpected(record))?;
    let fields: Vec<&[u8]> = record[..tab].split(|byte| *byte == b' ').collect();
    let fields = fields.try_into().map_err(|_| GitError::unexpected(record))?;
    Ok((fields, RepoPath::new(&record[tab + 1..])))
}

impl Git {
    /// Lists every file of a tree or commit.
    pub fn list_tree(&self, tree: impl AsRef<OsStr>) -> Result<Vec<TreeEntry>> {
        let entry = |record| {
            let ([mode, _, id], path) = split_record(record)?;
            Ok(TreeEntry {
                path,
                mode: Mode::parse(mode)?,
                id: ObjectId::parse(id)?,
            })
        };
        let listing = self.command(["ls-tree", "-r", "-z", "--full-tree"]).arg(tree).run()?;
        split_nul(&listing).map(entry).collect()
    }

    /// Finds what a tree or commit has at a path.
    pub fn find_object(&self, tree: impl AsRef<OsStr>, path: &RepoPath) -> Result<Option<ObjectId>> {
        let listing = self
            .command(["ls-tree", "-z", "--full-tree"])
            .arg(tree)
            .paths([path])
            .run()?;
        split_nul(&listing)
            .next()
            .map(|record| ObjectId::parse(split_record(record)?.0[2]))
            .transpose()
    }

    /// Reads a blob as it's stored, without filters.
    pub fn read_blob(&self, id: &ObjectId) -> Result<Vec<u8>> {
        self.command(["cat-file", "blob"]).arg(id).run()
    }

    /// Reads a file from a tree or commit, if it's there.
    pub fn read_file(&self, tree: impl AsRef<OsStr>, path: &RepoPath) -> Result<Option<Vec<u8>>> {
        self.find_object(tree, path)?.map(|id| self.read_blob(&id)).transpose()
    }

    /// Stores a blob as it is, without filters.
    pub fn write_blob(&self, content: &[u8]) -> Result<ObjectId> {
        ObjectId::parse(
            self.command(["hash-object", "-w", "--no-filters", "--stdin"])
                .stdin(content)
                .run()?,
        )
    }

    /// Lists the files that differ between two trees or commits. A renamed file appears under both names.
    pub fn changed_paths(&self, old: impl AsRef<OsStr>, new: impl AsRef<OsStr>) -> Result<Vec<RepoPath>> {
        self.command(DIFF_NAMES).arg(old).arg(new).arg("--").list_paths()
    }

    /// Lists the files that any of these commits changes. Merges are left out.
    pub fn paths_touched_by<'a>(&self, commits: impl IntoIterator<Item = &'a CommitId>) -> Result<Vec<RepoPath>> {
        let ids: String = commits.into_iter().map(|commit| format!("{commit}\n")).collect();
        let mut paths = self
            .command(DIFF_NAMES)
            .args(["--root", "--no-commit-id", "--stdin"])
            .stdin(ids)
            .list_paths()?;
        paths.sort();
        paths.dedup();
        Ok(paths)
    }

    /// Returns the id of the tree without files.
    pub fn empty_tree(&self) -> Result<TreeId> {
        TreeId::parse(self.command(["hash-object", "-t", "tree", "--stdin"]).run()?)
    }
}

const DIFF_NAMES: [&str; 6] = [
    "diff-tree",
    "-r",
    "-z",
    "--name-only",
    "--no-renames",
    "--ignore-submodules=none",
];
