//! What a worktree can do with the submissions that it has made: resume, withdraw and acknowledge them.

use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord::core::task::TaskStatus;

use crate::context::LandContext;
use crate::deliver::follow;
use crate::error::Result;
use crate::history::Lineage;
use crate::submission::{Event, Seen, State, Submission, Withdrawal};
use crate::worker::{retire, settle};

impl LandContext<'_> {
    /// Lists this worktree's submissions that need attention: those that are open, those whose outcome no `land` has
    /// shown, and failures that are unresolved.
    pub async fn list_outstanding(self) -> Result<Vec<Submission>> {
        let mut outstanding = Vec::new();

        for submission in self.queue.submissions()? {
            if submission.root != self.checkout.root {
                continue;
            }

            let is_outstanding = if submission.state.is_failed() && submission.is_reported() {
                self.is_unresolved(&submission).await?
            } else {
                submission.seen != Seen::Shown
            };
            if is_outstanding {
                outstanding.push(submission);
            }
        }
        Ok(outstanding)
    }

    /// Lists the submissions that need a new worker before this worktree can carry on: its own, those that it's stacked
    /// on, and those whose worktree is gone.
    pub fn list_interrupted(self) -> Result<Vec<Submission>> {
        let git = &self.checkout.git;

        // A failed submission's commits may have reached the target after all, and a worker has to finish that.
        for failed in self.queue.submissions()? {
            if failed.state.is_failed()
                && failed.is_settled
                && failed.root == self.checkout.root
                && matches!(failed.find_landing(git), Ok(Some(_)))
            {
                let by = failed.id.clone();
                self.queue.apply(&failed.id, Event::Deliver { by })?;
            }
        }

        let mut interrupted = Vec::new();
        for one in self.queue.submissions()? {
            if one.is_settled || self.queue.has_worker(&one.id) {
                continue;
            }
            // Its worker may have finished since the list was read.
            if self.queue.get(&one.id)?.is_settled {
                continue;
            }

            let is_ours = one.root == self.checkout.root || !one.root.exists();
            if is_ours || git.is_ancestor(&one.tip, &git.resolve_head()?)? {
                interrupted.push(one);
            }
        }
        Ok(interrupted)
    }

    /// Withdraws a submission, unless it's too late. A worker that's running notices, and gives the task back.
    pub async fn withdraw(self, id: &Id, reason: Withdrawal) -> Result<()> {
        // A failure's worker may still be on its way to the inbox.
        if self.queue.get(id)?.state.is_failed() {
            self.queue.wait_for_worker(id).await;
        }
        if !self.queue.apply(id, Event::Withdraw(reason))? || self.queue.has_worker(id) {
            return Ok(());
        }

        let submission = self.queue.get(id)?;
        if submission.is_settled {
            retire(self, &submission).await
        } else {
            settle(self, id, Duration::ZERO).await
        }
    }

    /// Records that `land` is showing an outcome. If the submission has landed, this moves its branch to the commit that
    /// it landed as, and returns a note if that could lose something.
    ///
    /// Only call this while the agent is waiting, since it updates the worktree.
    pub fn acknowledge(self, submission: &Submission) -> Result<Option<String>> {
        let Submission { id, branch, tip, .. } = submission;
        let obstacle = match &submission.state {
            State::Landed { commit, .. } => {
                follow(self.checkout, branch, [tip, commit]).unwrap_or_else(|error| Some(error.to_string()))
            }
            _ => None,
        };

        self.queue.mark_seen(id)?;
        Ok(obstacle.map(|why| {
            format!(
                "{branch} wasn't moved to the commit that landed, because {why}. You can keep working there; only what's \
                 new since {} will land next time",
                tip.short()
            )
        }))
    }

    /// Returns whether a failed submission's task is still open, or its branch still has the work.
    async fn is_unresolved(self, failed: &Submission) -> Result<bool> {
        let task = match &failed.options.task {
            Some(key) => self.find_task(key).await?,
            None => None,
        };

        Ok(match task.map(|task| task.status) {
            Some(TaskStatus::Cancelled) => false,
            Some(status) if !status.is_final() => true,
            _ => failed.lineage(self.checkout)? != Lineage::Left,
        })
    }
}
