//! What has become of a run as a whole, and what to do next.

use std::path::PathBuf;

use agentcoord::core::redact;
use agentcoord_git::CommitId;
use serde::Serialize;

use super::left_out::LeftOutItem;
use super::standing::RunStanding;
use super::task::{Fate, RunTask};
use crate::agent::Cost;
use crate::error::TeamError;
use crate::event::{RetiredAgent, Stop, TaskName};
use crate::git::changes::Changes;
use crate::marks::Mark;
use crate::record::{Entry, RunRecord};
use crate::tasks::to_note;

/// A run as it is right now. This is also the JSON of its report.
#[derive(Debug, Serialize)]
pub struct RunState {
    /// The branch that the tasks land on.
    pub target: String,
    /// The branch that the work is meant for.
    pub base: Option<String>,
    /// Whether the work has got there.
    pub delivery: Delivery,
    /// The link to its open pull request, as last seen.
    pub pull_request: Option<String>,
    /// What the person should do about it, if anything.
    pub next: Option<NextStep>,
    /// Whether the run had ended before this command, so that there was nothing to do.
    #[serde(rename = "ended")]
    pub had_ended: bool,
    /// Its tasks in the order of the plan, followed by the changes that people have asked for.
    pub tasks: Vec<RunTask>,
    /// The open parts of the plan that have no task.
    pub left_out: Vec<LeftOutItem>,
    /// The tasks that aren't ticked, but were finished in an earlier run.
    pub earlier: Vec<RunTask>,
    /// The titles of the open items that count as done, because they were before the last start.
    pub done_earlier: Vec<String>,
    /// The titles of the tasks that do finished work again.
    pub done_again: Vec<String>,
    /// The tasks that have left the plan with unfinished work.
    pub abandoned: Vec<RunTask>,
    /// The tasks whose work would land with the run, although their items have left the plan.
    pub unplanned: Vec<TaskName>,
    /// The person's own commits on its branch that it has been merged without, each as `id subject (author)`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmerged_commits: Vec<String>,
    /// Why it stopped early, if it did.
    pub stopped: Option<Stop>,
    /// The kinds of agent that it has given up on.
    pub retired_agents: Vec<RetiredAgent>,
    /// What this state lacks or may have wrong, and why.
    pub gaps: Vec<String>,
    /// What it has cost, over all its starts.
    #[serde(flatten)]
    pub cost: Cost,
    /// What the target has changed, if any task has landed.
    pub changes: Option<Changes>,
    /// When it stopped, as a Unix time in milliseconds, unless it's running, was killed or ran elsewhere.
    pub finished_at: Option<u64>,

    /// Whether a team is working on it, and the command that continues it.
    #[serde(skip)]
    pub standing: RunStanding,
    /// The directory with its files on this machine.
    #[serde(skip)]
    pub dir: PathBuf,
    /// Where its branch is, unless that's gone.
    #[serde(skip)]
    pub tip: Option<CommitId>,
    /// The command that lands it, if nothing is known to stand in the way.
    #[serde(skip)]
    pub land_command: Option<String>,
    /// Whether that command opens a pull request, for the work that the last one has left behind.
    #[serde(skip)]
    pub needs_pull_request: bool,
    /// The command that updates its base, if that's behind the remote.
    #[serde(skip)]
    pub pull_command: Option<String>,
    /// Whether it belongs in the inbox.
    #[serde(skip)]
    pub awaits_review: bool,
    /// Whether its work was changed on the way to the base, so that the branch would undo those changes.
    #[serde(skip)]
    pub(crate) is_superseded: bool,
}

/// Whether a run's work has reached its base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    /// It has no work for the base.
    Empty,
    /// The work is waiting on the run's branch.
    Unmerged,
    /// It has been merged on the remote, and the local base is behind. Each task says whether it was left behind.
    Unpulled,
    /// It has been merged. Each task says whether its own work was part of that.
    Merged,
    /// The base has some of the work, and git can't tell whether the rest has been rejected.
    Unclear,
    /// The branch has been deleted, and the base has none of its work.
    Deleted,
    /// The tasks land on a branch of the person's own, so there's nothing to merge.
    Direct,
}

/// What a run needs next. The commands are for the branch that's checked out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "step", content = "command", rename_all = "snake_case")]
pub enum NextStep {
    /// A team is working on it.
    Wait,
    /// It has tasks that no team is working on.
    Continue(String),
    /// A team would work on it, but its branch is checked out.
    LeaveBranch(String),
    /// It can only continue once the person has confirmed that they don't want the work that they've removed.
    ConfirmRemoval(String),
    /// Its work is ready for the base.
    Land(String),
    /// The remote's copy of the base has its work.
    Pull(String),
    /// The remote's copy of its branch has someone else's commits.
    TakeCommits(String),
    /// The person has rewritten a branch that other machines build on.
    Push(String),
    /// Its pull request is open.
    AwaitPullRequest,
    /// It may have been merged. The command says that it has, and keeps the branch under another name.
    Settle(String),
    /// Its landing has been undone. The command brings back its branch.
    Restore(String),
}

/// How a run that has stopped went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Every open item has landed, needed no change or was cancelled.
    Complete,
    /// Nothing has gone wrong, but there's more to do.
    WorkLeft,
    /// The caller stopped it with work left.
    Interrupted,
    /// It couldn't continue, through no fault of its tasks.
    Outage,
    /// A task has failed, or its work has gone missing.
    TaskFailed,
}

impl RunState {
    /// Returns how the run went, which determines the exit code of `team`.
    pub fn ending(&self) -> Ending {
        let any = |test: fn(&Fate) -> bool| self.tasks.iter().any(|task| test(&task.fate));

        // A run only ends with missing work if the plan no longer asks for that.
        if self.had_ended || !any(|fate| !fate.is_settled()) {
            let needs_person = self.left_out.iter().any(|item| item.is_required);
            return if needs_person {
                Ending::WorkLeft
            } else {
                Ending::Complete
            };
        }
        match self.stopped {
            Some(Stop::Interrupted) => Ending::Interrupted,
            Some(Stop::NoAgents | Stop::Outage(_)) => Ending::Outage,
            _ if any(|fate| *fate == Fate::Lost) => Ending::Outage,
            _ if any(|fate| matches!(fate, Fate::Failed { .. } | Fate::Missing { .. })) => Ending::TaskFailed,
            _ => Ending::WorkLeft,
        }
    }

    /// Returns whether its finished work can still be changed or dropped.
    pub fn takes_feedback(&self) -> bool {
        self.tip.is_some() && !matches!(self.delivery, Delivery::Merged | Delivery::Unpulled)
    }

    /// Lists the dropped tasks whose work the base has all the same.
    pub fn list_merged_drops(&self) -> impl Iterator<Item = &RunTask> {
        self.tasks.iter().filter(|task| task.dropped_commit.is_some())
    }

    /// Says why the run stopped early, if it did.
    pub fn describe_stop(&self) -> Option<String> {
        Some(match self.stopped.as_ref()? {
            Stop::Interrupted => "The run was interrupted.".to_owned(),
            Stop::Deadline => "The run has reached its deadline.".to_owned(),
            Stop::CostCap => {
                "The run has reached its cost cap, so it needs a higher --max-cost to continue.".to_owned()
            }
            Stop::NoAgents => "None of the agents can work.".to_owned(),
            Stop::Outage(why) => format!("The run can't continue: {}", redact::secrets(why)),
        })
    }

    /// Says why each retired agent got no more tasks.
    pub fn describe_retired_agents(&self) -> Vec<String> {
        let describe =
            |RetiredAgent { agent, reason }: &RetiredAgent| format!("{agent} got no more tasks, because {reason}");
        self.retired_agents.iter().map(describe).collect()
    }

    pub(crate) fn find_task(&self, mark: &Mark) -> Option<&RunTask> {
        self.tasks.iter().chain(&self.earlier).find(|task| task.mark == *mark)
    }

    /// Lists the items of the run's `record` that count as done.
    pub(crate) fn list_items_to_tick<'a>(&self, record: &'a RunRecord) -> Vec<&'a Entry> {
        let is_done = |entry: &&Entry| self.find_task(&entry.mark).is_some_and(|task| task.fate.is_done());
        record.list_items().filter(is_done).collect()
    }

    /// Records that `commit` has the work that's present now. Later edits may make it impossible to recognize.
    pub(crate) fn record_presence(&self, record: &mut RunRecord, commit: &CommitId) {
        for entry in record.entries.iter_mut().filter(|entry| !entry.is_earlier) {
            let fate = self.find_task(&entry.mark).map(|task| &task.fate);
            if matches!(fate, Some(Fate::Landed { .. })) {
                entry.seen_at = Some(commit.clone());
            }
        }
    }

    /// Records the end of the run, whose base has its work as of `commit`.
    pub(crate) fn record_end(&self, record: &mut RunRecord, commit: &CommitId) {
        self.record_presence(record, commit);
        record.merged_at = Some(commit.clone());
    }

    pub(crate) fn add_gap(&mut self, what: &str, error: &TeamError) {
        self.gaps.push(format!("{what}: {}", to_note(&error.to_string())));
    }
}
