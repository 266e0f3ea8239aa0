//! Deals with a task that changes the dependencies of a project that has no setup command.

use agentcoord_check::{describe_uninstalled, list_changed_manifests};
use agentcoord_git::RepoPath;
use agentcoord_land::{LandingFailure, State, Submission};
use agentcoord_util::text::summarize_paths;

use super::Job;
use crate::error::Result;

impl Job<'_> {
    /// Tells the person, in the report, and returns the remark. Even a check that has passed may have used old versions.
    pub(super) async fn remark_on_dependencies(&self, submission: &Submission) -> Option<String> {
        // An error mustn't change what becomes of the task.
        let manifests = self.list_uninstalled(submission).unwrap_or_default();
        if manifests.is_empty() {
            return None;
        }

        let remark = describe_uninstalled(&self.run.team.refs.checkout.root, &manifests);
        self.run.remark_on(&self.task, &self.mark, vec![remark.clone()]).await;
        Some(remark)
    }

    /// Tells the agent what it can do by itself, once the check has failed.
    pub(super) fn advise_on_dependencies(&self, submission: &Submission) -> Result<Option<String>> {
        let manifests = self.list_uninstalled(submission)?;
        if manifests.is_empty() {
            return Ok(None);
        }

        Ok(Some(format!(
            "The dependencies weren't installed for your changes to {}, because the project has no setup command. The \
             check only uses the ones in your worktree if you install them after your last edit to those files.",
            summarize_paths(&manifests)
        )))
    }

    fn list_uninstalled(&self, submission: &Submission) -> Result<Vec<RepoPath>> {
        let target = match &submission.state {
            State::Landed { .. } => submission.landed_on.as_ref(),
            State::Failed(LandingFailure::CheckFailed(failure)) if failure.review.is_none() => Some(&failure.onto),
            _ => None,
        };
        let git = &self.worktree.git;

        if self.run.team.recipe.setup.is_none()
            && let Some(target) = target
            && let Some(fork) = git.merge_base(target, &submission.tip)?
        {
            return Ok(list_changed_manifests(git, &fork, &submission.tip)?);
        }
        Ok(Vec::new())
    }
}
