//! Compares chosen files between trees and the index, and applies the differences as patches.

use std::ffi::OsStr;

use crate::command::Git;
use crate::error::Result;
use crate::id::TreeId;
use crate::path::RepoPath;
use crate::path_list::list_in_batches;

const NAMES_ONLY: [&str; 3] = ["--name-only", "--no-renames", "-z"];

/// The changes to a file, which may be binary.
#[derive(Debug)]
pub struct Patch(Vec<u8>);

impl Git {
    /// Lists the files that `git commit` would commit. This works before a repository's first commit too.
    pub fn staged_paths(&self) -> Result<Vec<RepoPath>> {
        self.command(["diff", "--cached", "--no-relative"])
            .args(NAMES_ONLY)
            .list_paths()
    }

    /// Lists the files among `paths` that differ between a tree and the index.
    pub fn diff_index(&self, tree: &TreeId, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        list_in_batches(paths, || {
            self.command(["diff-index", "--cached", tree.as_str()]).args(NAMES_ONLY)
        })
    }

    /// Lists the files among `paths` that differ between two trees or commits.
    pub fn diff_trees(
        &self,
        old: impl AsRef<OsStr>,
        new: impl AsRef<OsStr>,
        paths: &[RepoPath],
    ) -> Result<Vec<RepoPath>> {
        list_in_batches(paths, || {
            self.command(["diff-tree", "-r"]).arg(&old).arg(&new).args(NAMES_ONLY)
        })
    }

    /// Returns the patch that takes a file from one tree to another.
    pub fn create_patch(&self, old: &TreeId, new: &TreeId, file: &RepoPath) -> Result<Patch> {
        let diff = self.command(["diff-tree", "-p", "--binary", "--full-index", "--no-renames"]);
        diff.args([old, new]).paths([file]).run().map(Patch)
    }

    /// Applies a patch to both the file and the index. It fails, and changes nothing, if the file has unstaged changes.
    pub fn apply_patch(&self, patch: Patch) -> Result<()> {
        self.command(["apply", "--index", "--whitespace=nowarn", "--no-ignore-whitespace"])
            .stdin(patch.0)
            .run()
            .map(drop)
    }
}
