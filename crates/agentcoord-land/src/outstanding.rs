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
        self.reopen_landed_failures()?;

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

    /// Reopens this worktree's failed submissions whose commits have reached the target after all, as when a person has
    /// merged the pull request. A worker then finishes the landing.
    fn reopen_landed_failures(self) -> Result<()> {
        for one in self.queue.submissions()? {
            let is_own_failure = one.state.is_failed() && one.is_settled && one.root == self.checkout.root;

            // If git can't tell, perhaps because the target has been deleted, the failure simply stands.
            if is_own_failure && matches!(one.find_landing(&self.checkout.git), Ok(Some(_))) {
                let by = one.id.clone();
                self.queue.apply(&one.id, Event::Deliver { by })?;
            }
        }
        Ok(())
    }

    /// Withdraws a submission, unless it's too late. A worker that's running notices, and gives the task back.
    pub async fn withdraw(self, id: &Id, reason: Withdrawal) -> Result<()> {
        // The worker may be about to post the failure to the inbox. Let it finish, so that we can take that out again.
        if self.queue.get(id)?.state.is_failed() {
            self.queue.wait_for_worker(id).await;
        }

        let is_withdrawn = self.queue.apply(id, Event::Withdraw(reason))?;
        if !is_withdrawn || self.queue.has_worker(id) {
            return Ok(());
        }

        // There's no worker to clean up, so do it here.
        let submission = self.queue.get(id)?;
        if submission.is_settled {
            retire(self, &submission).await
        } else {
            settle(self, id, Duration::ZERO).await
        }
    }

    /// Records that `land` is showing an outcome. If the submission has landed, this moves its branch to the commit
    /// that it landed as, and returns a note if that could lose something.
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
