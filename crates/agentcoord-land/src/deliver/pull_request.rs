//! Lands one branch through a pull request.

use std::time::{Duration, Instant};

use agentcoord_git::{CommitId, Git, Interrupt, branch_ref};

use super::github::GitHub;
use super::push::{INQUIRY_LIMIT, push_branch};
use super::readiness::Readiness;
use crate::error::{LandError, Result};
use crate::history::LandedCommits;
use crate::target::{Target, TargetState};

/// Right after a push or another merge, GitHub may refuse a merge for a moment, or take a moment to show one.
const ATTEMPTS: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long CI may take to report that it has started.
const MAX_CHECKS_DELAY: Duration = Duration::from_secs(30);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(15);
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(250);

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
    pub(crate) interrupt: &'a Interrupt,
    /// How long to wait for its CI.
    pub(crate) max_wait: Duration,
}

impl PullRequest<'_> {
    /// Returns the target's new commit on the remote, or `None` if someone else moved it before we could merge.
    /// `on_open` gets the pull request's number once it has our commit, and `on_wait` gets it if its CI has to finish first.
    pub(crate) async fn land(
        &self,
        state: &TargetState,
        on_open: impl Fn(u64) -> Result<()>,
        on_wait: impl Fn(u64) -> Result<()>,
    ) -> Result<Option<CommitId>> {
        let github = GitHub::for_remote(self.git, self.remote, self.interrupt)?;
        // Nothing is pushed unless gh works. A reviewer may also have merged an earlier version during the check.
        github.list(self.branch, self.interrupt)?;
        if Some(self.fetch_target(self.interrupt)?) != state.remote {
            return Ok(None);
        }
        self.push()?;

        let mut listing = github.list(self.branch, self.interrupt)?;
        if listing.find_open(&self.target.branch).is_none() {
            let (title, body) = self.describe(&state.base)?;
            let title = self.title.unwrap_or(&title);
            let body = self.description.unwrap_or(&body);
            github.create([self.branch, &self.target.branch], title, body, self.interrupt)?;
            listing = github.list(self.branch, self.interrupt)?;
        }
        let not_found = || LandError::PullRequest("gh opened a pull request, but GitHub doesn't list it".to_owned());
        let number = listing.find_open(&self.target.branch).ok_or_else(not_found)?;
        on_open(number)?;

        let readiness = self.wait_for_checks(&github, number, on_wait).await?;

        let mut merged = Ok(());
        for attempt in 1..=ATTEMPTS {
            // A person was quicker.
            if readiness == Readiness::Merged {
                break;
            }
            if Some(self.fetch_target(self.interrupt)?) != state.remote {
                return Ok(None);
            }

            tracing::info!("merging pull request #{number}");
            merged = github.merge(number, listing.merge_method(), self.commit, self.interrupt);
            // GitHub has no error code for these.
            let is_transient =
                matches!(&merged, Err(LandError::PullRequest(message)) if message.contains("branch was modified"));
            if !is_transient || attempt == ATTEMPTS {
                break;
            }
            std::thread::sleep(RETRY_DELAY);
        }

        // `gh` also succeeds when it has only queued the merge, and may fail after the server has merged.
        let inquiry = Interrupt::after(INQUIRY_LIMIT);
        for _ in 0..if merged.is_ok() { ATTEMPTS } else { 1 } {
            let is_merged = github.list(self.branch, &inquiry)?.find_merge(number).is_some();
            let now = self.fetch_target(&inquiry)?;
            if is_merged && Some(&now) != state.remote.as_ref() {
                return Ok(Some(now));
            }
            if merged.is_ok() {
                std::thread::sleep(RETRY_DELAY);
            }
        }
        merged.and(Err(LandError::PullRequestNotMerged {
            number,
            repository: github.full_name(),
        }))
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
                Readiness::NoChecksYet | Readiness::Decided | Readiness::Merged => return Ok(readiness),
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

    /// Replaces the branch on the remote, unless it has commits that we've never had.
    fn push(&self) -> Result<()> {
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
        for commit in self
            .git
            .rev_list(self.commit, [base])?
            .iter()
            .filter(|commit| commit.parents.len() < 2)
        {
            messages.push(self.git.messages([&commit.id])?);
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

    fn fetch_target(&self, interrupt: &Interrupt) -> Result<CommitId> {
        self.target.fetch(self.git, interrupt)?;
        Ok(self.git.resolve(&self.target.tracking_ref(self.remote))?)
    }
}

/// Names the ref that holds what we last pushed to a branch, until that has landed. Slashes are escaped, because git
/// can't have refs for both `fix` and `fix/login`.
pub(crate) fn pushed_ref(remote: &str, branch: &str) -> String {
    format!(
        "refs/agentcoord/pushed/{remote}/{}",
        branch.replace('%', "%25").replace('/', "%2F")
    )
}
