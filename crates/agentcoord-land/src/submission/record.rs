//! What the queue stores about one submission.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use agentcoord::core::ids::{Id, Token};
use agentcoord::core::task::Task;
use agentcoord_git::{Checkout, CommitId, Git, Interrupt, RepoPath, StatusEntry, raw_path};
use agentcoord_util::escape::quote_excerpt;
use serde::{Deserialize, Serialize};

use super::state::{Event, FailedCheck, LandingFailure, ReviewFailure, State};
use crate::auto_merge::{AutoMerge, AutoMergeScope};
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Lineage, PlanUpdate, ReplayOptions};
use crate::target::{Delivery, Target};

/// How long other branches leave the conflicted files alone, so that a resolution is still valid when it's submitted.
const RESERVATION_PERIOD: Duration = Duration::from_secs(5 * 60);
/// How many times one piece of work can reserve files, starting with its second conflict.
const MAX_RESERVATIONS: u32 = 3;

/// What the agent asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// Land as one commit.
    pub is_squashed: bool,
    /// Land through a pull request.
    pub uses_pull_request: bool,
    /// Whether the branch may bring back commits that were taken off the target.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_removed: bool,
    /// Whether the agent moves on to other work instead of waiting. The landing itself is the same either way.
    pub is_background: bool,
    /// The short ID of the task to complete.
    pub task: Option<String>,
    /// Which files may be auto-merged.
    pub auto_merge: AutoMergeScope,
    /// What the agent has said about its work, for the task's result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// A trailer that identifies the work, and a commit of the target that lacks it. If the target gains that trailer,
    /// someone else has landed the same work, and the submission is withdrawn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unique_trailer: Option<(String, CommitId)>,
    /// The subject of its commit if it's squashed, and the title of its pull request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The description of its pull request, instead of one that's made from its commits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Whether untracked files, and changes inside submodules, have been left out on purpose.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leaves_untracked: bool,
    /// The plan of the run that it lands, if that's inside the repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<PlanUpdate>,
    /// The checkout that must not be left behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Home>,
}

/// The checkout that a person has run `land RUN` in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Home {
    /// Where it is.
    #[serde(with = "raw_path")]
    pub root: PathBuf,
}

impl Options {
    /// Returns the command that lands a branch in this way.
    pub fn command(&self) -> String {
        let squash = if self.is_squashed { " --squash" } else { "" };
        let pull_request = if self.uses_pull_request { " --pr" } else { "" };
        let keep = if self.keeps_removed { " --keep-removed" } else { "" };
        format!("agentcoord land{squash}{pull_request}{keep}")
    }

    /// Returns whether a change has to be committed before the branch can land.
    pub(crate) fn must_commit(&self, change: &StatusEntry) -> bool {
        !(self.leaves_untracked && change.is_untracked())
    }

    pub(crate) fn for_replay(&self) -> ReplayOptions<'_> {
        ReplayOptions {
            is_squashed: self.is_squashed,
            title: self.title.as_deref(),
            auto_merge: self.auto_merge,
            plan: self.plan.as_ref(),
        }
    }

    /// Returns where the target has the plan.
    pub(crate) fn plan_path(&self) -> Option<&RepoPath> {
        self.plan.as_ref().map(|plan| &plan.path)
    }

    /// Adds the flags of an earlier attempt to land the same work.
    pub(crate) fn inherit(&mut self, earlier: &Self) {
        self.is_squashed |= earlier.is_squashed;
        self.uses_pull_request |= earlier.uses_pull_request;
        self.keeps_removed |= earlier.keeps_removed;
    }
}

/// One attempt to land some commits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// Identifies it.
    pub id: Id,
    /// The branch that it came from.
    pub branch: String,
    /// The commit to land. A ref pins it, whatever becomes of the branch.
    pub tip: CommitId,
    /// How many commits that adds to the target.
    pub commits: usize,
    /// Where it lands.
    pub target: Target,
    /// How it lands.
    pub options: Options,
    /// The worktree it came from, which supplies ignored files to the check.
    #[serde(with = "raw_path")]
    pub root: PathBuf,
    /// The agent that it belongs to.
    pub agent: Option<String>,
    /// The claim on its task. A replacement for the same task takes this over.
    pub claim: Option<Claim>,
    /// When it joined the queue.
    pub queued_at: SystemTime,

    /// How far it has come.
    pub state: State,
    /// Whether everything that follows from its outcome has been done, such as completing the task.
    pub is_settled: bool,
    /// How much the agent has seen of the outcome.
    pub seen: Seen,
    /// What it's waiting for, if that isn't just its turn.
    pub obstacle: Option<String>,
    /// The files that were auto-merged.
    pub auto_merged: Vec<AutoMerge>,
    /// The check that let it land.
    pub check: Option<CheckRun>,
    /// The task that was completed.
    pub completed_task: Option<String>,
    /// Anything else the agent should know.
    pub notes: Vec<String>,

    /// The commit that the branch's own changes start from.
    pub(crate) start: Option<CommitId>,
    /// The task that its branch was started for.
    #[serde(default)]
    pub(crate) bound_task: Option<String>,
    /// The command that has yet to approve it. Until then, it isn't checked.
    #[serde(default)]
    pub(crate) review: Option<String>,
    /// Whether a reviewer has approved it.
    #[serde(default)]
    pub(crate) is_approved: bool,
    /// The commit that it has landed on top of.
    #[serde(default)]
    pub landed_on: Option<CommitId>,
    /// The pull request that it was pushed to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pull_request: Option<PushedRequest>,
    /// The submissions that it's stacked on, which have to land first.
    pub(crate) bases: Vec<Id>,
    /// Stands for its worker's settings and environment. Submissions share a check only if this is the same.
    pub(crate) batch_key: String,
    /// The build slots that the agent's command is waiting inside. The head of the queue may borrow them.
    pub(crate) slot_tokens: Vec<Token>,
    /// The checks that failed with this submission at the top of the batch.
    pub failures: Vec<FailedCheck>,
    /// How many times it and the submissions that it replaces have conflicted.
    pub(crate) conflicts: u32,
    pub(crate) reservation: Option<Reservation>,
    /// The thread that tells people why it didn't land.
    pub(crate) thread: Option<String>,
    /// The ID of its latest worker's process, or 0 before the first.
    pub(crate) process: u32,
    /// Whether the agent has heard that this worker was killed.
    pub(crate) is_interruption_reported: bool,
    /// Whether the outcome is in the event log.
    pub(crate) is_logged: bool,
}

/// How much an agent has seen of an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Seen {
    /// Nothing yet.
    Nothing,
    /// Some other command or a hook has mentioned it.
    Mentioned,
    /// A `land` has waited for it and shown it.
    Shown,
}

/// A claim on a task that came with a submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The task's short ID.
    pub key: String,
    /// The task's title.
    pub title: String,
    pub(crate) token: Token,
    /// The session that it came from.
    pub(crate) agent_session: Id,
    /// Whether that's the session of a task worker, rather than of an agent that could fix things.
    #[serde(default)]
    pub(crate) is_from_worker: bool,
    /// The session that holds it while the submission is open, and the name of that session's agent.
    pub(crate) holder: Id,
    pub(crate) holder_name: String,
}

impl Claim {
    /// Returns whether the merge queue holds `task` under this claim. A person may have cancelled or reassigned it.
    pub fn holds(&self, task: &Task) -> bool {
        task.key == self.key && task.session.as_ref() == Some(&self.holder)
    }

    /// Names the task within a sentence, by its ID and its quoted title.
    pub fn label(&self) -> String {
        format!("{} {}", self.key, quote_excerpt(&self.title))
    }
}

/// A pull request, and the commit that we gave it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PushedRequest {
    pub(crate) number: u64,
    pub(crate) commit: CommitId,
    /// Its link, until we learn that it has been merged or closed, or the landing is cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) open_link: Option<String>,
}

/// Files that other submissions may not change for a while.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reservation {
    pub(crate) paths: Vec<RepoPath>,
    pub(crate) until: SystemTime,
}

/// A check that passed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRun {
    /// The command.
    pub command: String,
    /// How long it took, including setup.
    pub seconds: u64,
    /// Whether the setup command ran first.
    pub ran_setup: bool,
    /// Whether the same tree had already passed, so that it didn't run.
    #[serde(rename = "cached")]
    pub is_cached: bool,
    /// The last line of its output, which usually says how many tests ran or were skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_line: Option<String>,
}

impl Submission {
    pub(crate) fn new(branch: String, tip: CommitId, target: Target, options: Options, root: PathBuf) -> Self {
        Self {
            id: Id::random(),
            branch,
            tip,
            commits: 1,
            target,
            options,
            root,
            agent: None,
            claim: None,
            queued_at: SystemTime::now(),
            state: State::Queued,
            is_settled: false,
            seen: Seen::Nothing,
            obstacle: None,
            auto_merged: Vec::new(),
            check: None,
            completed_task: None,
            notes: Vec::new(),
            start: None,
            bound_task: None,
            review: None,
            is_approved: false,
            landed_on: None,
            pull_request: None,
            bases: Vec::new(),
            batch_key: String::new(),
            slot_tokens: Vec::new(),
            failures: Vec::new(),
            conflicts: 0,
            reservation: None,
            thread: None,
            process: 0,
            is_interruption_reported: false,
            is_logged: false,
        }
    }

    /// Applies an event. Returns false if it comes too late.
    pub(crate) fn apply(&mut self, event: Event) -> bool {
        let Some(next) = self.state.after(event) else {
            return false;
        };

        match &next {
            State::Failed(LandingFailure::Conflict(paths)) => self.count_conflict(paths),
            // A failed submission has been settled once already, but is about to get another outcome.
            State::Delivering { .. } => {
                self.is_settled = false;
                self.is_logged = false;
                self.seen = Seen::Nothing;
            }
            _ => {}
        }
        self.state = next;
        true
    }

    /// Returns its pull request, if that was open when we last saw it.
    pub(crate) fn open_pull_request(&self) -> Option<&PushedRequest> {
        self.pull_request.as_ref().filter(|request| request.open_link.is_some())
    }

    fn count_conflict(&mut self, paths: &[RepoPath]) {
        self.conflicts += 1;

        // One conflict is bad luck. After that, others have to wait, but not forever.
        let may_reserve = self.conflicts > 1 && self.conflicts <= 1 + MAX_RESERVATIONS;
        self.reservation = may_reserve.then(|| Reservation {
            paths: paths.to_vec(),
            until: SystemTime::now() + RESERVATION_PERIOD,
        });
    }

    /// Returns its reservation, while that's in force.
    pub(crate) fn active_reservation(&self) -> Option<&Reservation> {
        let is_on_its_way = self.state.is_open() || matches!(self.state, State::Failed(LandingFailure::Conflict(_)));
        let reservation = self.reservation.as_ref()?;
        (is_on_its_way && reservation.until > SystemTime::now()).then_some(reservation)
    }

    /// Returns whether the agent has had the answer that it asked for. One that was waiting expects it from `land`.
    pub fn is_reported(&self) -> bool {
        match self.seen {
            Seen::Shown => true,
            Seen::Mentioned => self.options.is_background,
            Seen::Nothing => false,
        }
    }

    /// Returns whether it's for this task.
    pub fn is_for(&self, task: &str) -> bool {
        self.options.task.as_deref() == Some(task)
    }

    /// Returns whether the merge queue holds this task for it.
    pub(crate) fn holds(&self, task: &Task) -> bool {
        self.claim.as_ref().is_some_and(|claim| claim.holds(task))
    }

    /// Returns whether it failed a check that the target fails too.
    pub fn has_broken_target(&self) -> bool {
        matches!(&self.state, State::Failed(LandingFailure::CheckFailed(failure)) if failure.is_target_broken)
    }

    /// Returns whether it failed for a reason that says nothing about the branch, so that its task keeps the attempt.
    pub fn is_blameless(&self) -> bool {
        self.has_broken_target() || self.needs_setup() || self.review_failure() == Some(ReviewFailure::NoVerdict)
    }

    /// Returns whether its check couldn't run, because nobody has installed the right dependencies.
    pub fn needs_setup(&self) -> bool {
        matches!(&self.state, State::Failed(LandingFailure::Error(error)) if error.needs_setup)
    }

    /// Returns how its review ended, if that's why it didn't land.
    pub fn review_failure(&self) -> Option<ReviewFailure> {
        match &self.state {
            State::Failed(LandingFailure::CheckFailed(failure)) => failure.review,
            _ => None,
        }
    }

    /// Creates the error for a branch that has its commits, although they haven't landed.
    pub(crate) fn stacking_error(&self, is_task_cancelled: bool) -> LandError {
        LandError::StackedOnUnlanded {
            branch: self.branch.clone(),
            tip: self.tip.clone(),
            task: if is_task_cancelled {
                None
            } else {
                self.options.task.clone()
            },
            can_be_replaced: !is_task_cancelled && self.bound_task.is_none(),
            onto: self.target.branch.clone(),
        }
    }

    /// Returns the name of the ref that keeps its commits from being garbage-collected.
    pub(crate) fn pin(&self) -> String {
        format!("refs/agentcoord/submitted/{}", self.id)
    }

    /// Opens the worktree that it came from, or returns `fallback` if that's been removed.
    ///
    /// Whatever depends on the agent's own git settings, hooks or dependencies has to run there.
    pub(crate) fn open_worktree(&self, fallback: &Checkout) -> Checkout {
        fallback.open_related(&self.root).unwrap_or_else(|| fallback.clone())
    }

    /// Fetches the target, if it has a remote.
    pub(crate) fn fetch_target(&self, fallback: &Checkout, interrupt: &Interrupt) -> Result<()> {
        if self.target.delivery == Delivery::Local {
            return Ok(());
        }
        self.target.fetch(&self.open_worktree(fallback).git, interrupt)
    }

    /// Asks git whether its commits are on the target, and returns the event that says so.
    pub(crate) fn find_landing(&self, git: &Git) -> Result<Option<Event>> {
        // Without its pin, git may have garbage-collected the tip.
        if git.find_commit(&self.pin())?.as_ref() != Some(&self.tip) && git.find_commit(self.tip.as_str())?.is_none() {
            return Ok(None);
        }

        let records = LandedCommits::load(git)?;
        for target in self.target.tips(git)? {
            if let Some(commit) = records.find_landed(git, &self.tip, &target)? {
                let seconds = self.queued_at.elapsed().unwrap_or_default().as_secs();
                return Ok(Some(Event::Land { commit, seconds }));
            }
        }
        Ok(None)
    }

    /// Lists the files that its commits change.
    pub fn changed_paths(&self, git: &Git) -> Result<Vec<RepoPath>> {
        match &self.start {
            Some(start) => Ok(git.changed_paths(start, &self.tip)?),
            None => Ok(Vec::new()),
        }
    }

    /// Finds out what has become of its commits on its branch.
    pub(crate) fn lineage(&self, checkout: &Checkout) -> Result<Lineage> {
        Lineage::find(checkout, &self.branch, &self.tip, self.start.as_ref(), &self.target)
    }

    /// Returns whether one check may cover both submissions.
    pub(crate) fn can_share_check_with(&self, other: &Self) -> bool {
        // Pull requests are merged one at a time, so the target would pass through trees that were never checked.
        let is_pull_request = matches!(self.target.delivery, Delivery::PullRequest(_));
        !is_pull_request && self.target == other.target && self.batch_key == other.batch_key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_reserved_from_the_second_conflict_for_a_limited_time_and_number_of_times() {
        let target = Target {
            branch: "main".to_owned(),
            delivery: Delivery::Local,
        };
        let tip = CommitId::parse("a".repeat(40)).expect("a commit ID");
        let mut submission = Submission::new("ann".to_owned(), tip, target, Options::default(), PathBuf::new());

        let mut has_reserved = Vec::new();
        for _ in 0..6 {
            submission.state = State::Queued;
            submission.apply(Event::Fail(LandingFailure::Conflict(vec![RepoPath::new("f")])));
            has_reserved.push(submission.active_reservation().is_some());

            if let Some(reservation) = &mut submission.reservation {
                reservation.until -= RESERVATION_PERIOD;
            }
            assert_eq!(submission.active_reservation(), None);
        }
        assert_eq!(has_reserved, [false, true, true, true, false, false]);
    }
}
