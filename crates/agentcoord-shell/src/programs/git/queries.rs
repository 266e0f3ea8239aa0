//! Asks git for the facts that a command line doesn't show.
//!
//! A failed query counts as finding nothing. It usually means that there's no such repository or stash entry, in which
//! case the command itself will fail too.

use std::path::{Path, PathBuf};

use agentcoord_git::{Checkout, Git, GitError};

use crate::expansion::Budget;

/// What starting git takes from the budget.
const QUERY_COST: usize = 100_000;

/// The repository that a call acts on.
pub(super) struct Repository<'a> {
    /// The directory that git runs in.
    pub(super) dir: PathBuf,
    pub(super) budget: &'a Budget,
}

impl Repository<'_> {
    /// Lists the tracked files that match pathspecs, including deleted ones.
    pub(super) fn tracked_files(&self, pathspecs: &[&str]) -> Vec<String> {
        let files = self.query(|git| git.match_tracked_files(pathspecs));
        files.iter().map(ToString::to_string).collect()
    }

    /// Lists the untracked paths that `git ls-files` finds with these options.
    pub(super) fn untracked_paths(&self, options: &[&str], pathspecs: &[&str]) -> Vec<PathBuf> {
        let arguments = [&["ls-files", "-z", "--others"], options, &["--"], pathspecs].concat();
        let paths = self.query(|git| git.command(arguments).list_paths());
        paths.iter().map(|path| path.under(&self.dir)).collect()
    }

    /// Lists the files that applying a stash entry would write.
    pub(super) fn stashed_files(&self, entry: &str) -> Vec<PathBuf> {
        self.query(|git| {
            let root = git.toplevel()?;
            let show = git.command(["stash", "show", "--include-untracked", "--name-only", "-z", entry]);
            Ok(show.list_paths()?.iter().map(|file| file.under(&root)).collect())
        })
    }

    /// Finds a revision's position in the stash. One that has been dropped has none, but can still be applied.
    pub(super) fn find_stash_index(&self, revision: &str) -> Option<usize> {
        self.query(|git| {
            let Some(commit) = git.find_commit(revision)? else {
                return Ok(None);
            };
            Ok(git.stash_entries()?.iter().position(|entry| entry.id == commit))
        })
    }

    pub(super) fn has_operation_in_progress(&self) -> bool {
        self.query(|_| Ok(Checkout::discover(&self.dir)?.operation_in_progress().is_some()))
    }

    pub(super) fn is_current_branch(&self, name: &str) -> bool {
        self.query(Git::current_branch).is_some_and(|branch| branch == name)
    }

    /// Finds a worktree by the last components of its path, as `git worktree` does.
    pub(super) fn find_worktree(&self, suffix: &Path) -> Option<PathBuf> {
        let worktrees = self.query(|_| Checkout::discover(&self.dir)?.worktrees());
        worktrees
            .into_iter()
            .map(|worktree| worktree.root)
            .find(|root| root.ends_with(suffix))
    }

    pub(super) fn is_setting_enabled(&self, setting: &str) -> bool {
        self.query(|git| git.is_enabled(setting))
    }

    fn query<T: Default>(&self, query: impl FnOnce(&Git) -> Result<T, GitError>) -> T {
        if !self.budget.try_spend(QUERY_COST) {
            return T::default();
        }

        query(&Git::at(&self.dir))
            .inspect_err(|error| tracing::debug!(%error, "predicting a git command without querying its repository"))
            .unwrap_or_default()
    }
}
