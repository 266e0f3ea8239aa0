//! Recognizes the worktrees in which `team` runs its agents.
//!
//! A variable isn't enough for that, because Codex doesn't pass ours on to its MCP servers. The mark is a file in the
//! worktree's own git directory, so it's never committed, follows a worktree that's moved, and is removed with it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use agentcoord_git::git_dir_of;

use crate::invocation::Invocation;
use crate::variables::TEAM;

/// Whether `team` runs its agents in the checkout at `root`. This doesn't start git.
#[must_use]
pub fn is_team_worktree(root: &Path) -> bool {
    mark_file(root).exists()
}

/// Records that `team` runs its agents in the checkout at `root`.
pub fn mark_team_worktree(root: &Path) -> io::Result<()> {
    let file = mark_file(root);
    file.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(file, "")
}

/// Removes the mark from a worktree that `team` has only borrowed.
pub fn unmark_team_worktree(root: &Path) -> io::Result<()> {
    fs::remove_file(mark_file(root))
}

fn mark_file(root: &Path) -> PathBuf {
    git_dir_of(root).join("agentcoord/team-worktree")
}

impl Invocation {
    /// Whether the caller works for a team: it's in a team's worktree, or `team` started it and it has gone elsewhere.
    pub fn is_in_team(&self) -> bool {
        self.environment().variable(TEAM).is_some() || is_team_worktree(&self.settings().root)
    }
}
