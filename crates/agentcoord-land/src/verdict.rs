//! Decides how one `land` command responds to the outcomes of its worktree's submissions.
//!
//! A worktree can have several submissions, because an agent may queue a branch and carry on with the next. The command
//! has only one result, so it has to choose which outcome that is, and which ones it merely mentions.

use crate::context::LandContext;
use crate::error::Result;
use crate::submission::{LandingFailure, State, Submission};

impl LandContext<'_> {
    /// Returns whether the command should submit the branch again right away, instead of reporting a failure.
    pub fn should_resubmit(self, submission: &Submission) -> Result<bool> {
        let git = &self.checkout.git;
        if !submission.is_settled {
            return Ok(false);
        }

        let is_retryable = match submission.state {
            // The branch was amended or rebased while it waited, and its new version may well land.
            State::Failed(LandingFailure::Rewritten) => true,
            // Submitting again starts the rebase in which the agent resolves the conflict. If the agent has committed
            // more since, that rebase would include work that it hasn't asked to land.
            State::Failed(LandingFailure::Conflict(_)) => git.find_head()?.as_ref() == Some(&submission.tip),
            _ => false,
        };

        Ok(is_retryable
            && git.current_branch()?.as_ref() == Some(&submission.branch)
            && git.uncommitted_files(&[])?.is_empty())
    }

    /// Lists the worktree's other submissions that the command has to wait for and report.
    ///
    /// If the command has submitted nothing itself, that's all the outstanding ones, so an unresolved failure is
    /// reported every time. If it has, a failure that the agent already knows about mustn't spoil the new result.
    pub async fn list_due(self, has_submitted: bool) -> Result<Vec<Submission>> {
        let mut due = self.list_outstanding().await?;
        if has_submitted {
            due.retain(|one| one.state.is_landed() || one.is_unreported_background_work());
        }
        Ok(due)
    }

    /// Returns the name of the target branch, for use in messages.
    ///
    /// That's usually the configured target. But a task can name a target of its own, so if this worktree's latest
    /// submission has failed, the agent is still working towards the target of that submission.
    pub fn name_target(self) -> Result<String> {
        let submissions = self.queue.submissions()?;
        let latest = submissions.into_iter().rfind(|one| one.root == self.checkout.root);
        if let Some(latest) = latest
            && latest.state.is_failed()
        {
            return Ok(latest.target.branch);
        }

        // The target has the same name however commits reach it.
        let uses_pull_request = false;
        Ok(self.target(uses_pull_request)?.branch)
    }
}

impl Submission {
    /// Returns whether this outcome should at most be mentioned, instead of becoming the command's result.
    /// `has_succeeded` says whether the command already has a successful result.
    pub fn is_side_note(&self, has_succeeded: bool) -> bool {
        let is_old_news = self.is_reported() && !self.state.is_failed();
        let is_another_success = has_succeeded && self.state.is_landed() && self.is_settled;
        is_old_news || is_another_success
    }

    /// Returns whether the agent moved on without waiting for this submission, and has yet to hear how it ended.
    fn is_unreported_background_work(&self) -> bool {
        self.options.is_background && !self.is_reported()
    }
}
