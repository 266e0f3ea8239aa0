//! Reads trees and blobs, and compares them.

use std::ffi::OsStr;
use std::path::PathBuf;

use agentcoord_system::files::path_of;

use crate::command::{Git, Interrupt, split_nul};
use crate::error::{GitError, Result};
use crate::id::{CommitId, ObjectId, TreeId};
use crate::path::RepoPath;
use crate::path_list::query_in_batches;

/// The command that lists the names of changed files.
const DIFF_NAMES: [&str; 6] = [
    "diff-tree",
    "-r",
    "-z",
    "--name-only",
    "--no-renames",
    "--ignore-submodules=none",
];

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

fn parse_entry(record: &[u8]) -> Result<TreeEntry> {
    let ([mode, _, id], path) = split_record(record)?;
    Ok(TreeEntry {
        path,
        mode: Mode::parse(mode)?,
        id: ObjectId::parse(id)?,
    })
}

/// Takes one blob off the front of what `cat-file --batch=` prints: an empty header line, the content and a newline.
fn take_blob(output: &mut &[u8], size: usize) -> Option<Vec<u8>> {
    let with_newlines = output.split_off(..size + 2)?;
    Some(with_newlines[1..=size].to_vec())
}

impl Git {
    /// Lists every file of a tree or commit.
    pub fn list_tree(&self, tree: impl AsRef<OsStr>) -> Result<Vec<TreeEntry>> {
        let listing = self
            .command(["ls-tree", "-r", "-z", "--full-tree"])
            .about([tree.as_ref()])
            .run()?;
        split_nul(&listing).map(parse_entry).collect()
    }

    /// Lists the files of a tree or commit that are among `paths`, or inside them.
    pub fn list_files(&self, tree: impl AsRef<OsStr>, paths: &[RepoPath]) -> Result<Vec<TreeEntry>> {
        let records = query_in_batches(paths, || {
            self.command(["ls-tree", "-r", "-z", "--full-tree"]).arg(&tree)
        })?;
        records.iter().map(Vec::as_slice).map(parse_entry).collect()
    }

    /// Reads the blob of each entry as it's stored, unless it's a submodule or has more than `limit` bytes.
    pub fn read_small_blobs(&self, entries: &[TreeEntry], limit: u64) -> Result<Vec<Option<Vec<u8>>>> {
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        let sizes = self.read_sizes_up_to(entries, limit)?;

        let small_entries = entries.iter().zip(&sizes).filter(|(_, size)| size.is_some());
        let output = self.cat_files("--batch=", small_entries.map(|(entry, _)| entry))?;

        let mut rest = output.as_slice();
        let mut blobs = Vec::with_capacity(sizes.len());
        for size in sizes {
            blobs.push(size.and_then(|size| take_blob(&mut rest, size)));
        }
        Ok(blobs)
    }

    /// Returns the size of each entry's object, or `None` if it's over `limit` or missing, as a submodule's commit is.
    fn read_sizes_up_to(&self, entries: &[TreeEntry], limit: u64) -> Result<Vec<Option<usize>>> {
        let listing = self.cat_files("--batch-check=%(objectsize)", entries.iter())?;

        // For a missing object, git prints `ID missing` instead of a number.
        let parse_size = |line: &str| line.parse().ok().filter(|size: &usize| *size as u64 <= limit);
        Ok(String::from_utf8_lossy(&listing).lines().map(parse_size).collect())
    }

    fn cat_files<'a>(&self, batch_option: &str, entries: impl Iterator<Item = &'a TreeEntry>) -> Result<Vec<u8>> {
        let ids: String = entries.map(|entry| format!("{}\n", entry.id)).collect();
        self.command(["cat-file", batch_option]).stdin(ids).run()
    }

    /// Reads a file as a checkout would write it.
    pub fn read_as_checked_out(&self, entry: &TreeEntry) -> Result<Vec<u8>> {
        let path = path_of(&[b"--path=", entry.path.as_bytes()].concat());
        self.command(["cat-file", "--filters"]).arg(path).arg(&entry.id).run()
    }

    /// Returns the ID that each of `files` would get if it were added at `path`, given that path's filters.
    pub fn hash_as(&self, path: &RepoPath, files: &[PathBuf], interrupt: &Interrupt) -> Result<Vec<ObjectId>> {
        let hash = self.command(["hash-object", "--path"]).arg(path_of(path.as_bytes()));
        let ids = hash.args(files).until(interrupt).text()?;
        ids.lines().map(ObjectId::parse).collect()
    }

    /// Finds what a tree or commit has at a path.
    pub fn find_object(&self, tree: impl AsRef<OsStr>, path: &RepoPath) -> Result<Option<ObjectId>> {
        let listing = self
            .command(["ls-tree", "-z", "--full-tree"])
            .about([tree.as_ref()])
            .paths([path])
            .run()?;
        let Some(record) = split_nul(&listing).next() else {
            return Ok(None);
        };

        let ([_mode, _kind, id], _path) = split_record(record)?;
        ObjectId::parse(id).map(Some)
    }

    /// Finds the file that a tree or commit has at a path.
    pub fn find_file(&self, tree: impl AsRef<OsStr>, path: &RepoPath) -> Result<Option<TreeEntry>> {
        let entries = self.list_files(tree, std::slice::from_ref(path))?;
        Ok(entries.into_iter().find(|entry| entry.path == *path))
    }

    /// Reads a blob as it's stored, without filters.
    pub fn read_blob(&self, id: &ObjectId) -> Result<Vec<u8>> {
        self.command(["cat-file", "blob"]).arg(id).memoized().run()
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
        self.command(DIFF_NAMES)
            .about([old.as_ref(), new.as_ref()])
            .arg("--")
            .list_paths()
    }

    /// Lists the old and new name of each file that was renamed between two commits.
    pub fn renamed_paths(&self, old: &CommitId, new: &CommitId) -> Result<Vec<[RepoPath; 2]>> {
        self.list_renames("diff-tree", &[old, new])
    }

    /// Like [`Self::renamed_paths`], from a commit to the tracked files on disk.
    pub fn renamed_since(&self, old: &CommitId) -> Result<Vec<[RepoPath; 2]>> {
        self.list_renames("diff-index", &[old])
    }

    fn list_renames(&self, command: &str, commits: &[&CommitId]) -> Result<Vec<[RepoPath; 2]>> {
        let diff = self.command([command, "-r", "-z", "--name-status", "-M", "--diff-filter=R"]);
        let fields = diff.args(commits).list_paths()?;

        // Each rename has three fields: a status such as `R100`, the old name and the new name.
        let renames = fields.as_chunks().0.iter();
        Ok(renames.map(|[_, old, new]| [old.clone(), new.clone()]).collect())
    }

    /// Lists the files that any of these commits changes. Merges are left out.
    pub fn paths_touched_by<'a>(&self, commits: impl IntoIterator<Item = &'a CommitId>) -> Result<Vec<RepoPath>> {
        let ids: String = commits.into_iter().map(|commit| format!("{commit}\n")).collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let mut paths = self
            .command(DIFF_NAMES)
            .args(["--root", "--no-commit-id", "--stdin"])
            .stdin(ids)
            .memoized()
            .list_paths()?;
        paths.sort();
        paths.dedup();
        Ok(paths)
    }

    /// Like [`Self::empty_tree`], but doesn't have to ask git which hash is in use if `other` is a SHA-1 id.
    pub(crate) fn empty_tree_like(&self, other: impl AsRef<OsStr>) -> Result<TreeId> {
        const EMPTY_SHA1: &str = "4b825dc642cb6eb9a060e54bf8d69288fbee4904";

        match ObjectId::parse(other.as_ref().as_encoded_bytes()) {
            Ok(id) if id.as_str().len() == EMPTY_SHA1.len() => TreeId::parse(EMPTY_SHA1),
            _ => self.empty_tree(),
        }
    }

    /// Returns the id of the tree without files.
    pub fn empty_tree(&self) -> Result<TreeId> {
        TreeId::parse(self.command(["hash-object", "-t", "tree", "--stdin"]).run()?)
    }
}
