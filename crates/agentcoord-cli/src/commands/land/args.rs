//! The arguments of `land`.

use std::time::Duration;

use agentcoord_util::duration;
use agentcoord_views::error::LandFlags;

/// What to land, and how long to wait for it.
#[derive(Debug, Default, clap::Args)]
#[command(
    after_help = "Run this in the branch's worktree, and run it again after fixing a conflict or a failed check. The \
        `check` command runs on the merged result, exactly as it will appear on main. If there's nothing new \
        to land, the command waits for the branches that you've queued. Exit codes: 0 landed (or queued, \
        with --no-wait), 5 refused, 6 still in the queue, 8 check failed, 11 cancelled, 12 conflict."
)]
#[expect(clippy::struct_excessive_bools, reason = "they're independent flags")]
pub(crate) struct Args {
    /// The branch of a team's run, such as team/plan, to land on the branch that the run started from [default: the
    /// branch that's checked out]
    #[arg(value_name = "RUN", conflicts_with_all = ["wait", "no_wait", "task", "next"])]
    pub(super) run: Option<String>,
    /// Squash the branch into a single commit
    #[arg(long)]
    pub(super) squash: bool,
    /// Land through a pull request, using `gh`, for remotes that don't allow pushes to the main branch
    #[arg(long)]
    pub(super) pr: bool,
    /// Return after this long, and let the landing continue in the background [default: 50s in an agent's shell,
    /// otherwise no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    pub(super) wait: Option<Duration>,
    /// Queue the branch and return immediately. After it lands or fails, your next `agentcoord` command reports the
    /// outcome
    #[arg(long, conflicts_with = "wait")]
    pub(super) no_wait: bool,
    /// Complete this task [default: the task that the branch is for, or else your only claimed task]
    #[arg(long, value_name = "ID")]
    pub(super) task: Option<String>,
    /// Don't complete any task
    #[arg(long, conflicts_with = "task")]
    pub(super) no_task: bool,
    /// Claim and show the next task afterward, unless you already have one. If this branch was started for a task,
    /// switch to a branch for the next one
    #[arg(long)]
    pub(super) next: bool,
    /// Let the branch undo changes that landed after it started
    #[arg(long)]
    pub(super) allow_revert: bool,
    /// Let the branch bring back commits that have been removed from the target branch, or replaced by amending them
    #[arg(long, conflicts_with = "cancel")]
    pub(super) keep_removed: bool,
    /// Remove this worktree's branch from the merge queue, give up on one that has failed, or stop waiting for a run's
    /// pull request
    #[arg(long, conflicts_with_all = ["squash", "pr", "wait", "no_wait", "task", "no_task", "next", "allow_revert"])]
    pub(super) cancel: bool,
}

impl Args {
    pub(super) fn flags(&self) -> LandFlags<'_> {
        LandFlags {
            squash: self.squash,
            pr: self.pr,
            keep_removed: self.keep_removed,
            allow_revert: self.allow_revert,
            no_task: self.no_task,
            task: self.task.as_deref(),
        }
    }
}
