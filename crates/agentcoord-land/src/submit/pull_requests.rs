//! Follows the pull requests that we've opened but couldn't merge, typically because they need a review.
//!
//! Whatever a reviewer does to one, its state on GitHub decides. Until it's merged, its work can't land any other way.

use agentcoord_caller::Caller;
use agentcoord_git::{CommitId, branch_ref};

use crate::context::LandContext;
use crate::deliver::{GitHub, pushed_ref};
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, record_merge, share_commits};
use crate::submission::{State, Submission};
use crate::target::Delivery;

/// Someone who's about to land the branch that's checked out.
pub(super) struct Inquiry<'a> {
    pub(super) context: LandContext<'a>,
    pub(super) caller: Option<&'a Caller>,
    pub(super) branch: Option<&'a str>,
    /// Whether they've asked for a pull request.
    pub(super) wants_one: bool,
}

impl Inquiry<'_> {
    /// Records the merges that concern the caller. Returns whether the branch has to land through a pull request.
    pub(super) async fn follow_pull_requests(&self) -> Result<bool> {
        let git = &self.context.checkout.git;
        let all = self.context.queue.submissions()?;
        let mut is_required = false;

        for submission in &all {
            let Delivery::PullRequest(remote) = &submission.target.delivery else {
                continue;
            };
            let is_newer = |other: &Submission| {
                other.branch == submission.branch
                    && other.target == submission.target
                    && other.queued_at > submission.queued_at
            };
            let name = pushed_ref(remote, &submission.branch);
            if submission.state.is_open() || all.iter().any(is_newer) {
                continue;
            }
            let Some(pushed) = git.find_commit(&name)? else {
                continue;
            };
            let Some(local) = git.find_commit(&branch_ref(&submission.target.branch))? else {
                continue;
            };

            let records = LandedCommits::load(git)?;
            if records.find_landed(git, &pushed, &local)?.is_some() {
                git.update_refs([(name, None)])?;
                continue;
            }

            let has_its_work = self.has_work_of(submission, &pushed, &records)?;
            let is_ours = submission.root == self.context.checkout.root || self.find_heir(submission).await?.is_some();
            if has_its_work || (is_ours && submission.state.is_failed()) {
                is_required |= self.follow(submission, remote, &pushed, has_its_work).await?;
            }
        }
        Ok(is_required)
    }

    /// Returns whether the branch that's checked out has any of the work in a submission's pull request.
    fn has_work_of(&self, submission: &Submission, pushed: &CommitId, records: &LandedCommits) -> Result<bool> {
        // A team's tasks have the work of the branch that they land on, which gets nothing past its review.
        if self.context.target(false)?.branch == submission.branch {
            return Ok(false);
        }
        if self.branch == Some(&submission.branch) {
            return Ok(true);
        }

        let git = &self.context.checkout.git;
        let head = git.resolve_head()?;
        let landed = submission.target.tips(git)?;
        if share_commits(git, [&head, &submission.tip], &landed)? {
            return Ok(true);
        }
        for commit in git.rev_list(&head, landed.iter())? {
            if records.find_landed(git, &commit.id, pushed)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Asks GitHub about the pull request that has `pushed`. Returns whether the branch has to use one too.
    async fn follow(
        &self,
        submission: &Submission,
        remote: &str,
        pushed: &CommitId,
        has_its_work: bool,
    ) -> Result<bool> {
        let LandContext { checkout, queue, .. } = self.context;
        let git = &checkout.git;
        let limit = &self.context.time_limit();
        let listing = GitHub::for_remote(git, remote, limit)?.list(&submission.branch, limit)?;

        // Earlier releases didn't record the number.
        let mut recorded = queue.submissions()?.into_iter().filter_map(|one| one.pull_request);
        let number = recorded
            .rfind(|request| request.commit == *pushed)
            .map(|request| request.number);
        let Some(number) = number.or_else(|| listing.find_at(pushed)) else {
            return Ok(has_its_work && listing.find_open(&submission.target.branch).is_some());
        };

        if listing.is_closed(number) {
            let is_given_up = matches!(submission.state, State::Withdrawn(_));
            return if has_its_work && !is_given_up && !self.wants_one {
                Err(LandError::PullRequestClosed(number))
            } else {
                Ok(false)
            };
        }

        // If GitHub has squashed or rebased it, git can't tell that its commits have landed.
        if let Some(merged) = listing.find_merge(number) {
            submission.target.fetch(git, limit)?;
            if git.find_commit(merged.as_str())?.is_some() {
                record_merge(git, pushed, merged)?;
            }
            if let Some(heir) = self.find_heir(submission).await? {
                queue.update_one(&submission.id, |stored| {
                    stored.agent = Some(heir.name.clone());
                    stored.root.clone_from(&checkout.root);
                    stored.claim = None;
                })?;
            }
        }
        Ok(has_its_work)
    }

    /// Returns the caller if it has claimed the task of a failed submission again, as after its agent has left.
    async fn find_heir(&self, submission: &Submission) -> Result<Option<&Caller>> {
        if !submission.state.is_failed() {
            return Ok(None);
        }
        let (Some(caller), Some(claim)) = (self.caller, &submission.claim) else {
            return Ok(None);
        };

        let task = self.context.find_task(&claim.key).await?;
        let is_heir =
            task.is_some_and(|task| task.session.as_ref() == Some(&caller.session) && task.token != Some(claim.token));
        Ok(is_heir.then_some(caller))
    }
}
