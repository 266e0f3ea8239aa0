//! Follows the pull requests that we've opened but couldn't merge, typically because they need a review.
//!
//! Whatever a reviewer does to one, its state on GitHub decides. Until it's merged, its work can't land any other way.

use agentcoord_caller::Caller;
use agentcoord_git::{CommitId, Interrupt, branch_ref};

use crate::context::LandContext;
use crate::deliver::{GitHub, INQUIRY_LIMIT, pushed_ref};
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, has_landed, record_merge, share_commits};
use crate::submission::{State, Submission};
use crate::target::Delivery;

/// A pull request that was open when we last saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenPullRequest {
    /// Its URL.
    pub link: String,
    /// Where its branch was when that was last submitted.
    pub tip: CommitId,
    /// The command that submitted it, without the branch.
    pub command: String,
}

impl LandContext<'_> {
    /// Returns a branch's pull request, if that was open when we last saw it.
    ///
    /// This never fetches or writes, and only starts git if there is one. A fetched merge ends it, but git can't
    /// recognize a squash or a rebase on the server until the next landing has asked GitHub.
    pub fn find_open_pull_request(self, branch: &str) -> Result<Option<OpenPullRequest>> {
        let git = &self.checkout.git;
        let contents = self.queue.read()?;
        let of_branch = contents.submissions.iter().filter(|one| one.branch == branch);
        let mut open = of_branch.filter_map(|one| Some((one, one.open_pull_request()?)));
        let Some((submission, request)) = open.next_back() else {
            return Ok(None);
        };

        if let Some(remote) = submission.target.remote()
            && let Some(fetched) = git.find_commit(&submission.target.tracking_ref(remote))?
            && self.has_reached(&request.commit, &fetched)?
        {
            return Ok(None);
        }

        // The next run of a plan gets a branch of the same name, which has nothing to do with this pull request.
        let Some(tip) = git.find_commit(&branch_ref(branch))? else {
            return Ok(None);
        };
        if self.has_reached(&submission.tip, &tip)? {
            Ok(request.open_link.clone().map(|link| OpenPullRequest {
                link,
                tip: submission.tip.clone(),
                command: submission.options.command(),
            }))
        } else {
            Ok(None)
        }
    }

    /// Finds the latest submission that has pushed a branch to a pull request.
    pub fn find_last_push(self, branch: &str) -> Result<Option<Submission>> {
        let mut submissions = self.queue.submissions()?.into_iter();
        Ok(submissions.rfind(|one| one.branch == branch && one.pull_request.is_some()))
    }

    /// Asks GitHub whether a branch that we've pushed still has an open pull request, and returns its link. This works
    /// even if the local branch has been rewritten or deleted.
    pub fn confirm_open_pull_request(self, branch: &str) -> Result<Option<String>> {
        let Some(last) = self.find_last_push(branch)? else {
            return Ok(None);
        };
        let limit = &Interrupt::after(INQUIRY_LIMIT);
        let ask = |remote| -> Result<Option<String>> {
            let github = GitHub::for_remote(&self.checkout.git, remote, limit)?;
            let number = github.list(branch, limit)?.find_open(&last.target.branch);
            Ok(number.map(|number| github.link_to(number)))
        };

        match last.target.remote().map(ask) {
            Some(Ok(Some(link))) => Ok(Some(link)),
            Some(Ok(None)) => {
                // It may have been merged. If this fetch fails, the next landing finds that out.
                drop(last.target.fetch(&self.checkout.git, limit));
                self.forget_pull_request(branch).map(|()| None)
            }
            // If GitHub can't be reached, what we last saw stands.
            _ => Ok(last.pull_request.and_then(|request| request.open_link)),
        }
    }

    /// Stops treating a branch's pull request as open. A landing still asks GitHub, so this can't bypass a review.
    pub fn forget_pull_request(self, branch: &str) -> Result<()> {
        self.queue.update(|contents| {
            let of_branch = contents.submissions.iter_mut().filter(|one| one.branch == branch);
            for request in of_branch.filter_map(|one| one.pull_request.as_mut()) {
                request.open_link = None;
            }
        })
    }

    /// Like [`has_landed`], for a commit that git may have garbage-collected.
    fn has_reached(self, commit: &CommitId, tip: &CommitId) -> Result<bool> {
        let git = &self.checkout.git;
        Ok(git.find_commit(commit.as_str())?.is_some() && has_landed(git, commit, tip)?)
    }
}

/// What GitHub says about the pull request of an earlier submission.
#[derive(Clone, Copy)]
enum Status {
    OpenOrMerged,
    /// The pull request with this number was closed without being merged.
    Closed(u64),
    /// The branch was pushed, but no pull request was found for it.
    Missing,
}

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
            // An open submission has a worker to follow it, and a newer one has taken over the pull request.
            if submission.state.is_open() || has_newer_version(submission, &all) {
                continue;
            }

            // The ref exists from the moment that we push the branch until we know that it has landed.
            let name = pushed_ref(remote, &submission.branch);
            let Some(pushed) = git.find_commit(&name)? else {
                continue;
            };
            let Some(local) = git.find_commit(&branch_ref(&submission.target.branch))? else {
                continue;
            };

            // If it has reached the local target, there's nothing left to follow, unless it has only been merged here.
            let records = LandedCommits::load(git)?;
            if records.find_landed(git, &pushed, &local)?.is_some()
                && self.context.find_open_pull_request(&submission.branch)?.is_none()
            {
                self.context.forget_pull_request(&submission.branch)?;
                git.update_refs([(name, None)])?;
                continue;
            }

            // Asking GitHub is slow, so only do it if the caller's branch or task depends on the answer.
            let has_its_work = self.has_work_of(submission, &pushed, &records)?;
            let is_ours = submission.root == self.context.checkout.root || self.find_heir(submission).await?.is_some();
            let concerns_caller = has_its_work || (is_ours && submission.state.is_failed());
            if !concerns_caller {
                continue;
            }

            let status = self.follow(submission, remote, &pushed).await?;
            if has_its_work {
                is_required |= self.requires_pull_request(submission, status)?;
            }
        }
        Ok(is_required)
    }

    /// Returns whether the branch that's checked out has any of the work in a submission's pull request.
    fn has_work_of(&self, submission: &Submission, pushed: &CommitId, records: &LandedCommits) -> Result<bool> {
        // A team's tasks land on a branch that may have a pull request of its own. They contain its work, but landing
        // them there doesn't bypass its review.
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
        // What we pushed may be a rebased or squashed version of the branch's commits.
        for commit in git.rev_list(&head, landed.iter())? {
            if records.find_landed(git, &commit.id, pushed)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a branch that has some of a submission's work has to land through a pull request too.
    fn requires_pull_request(&self, submission: &Submission, status: Status) -> Result<bool> {
        let is_given_up = matches!(submission.state, State::Withdrawn(_));

        match status {
            Status::OpenOrMerged => Ok(true),
            Status::Missing => Ok(false),
            // A reviewer has turned the work down, so the caller has to withdraw it or ask for another pull request.
            Status::Closed(_) if is_given_up || self.wants_one => Ok(false),
            Status::Closed(number) => Err(LandError::PullRequestClosed(number)),
        }
    }

    /// Asks GitHub about the pull request that has `pushed`, and records the merge if there has been one.
    async fn follow(&self, submission: &Submission, remote: &str, pushed: &CommitId) -> Result<Status> {
        let git = &self.context.checkout.git;
        let limit = &self.context.time_limit();
        let listing = GitHub::for_remote(git, remote, limit)?.list(&submission.branch, limit)?;

        // Earlier releases didn't record the number, so fall back on the commit, and then on the branch's name.
        let recorded = self.find_recorded_number(pushed)?;
        let Some(number) = recorded.or_else(|| listing.find_at(pushed)) else {
            return Ok(match listing.find_open(&submission.target.branch) {
                Some(_) => Status::OpenOrMerged,
                None => Status::Missing,
            });
        };
        if listing.is_closed(number) {
            self.context.forget_pull_request(&submission.branch)?;
            return Ok(Status::Closed(number));
        }

        // If GitHub has squashed or rebased it, git can't tell that its commits have landed.
        if let Some(merged) = listing.find_merge(number) {
            submission.target.fetch(git, limit)?;
            if git.find_commit(merged.as_str())?.is_some() {
                record_merge(git, pushed, merged)?;
            }
            self.context.forget_pull_request(&submission.branch)?;
            self.pass_to_heir(submission).await?;
        }
        Ok(Status::OpenOrMerged)
    }

    /// Finds the number of the latest pull request that we pushed a commit to.
    fn find_recorded_number(&self, pushed: &CommitId) -> Result<Option<u64>> {
        let submissions = self.context.queue.submissions()?;
        let mut requests = submissions.into_iter().filter_map(|one| one.pull_request);
        let latest = requests.rfind(|request| request.commit == *pushed);
        Ok(latest.map(|request| request.number))
    }

    /// Makes a submission the caller's own if the caller has taken over its task, so that it can complete the task.
    async fn pass_to_heir(&self, submission: &Submission) -> Result<()> {
        let Some(heir) = self.find_heir(submission).await? else {
            return Ok(());
        };

        self.context.queue.update_one(&submission.id, |stored| {
            stored.agent = Some(heir.name.clone());
            stored.root.clone_from(&self.context.checkout.root);
            stored.claim = None;
        })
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

/// Returns whether a submission's branch has since been submitted to the same target again.
fn has_newer_version(submission: &Submission, all: &[Submission]) -> bool {
    let mut later = all.iter().filter(|other| other.queued_at > submission.queued_at);
    later.any(|other| other.branch == submission.branch && other.target == submission.target)
}
