//! Finds the task that a line of a run's diff comes from.

use agentcoord_git::{CommitId, Git};
use serde::Deserialize;

use crate::error::Result;
use crate::state::{RunState, RunTask};

/// A line of the diff that a page has shown.
#[derive(Debug, Deserialize)]
pub struct DiffLine {
    /// The two commits that the diff compares.
    from: String,
    to: String,
    path: String,
    /// Its number in the older version if it was removed, and otherwise in the newer one.
    number: u64,
    is_removed: bool,
}

impl DiffLine {
    /// Returns `None` for a line that no task has added or removed.
    pub fn find_task<'a>(&self, git: &Git, run: &'a RunState) -> Result<Option<&'a RunTask>> {
        let Some(commit) = self.blame(git) else { return Ok(None) };

        for task in &run.tasks {
            let Some(changes) = &task.changes else { continue };
            // A task can't have removed a line that's still in its last commit, or added one before its first.
            let excluded = if self.is_removed { &changes.to } else { &changes.from };
            if commit != *excluded
                && git.is_ancestor(&changes.from, &commit)?
                && git.is_ancestor(&commit, &changes.to)?
            {
                return Ok(Some(task));
            }
        }
        Ok(None)
    }

    /// Finds the commit that has added the line, or the last one that had it if it was removed.
    fn blame(&self, git: &Git) -> Option<CommitId> {
        let range = format!(
            "{}..{}",
            CommitId::parse(&self.from).ok()?,
            CommitId::parse(&self.to).ok()?
        );
        let output = git
            .command(["blame", "--porcelain", "--no-textconv", "--ignore-revs-file="])
            .args(self.is_removed.then_some("--reverse"))
            .arg(format!("-L{0},{0}", self.number))
            .args([range.as_str(), "--", self.path.as_str()])
            .run()
            .ok()?;
        CommitId::parse(output.split(|byte| *byte == b' ').next()?).ok()
    }
}
