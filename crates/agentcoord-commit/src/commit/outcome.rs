//! What came of an attempt to commit, and how to undo it.

use agentcoord_git::{Checkout, CommitId, RepoPath, TreeId, branch_name};

use crate::error::{CommitError, Result};

/// The reflog's reason for taking a commit off its branch again.
pub(super) const UNDO_REASON: &str = "commit: undone";

/// What came of an attempt to commit.
#[derive(Debug)]
pub enum Outcome {
    /// The commit is on the branch.
    Committed(NewCommit),
    /// Git didn't commit, and has printed why.
    Failed(GitExit),
}

/// How `git commit` ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GitExit {
    /// It exited with this code.
    Code(u8),
    /// It was killed by this signal.
    Signal(u8),
    /// Its status couldn't be read.
    Unknown,
}

impl GitExit {
    pub(super) const SUCCESS: Self = Self::Code(0);
    /// Git couldn't commit for a reason of its own, rather than because a hook refused.
    pub(super) const FATAL: Self = Self::Code(128);
}

/// A commit that has just been made.
#[derive(Debug)]
pub struct NewCommit {
    /// Its id.
    pub id: CommitId,
    /// The files that it changes, including any that git's hooks added.
    pub files: Vec<RepoPath>,
    pub(super) branch_ref: String,
    /// What was staged beforehand, if hooks may have changed the commit.
    pub(super) earlier_index: Option<TreeId>,
}

impl NewCommit {
    /// The name of the branch that it's on.
    pub fn branch(&self) -> Option<&str> {
        branch_name(&self.branch_ref)
    }

    /// Takes the commit off its branch and puts back what was staged. Its changes stay in the files.
    pub fn undo(&self, checkout: &Checkout) -> Result<()> {
        let git = &checkout.git;
        let parent = git.parent_of(&self.id)?;

        git.compare_and_swap(&self.branch_ref, &self.id, &parent, UNDO_REASON)
            .map_err(|_| CommitError::TooLateToUndo(self.id.clone()))?;

        let index = self.earlier_index.as_ref().map_or("HEAD", TreeId::as_str);
        Ok(git.reset_index(index, &git.changed_paths(&parent, &self.id)?)?)
    }
}
