//! Lands one branch through a pull request.

use std::time::{Duration, Instant};

use agentcoord_git::{CommitId, Git, Interrupt, branch_ref};

use super::github::{GitHub, Listing};
use super::push::{INQUIRY_LIMIT, push_branch};
use super::readiness::Readiness;
use crate::error::{LandError, Result};
use crate::history::LandedCommits;
use crate::submission::PushedRequest;
use crate::target::{Target, TargetState};

/// Right after a push or another merge, GitHub may refuse a merge for a moment, or take a moment to show one.
const ATTEMPTS: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long CI may take to report that it has started.
const MAX_CHECKS_DELAY: Duration = Duration::from_secs(30);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(15);
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What came of asking GitHub to merge a pull request.
enum MergeResponse {
    /// GitHub has merged it, or has queued the merge.
    Accepted,
    /// `gh` has failed, possibly after the server had merged.
    Failed(Box<LandError>),
    /// Someone else moved the target first, so our check no longer applies.
    TargetMoved,
}

/// A branch that has passed the check, and is to be pushed, opened as a pull request and merged.
pub(crate) struct PullRequest<'a> {
    pub(crate) git: &'a Git,
    pub(crate) target: &'a Target,
    pub(crate) remote: &'a str,
    pub(crate) branch: &'a str,
    /// The commit that was queued.
    pub(crate) tip: &'a CommitId,
    /// The commit that has passed the check.
    pub(crate) commit: &'a CommitId,
    pub(crate) title: Option<&'a str>,
    pub(crate) description: Option<&'a str>,
    /// The descriptions that the branch has been submitted with. Any other is a person's, and stays.
    pub(crate) own_descriptions: Vec<String>,
    pub(crate) interrupt: &'a Interrupt,
    /// How long to wait for its CI.
    pub(crate) max_wait: Duration,
}

impl PullRequest<'_> {
    /// Returns the target's new commit on the remote, or `None` if someone else moved it before we could merge.
    /// `on_open` gets the pull request once it has our commit, along with any warning. `on_wait` gets its number if its
    /// CI has to finish first.
    pub(crate) async fn land(
        &self,
        state: &TargetState,
        on_open: impl Fn(PushedRequest, Option<String>) -> Result<()>,
        on_wait: impl Fn(u64) -> Result<()>,
    ) -> Result<Option<CommitId>> {
        let github = GitHub::for_remote(self.git, self.remote, self.interrupt)?;
        // Nothing is pushed unless gh works. A reviewer may also have merged an earlier version during the check.
        let earlier = github.list(self.branch, self.interrupt)?;
        if self.has_target_moved(state)? {
            return Ok(None);
        }
        self.push(&earlier)?;

        let listing = self.ensure_open(&github, &state.base)?;
        let not_found = || LandError::PullRequest("gh opened a pull request, but GitHub doesn't list it".to_owned());
        let number = listing.find_open(&self.target.branch).ok_or_else(not_found)?;
        let link = github.link_to(number);
        let pushed = PushedRequest {
            number,
            commit: self.commit.clone(),
            open_link: Some(link.clone()),
        };
        on_open(pushed, self.refresh_description(&github, &earlier))?;

        let readiness = self.wait_for_checks(&github, number, on_wait).await?;
        let response = match readiness {
            // A person has merged it while we were waiting.
            Readiness::Merged => MergeResponse::Accepted,
            _ => self.request_merge(&github, number, listing.merge_method(), state)?,
        };

        // Neither success nor failure proves anything, so look at what has really happened, even after a cancel.
        let inquiry = Interrupt::after(INQUIRY_LIMIT);
        match response {
            MergeResponse::TargetMoved => Ok(None),
            MergeResponse::Failed(error) => match (self.confirm_merge(&github, number, state, &inquiry)?, *error) {
                (Some(commit), _) => Ok(Some(commit)),
                (None, LandError::PullRequest(reason)) => Err(LandError::PullRequestBlocked {
                    link,
                    reason,
                    needs_review: readiness == Readiness::NeedsReview,
                }),
                (None, error) => Err(error),
            },
            MergeResponse::Accepted => {
                for _ in 0..ATTEMPTS {
                    if let Some(commit) = self.confirm_merge(&github, number, state, &inquiry)? {
                        return Ok(Some(commit));
                    }
                    std::thread::sleep(RETRY_DELAY);
                }
                let repository = github.full_name();
                Err(LandError::PullRequestNotMerged { number, repository })
            }
        }
    }

    /// Opens a pull request unless the branch already has one, and returns the branch's pull requests.
    fn ensure_open(&self, github: &GitHub, base: &CommitId) -> Result<Listing> {
        let listing = github.list(self.branch, self.interrupt)?;
        if listing.find_open(&self.target.branch).is_some() {
            return Ok(listing);
        }

        let (title, body) = self.describe(base)?;
        let title = self.title.unwrap_or(&title);
        let body = self.description.unwrap_or(&body);
        github.create([self.branch, &self.target.branch], title, body, self.interrupt)?;
        github.list(self.branch, self.interrupt)
    }

    /// Updates the description of a pull request that was open before the push. Returns a warning if it stays as it was.
    fn refresh_description(&self, github: &GitHub, earlier: &Listing) -> Option<String> {
        let number = earlier.find_open(&self.target.branch)?;
        let description = self.description?;
        if earlier.has_description(number, description) {
            return None;
        }

        let is_ours = |text: &String| earlier.has_description(number, text);
        let reason = if self.own_descriptions.iter().any(is_ours) {
            let updated = github.set_description(number, description, self.interrupt);
            updated.err()?.to_string()
        } else {
            "someone has edited it, or another clone wrote it".to_owned()
        };
        Some(format!(
            "the description of pull request #{number} wasn't updated: {reason}"
        ))
    }

    /// Asks GitHub to merge the pull request, and asks again if GitHub hasn't caught up with a recent push.
    fn request_merge(&self, github: &GitHub, number: u64, method: &str, state: &TargetState) -> Result<MergeResponse> {
        let mut attempt = 1;
        loop {
            if self.has_target_moved(state)? {
                return Ok(MergeResponse::TargetMoved);
            }

            tracing::info!("merging pull request #{number}");
            match github.merge(number, method, self.commit, self.interrupt) {
                Ok(()) => return Ok(MergeResponse::Accepted),
                Err(error) if is_transient(&error) && attempt < ATTEMPTS => std::thread::sleep(RETRY_DELAY),
                Err(error) => return Ok(MergeResponse::Failed(Box::new(error))),
            }
            attempt += 1;
        }
    }

    /// Returns the target's new commit, provided that GitHub lists the pull request as merged and the target has moved.
    fn confirm_merge(
        &self,
        github: &GitHub,
        number: u64,
        state: &TargetState,
        interrupt: &Interrupt,
    ) -> Result<Option<CommitId>> {
        let is_merged = github.list(self.branch, interrupt)?.find_merge(number).is_some();
        let now = self.fetch_target(interrupt)?;

        if is_merged && Some(&now) != state.remote.as_ref() {
            Ok(Some(now))
        } else {
            Ok(None)
        }
    }

    /// Waits for as long as unfinished CI may be what keeps the pull request from being merged.
    async fn wait_for_checks(
        &self,
        github: &GitHub,
        number: u64,
        on_wait: impl Fn(u64) -> Result<()>,
    ) -> Result<Readiness> {
        let started = Instant::now();
        let mut interval = RETRY_DELAY;
        let mut readiness = Readiness::Decided;

        loop {
            // A token may lack the right to read checks, and a connection may drop. What we last knew then stands.
            match github.read_status(number, self.interrupt) {
                Ok(status) => readiness = status.judge(self.commit),
                Err(error) => tracing::info!("could not read the checks of pull request #{number}: {error}"),
            }

            match readiness {
                Readiness::Closed => return Err(LandError::PullRequestClosed(number)),
                Readiness::ChecksPending if started.elapsed() >= self.max_wait => {
                    let repository = github.full_name();
                    return Err(LandError::PullRequestPending { number, repository });
                }
                Readiness::ChecksPending => on_wait(number)?,
                Readiness::NoChecksYet if started.elapsed() < MAX_CHECKS_DELAY.min(self.max_wait) => {}
                _ => return Ok(readiness),
            }

            let next_look = Instant::now() + interval;
            while Instant::now() < next_look {
                if self.interrupt.is_cancelled() {
                    return Err(LandError::Cancelled);
                }
                tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
            }
            interval = MAX_POLL_INTERVAL.min(interval * 2);
        }
    }

    /// Replaces the branch on the remote, unless it has commits that we've never had, and that none of its `earlier`
    /// pull requests has merged. By default, GitHub keeps a branch after merging it.
    fn push(&self, earlier: &Listing) -> Result<()> {
        let git = self.git;
        let name = branch_ref(self.branch);
        let last_pushed = pushed_ref(self.remote, self.branch);

        let url = git.command(["remote", "get-url", "--push", "--", self.remote]).text()?;
        let advertised = git
            .command(["ls-remote", "--", &url, &name])
            .until(self.interrupt)
            .text()?;
        let theirs = advertised
            .lines()
            .find_map(|line| line.strip_suffix(&format!("\t{name}")));
        let theirs = theirs.map(CommitId::parse).transpose()?;

        if let Some(theirs) = &theirs
            && git.find_commit(&last_pushed)?.as_ref() != Some(theirs)
            && !earlier.was_merged_at(theirs)
            && !self.is_known(theirs)?
        {
            return Err(LandError::RemoteBranchChanged {
                branch: self.branch.into(),
                remote: self.remote.into(),
            });
        }

        push_branch(
            git,
            self.remote,
            self.branch,
            theirs.as_ref(),
            self.commit,
            self.interrupt,
        )?;
        Ok(git.update_refs([(last_pushed, Some(self.commit))])?)
    }

    /// Returns whether a commit has landed, or has been on the local branch.
    fn is_known(&self, commit: &CommitId) -> Result<bool> {
        let git = self.git;
        if git.find_commit(commit.as_str())?.is_none() {
            return Ok(false);
        }
        if LandedCommits::load(git)?
            .find_landed(git, commit, self.commit)?
            .is_some()
        {
            return Ok(true);
        }

        let name = branch_ref(self.branch);
        let reflog = if git.find_commit(&name)?.is_some() {
            git.reflog(&name)?
        } else {
            Vec::new()
        };
        let former_tips = reflog.iter().map(|(tip, _)| tip).chain([self.tip, self.commit]);
        Ok(git.rev_list(commit, former_tips)?.is_empty())
    }

    /// Returns a title and a body: the message of a single commit, or else the branch's name and a list of subjects.
    fn describe(&self, base: &CommitId) -> Result<(String, String)> {
        let mut messages = Vec::new();
        for commit in self.git.rev_list(self.commit, [base])? {
            let is_merge = commit.parents.len() > 1;
            if !is_merge {
                messages.push(self.git.messages([&commit.id])?);
            }
        }

        if let [message] = messages.as_slice()
            && !message.is_empty()
        {
            let (title, body) = message.split_once('\n').unwrap_or((message, ""));
            return Ok((title.to_owned(), body.trim().to_owned()));
        }
        let subjects = messages.iter().filter_map(|message| message.lines().next());
        Ok((
            self.branch.to_owned(),
            subjects.map(|subject| format!("- {subject}\n")).collect(),
        ))
    }

    /// Fetches the target, and returns whether it has moved on the remote since `state` was read.
    fn has_target_moved(&self, state: &TargetState) -> Result<bool> {
        Ok(Some(self.fetch_target(self.interrupt)?) != state.remote)
    }

    fn fetch_target(&self, interrupt: &Interrupt) -> Result<CommitId> {
        self.target.fetch(self.git, interrupt)?;
        Ok(self.git.resolve(&self.target.tracking_ref(self.remote))?)
    }
}

/// Recognizes "Base branch was modified" and "Head branch was modified". GitHub has no error code for them.
fn is_transient(error: &LandError) -> bool {
    matches!(error, LandError::PullRequest(message) if message.contains("branch was modified"))
}

/// Names the ref that holds what we last pushed to a branch, until that has landed. Slashes are escaped, because git
/// can't have refs for both `fix` and `fix/login`.
pub(crate) fn pushed_ref(remote: &str, branch: &str) -> String {
    format!(
        "refs/agentcoord/pushed/{remote}/{}",
        branch.replace('%', "%25").replace('/', "%2F")
    )
}
