//! Tells an agent what has become of the submissions that it didn't wait for, and how to fix a failure.

use std::path::Path;
use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord_git::{Checkout, CommitId};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::text::summarize_paths;

use crate::branch::{find_free_name, find_way_back};
use crate::error::Result;
use crate::queue::Queue;
use crate::submission::{Claim, LandingFailure, ReviewFailure, Seen, State, Submission, Withdrawal};

/// How long to wait for a worker that's settling a submission. The agent may already have noticed that its task has
/// changed, so it should hear why now rather than next time.
const SETTLE_WAIT: Duration = Duration::from_secs(2);

/// Who is about to hear the outcomes.
#[derive(Clone, Copy, Debug)]
pub struct Listener<'a> {
    /// The agent's names. There are none for a person, who hears of the landings that no agent queued from `root`.
    pub names: &'a [&'a str],
    /// The root of the checkout that it's in.
    pub root: &'a Path,
}

/// The outcomes that one listener has yet to hear. Finding that there are none starts no git.
#[derive(Debug)]
pub struct Reports<'a> {
    /// The queue.
    pub queue: &'a Queue,
    /// The listener.
    pub listener: Listener<'a>,
}

impl Reports<'_> {
    /// Returns whether there's any news other than a successful landing.
    pub fn has_failure(&self) -> Result<bool> {
        Ok(self.list_ready()?.iter().any(|one| !one.state.is_landed()))
    }

    /// Resolves once one of the listener's submissions has failed.
    pub async fn wait_for_failure(&self) -> Result<()> {
        // With nothing in the queue, nothing can fail.
        if self.list_unheard()?.is_empty() {
            return std::future::pending().await;
        }

        // A later submission can fail first, so look again whenever the queue changes.
        let mut feed = self.queue.follow()?;
        while !self.has_failure()? {
            drop(feed.latest.changed().await);
        }
        Ok(())
    }

    /// Describes the outcomes, and marks them as heard. Concurrent callers never get the same one.
    pub fn take(&self) -> Result<Vec<String>> {
        let mut lines = Vec::new();

        for submission in self.list_ready()? {
            // Describe it first, so that an error doesn't lose it.
            let report = self.describe(&submission)?;
            if self.mark_heard(&submission)? {
                lines.extend(report);
            }
        }
        Ok(lines)
    }

    fn list_unheard(&self) -> Result<Vec<Submission>> {
        let Listener { names, root } = self.listener;
        let is_own = |one: &Submission| match &one.agent {
            Some(agent) => names.contains(&agent.as_str()),
            None => names.is_empty() && one.root == root,
        };

        let mut unheard = self.queue.submissions()?;
        unheard.retain(|one| one.seen == Seen::Nothing && is_own(one));
        Ok(unheard)
    }

    /// Lists the submissions that there's news about: they're settled, or their worker was killed.
    fn list_ready(&self) -> Result<Vec<Submission>> {
        let mut ready = Vec::new();

        for submission in self.list_unheard()? {
            if submission.is_settled {
                ready.push(submission);
                continue;
            }

            // It has an outcome, so its worker is about to settle it.
            if !submission.state.is_open() {
                self.queue.block_on_worker(&submission.id, SETTLE_WAIT);
            }
            let is_yet_to_start = submission.process == 0;
            if is_yet_to_start || self.queue.has_worker(&submission.id) {
                continue;
            }

            // The worker is gone. It has either settled the submission since we read it, or been killed.
            let latest = self.queue.get(&submission.id)?;
            if latest.is_settled || !latest.is_interruption_reported {
                ready.push(latest);
            }
        }
        Ok(ready)
    }

    /// Records that the listener has heard the news about a submission. Returns false if someone else got there first.
    fn mark_heard(&self, submission: &Submission) -> Result<bool> {
        self.queue.update(|contents| {
            let Some(stored) = contents.find_mut(&submission.id) else {
                return false;
            };

            // An interruption isn't an outcome, so the listener will hear of this submission again.
            if !submission.is_settled {
                let is_news = !stored.is_interruption_reported;
                stored.is_interruption_reported = true;
                return is_news;
            }

            let is_news = stored.seen == Seen::Nothing;
            if is_news {
                stored.seen = Seen::Mentioned;
            }
            is_news
        })
    }

    /// Describes an outcome, followed by its details and the steps that fix it.
    fn describe(&self, submission: &Submission) -> Result<Vec<String>> {
        if !submission.is_settled {
            return Ok(vec![describe_interruption(submission)]);
        }

        let mut lines = vec![describe_outcome(submission)];
        lines.extend(list_details(submission).iter().map(|detail| format!("  {detail}")));
        lines.extend(list_steps(self.listener.root, submission)?);
        Ok(lines)
    }
}

impl Queue {
    /// Lists the tasks that `agent` has handed to the queue, each with the branch that's on its way.
    pub fn queued_tasks(&self, agent: &str) -> Result<Vec<(Claim, String)>> {
        let mut open = self.submissions()?;
        open.retain(|one| !one.is_settled && one.agent.as_deref() == Some(agent));

        let with_claim = |one: Submission| Some((one.claim?, one.branch));
        Ok(open.into_iter().filter_map(with_claim).collect())
    }

    /// Finds the latest submission that was made under a claim.
    pub fn find_by_claim(&self, task: &str, token: Token) -> Result<Option<Submission>> {
        let is_same = |claim: &Claim| claim.key == task && claim.token == token;
        let mut submissions = self.submissions()?.into_iter();
        Ok(submissions.rfind(|one| one.claim.as_ref().is_some_and(is_same)))
    }
}

/// Says in one line what has become of a submission.
pub fn describe_outcome(submission: &Submission) -> String {
    let Submission { branch, target, .. } = submission;
    let onto = &target.branch;

    let why = match &submission.state {
        State::Queued | State::Checking { .. } | State::Delivering { .. } => {
            return format!("{branch} hasn't landed yet");
        }
        State::Landed { commit, .. } => return describe_landing(submission, commit),
        State::Failed(failure) => explain_failure(failure, onto),
        State::Replaced { .. } => "a newer version has taken its place".to_owned(),
        State::Withdrawn(Withdrawal::NothingToLand) => format!("{onto} already has the same changes"),
        State::Withdrawn(Withdrawal::Cancelled) => "it was cancelled".to_owned(),
        State::Withdrawn(Withdrawal::TaskCancelled) => "its task was cancelled".to_owned(),
    };
    format!("{branch} didn't land: {why}")
}

fn describe_landing(submission: &Submission, commit: &CommitId) -> String {
    let Submission { branch, target, .. } = submission;
    let landed = format!("{branch} has landed on {} as {}", target.branch, commit.short());

    match &submission.claim {
        Some(claim) if submission.completed_task.is_some() => format!("{landed}, which completed {}", claim.label()),
        _ => landed,
    }
}

/// Says why a branch couldn't land on the branch `onto`.
fn explain_failure(failure: &LandingFailure, onto: &str) -> String {
    match failure {
        LandingFailure::Conflict(paths) => format!("it conflicts with {onto} in {}", summarize_paths(paths)),
        LandingFailure::CheckFailed(check) if check.is_target_broken => {
            format!(
                "the check failed ({}), and it fails on {onto} without the branch too",
                check.why
            )
        }
        LandingFailure::CheckFailed(check) => match check.review {
            Some(ReviewFailure::Rejected) => "the review rejected it".to_owned(),
            Some(ReviewFailure::NoVerdict) => format!("the review came to no verdict ({})", check.why),
            None => format!("the check failed ({})", check.why),
        },
        LandingFailure::Rewritten => "it was amended or rebased while it waited".to_owned(),
        LandingFailure::Error(error) => error.message.replace('\n', "; "),
    }
}

fn describe_interruption(submission: &Submission) -> String {
    format!(
        "the landing of {} was interrupted, because its worker was killed or crashed. To resume it, run \
         `agentcoord land` in {}",
        submission.branch,
        submission.root.display()
    )
}

/// Lists what else there is to know about an outcome, such as where the output of a failed check is.
fn list_details(submission: &Submission) -> Vec<String> {
    let mut details = Vec::new();

    match &submission.state {
        State::Failed(LandingFailure::CheckFailed(failure)) => {
            details.push(format!("its output is in {}", failure.log.display()));
            details.extend(failure.notes.clone());
        }
        State::Landed { .. } => {
            for file in &submission.auto_merged {
                details.push(format!("auto-merged {}, keeping both additions", file.path));
            }
        }
        _ => {}
    }
    details.extend(submission.notes.clone());
    details
}

/// Lists the numbered steps that land a submission's work after all, for an agent in the checkout at `root`.
pub fn list_steps(root: &Path, submission: &Submission) -> Result<Vec<String>> {
    let options = &submission.options;
    if let Some(key) = &options.task
        && submission.state == State::Withdrawn(Withdrawal::NothingToLand)
    {
        return Ok(vec![format!(
            "  if that finishes the task: `agentcoord tasks done {key}`"
        )]);
    }
    let Some(action) = choose_remedy(submission) else {
        return Ok(Vec::new());
    };

    let task_flag = match &options.task {
        Some(key) => format!(" --task {key}"),
        None => String::new(),
    };
    let retry = format!("{action}: `{} --no-wait{task_flag}`", options.command());

    let steps = surround_with_navigation(root, submission, retry)?;
    let numbered = steps
        .iter()
        .zip(1..)
        .map(|(step, number)| format!("  {number}. {step}"));
    Ok(numbered.collect())
}

/// Says what has to happen for a submission to land after all. Returns `None` if there's no point in another attempt.
fn choose_remedy(submission: &Submission) -> Option<&'static str> {
    if submission.has_broken_target() {
        return Some("Once that's repaired, here or on another branch, queue it again");
    }
    if submission.review_failure() == Some(ReviewFailure::NoVerdict) {
        return Some("Once the reviewer is working, queue it again");
    }

    match submission.state {
        // An amended commit would leave the branches on top of it with the broken version.
        State::Failed(LandingFailure::CheckFailed(_)) => Some("Fix it in a new commit, then queue it again"),
        State::Failed(LandingFailure::Conflict(_)) => {
            Some("Run this to bring the conflicts into your worktree, and run it again once you've resolved them")
        }
        State::Failed(LandingFailure::Error(_)) => Some("Once that's sorted out, queue it again"),
        State::Failed(LandingFailure::Rewritten) | State::Withdrawn(Withdrawal::Cancelled) => Some("Queue it again"),
        _ => None,
    }
}

/// Adds the steps that take an agent in the checkout at `root` to a submission's work before `retry`, and back after
/// it.
fn surround_with_navigation(root: &Path, submission: &Submission, retry: String) -> Result<Vec<String>> {
    let directory = shell_quote(&submission.root.display().to_string()).to_string();
    let Some(checkout) = Checkout::open(&submission.root) else {
        // The checkout that the agent has moved to may be someone else's, so leave it alone. Git needs `--force` if the
        // directory was deleted without its knowledge.
        let recreate = format!(
            "Recreate its worktree: `git worktree add --force -b fix-{0} {directory} {0} && cd {directory}`",
            submission.tip.short()
        );
        return Ok(vec![recreate, retry]);
    };

    let mut steps = Vec::new();
    if checkout.root != root {
        steps.push(format!("Go to its worktree: `cd {directory}`"));
    }
    let Some(arguments) = find_way_back(&checkout, submission)? else {
        steps.push(retry);
        return Ok(steps);
    };

    // `agentcoord switch` can only set work aside if it has a branch of its own, so it can't be on the target or on a
    // detached HEAD.
    let current = match checkout.git.current_branch()? {
        Some(branch) if branch != submission.target.branch => branch,
        _ => {
            let name = find_free_name(&checkout.git, "wip")?;
            steps.push(format!(
                "Put your current work on a branch: `git switch --create {name}`"
            ));
            name
        }
    };
    steps.push(format!(
        "Go back to it, which sets your newer work aside: `agentcoord switch {arguments}`"
    ));
    steps.push(retry);
    steps.push(format!("Return: `agentcoord switch {}`", shell_quote(&current)));
    Ok(steps)
}
