//! Decides what one `land` command makes of the outcomes that it finds: whether to submit again, and which one counts.

use crate::context::LandContext;
use crate::error::Result;
use crate::submission::{LandingFailure, State, Submission};

impl LandContext<'_> {
    /// Returns whether another attempt would get further: by starting the rebase for a conflict, or with the new version
    /// of a rewritten branch. A conflict isn't mixed up with newer work.
    pub fn should_resubmit(self, submission: &Submission) -> Result<bool> {
        let git = &self.checkout.git;
        if !submission.is_settled {
            return Ok(false);
        }

        let is_retryable = match submission.state {
            State::Failed(LandingFailure::Rewritten) => true,
            State::Failed(LandingFailure::Conflict(_)) => git.find_head()?.as_ref() == Some(&submission.tip),
            _ => false,
        };

        Ok(is_retryable
            && git.current_branch()?.as_ref() == Some(&submission.branch)
            && git.uncommitted_files(&[])?.is_empty())
    }

    /// Lists the worktree's other submissions that the command has to answer for.
    ///
    /// If it has landed something new, a failure only counts if it happened in the background, and the agent has yet to
    /// hear of it. Otherwise any failure that's unresolved counts, however often it has been mentioned.
    pub async fn list_due(self, has_submitted: bool) -> Result<Vec<Submission>> {
        let mut due = self.list_outstanding().await?;
        if has_submitted {
            due.retain(|one| one.state.is_landed() || (one.options.is_background && !one.is_reported()));
        }
        Ok(due)
    }

    /// Returns the name of the target. A branch whose task has one of its own has been submitted for that.
    pub fn name_target(self) -> Result<String> {
        let is_current = |one: &Submission| one.root == self.checkout.root && one.state.is_failed();
        match self.queue.submissions()?.pop().filter(is_current) {
            Some(latest) => Ok(latest.target.branch),
            None => Ok(self.target(false)?.branch),
        }
    }
}

impl Submission {
    /// Returns whether its outcome leaves the command's result as it is, given whether that's a success already.
    pub fn is_side_note(&self, has_succeeded: bool) -> bool {
        let is_old_news = self.is_reported() && !self.state.is_failed();
        let is_another_success = has_succeeded && self.state.is_landed() && self.is_settled;
        is_old_news || is_another_success
    }
}
