//! What `report --json` says about a run.

use serde::Deserialize;

use super::step::Task;
use crate::support::terminal::Terminal;

#[derive(Debug, Deserialize)]
pub(super) struct Report {
    pub(super) delivery: Delivery,
    pub(super) pull_request: Option<String>,
    pub(super) next: Option<Next>,
    pub(super) tasks: Vec<Row>,
    pub(super) unplanned: Vec<Name>,
    #[serde(default)]
    pub(super) unmerged_commits: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Name {
    pub(super) title: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Delivery {
    Empty,
    Unmerged,
    Unpulled,
    Merged,
    Unclear,
    Deleted,
    Direct,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Next {
    pub(super) step: Advice,
    pub(super) command: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Advice {
    Wait,
    Continue,
    LeaveBranch,
    Land,
    Pull,
    TakeCommits,
    AwaitPullRequest,
    Settle,
}

#[derive(Debug, Deserialize)]
pub(super) struct Row {
    pub(super) id: String,
    title: String,
    state: String,
    #[serde(default)]
    changed_by_hand: bool,
    #[serde(default)]
    dropped: bool,
    #[serde(default)]
    pub(super) merged: bool,
    #[serde(default)]
    pub(super) left_behind: bool,
}

/// What became of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Unfinished,
    OnBranch,
    OnBase,
    ChangedByHand,
    Removed,
    Dropped,
    Cancelled,
}

impl Report {
    pub(super) fn read(terminal: &Terminal, branch: &str) -> Result<Self, String> {
        let said = terminal.run(&["report", branch, "--json"]);
        serde_json::from_value(said.data()).map_err(|error| format!("{error} in the report: {}", said.text()))
    }

    pub(super) fn advice(&self) -> Option<Advice> {
        self.next.as_ref().map(|next| next.step)
    }

    pub(super) fn command(&self) -> Option<&str> {
        self.next.as_ref()?.command.as_deref()
    }

    pub(super) fn awaits_review(&self) -> bool {
        match self.delivery {
            Delivery::Unmerged | Delivery::Unpulled => true,
            Delivery::Unclear => self.next.is_some(),
            _ => false,
        }
    }

    pub(super) fn list_tasks(&self, fate: Fate) -> Vec<Task> {
        self.tasks
            .iter()
            .filter(|row| row.fate() == fate)
            .map(Row::task)
            .collect()
    }
}

impl Row {
    pub(super) fn task(&self) -> Task {
        Task::parse(&self.title)
    }

    pub(super) fn fate(&self) -> Fate {
        match self.state.as_str() {
            "landed" if self.merged => Fate::OnBase,
            "landed" => Fate::OnBranch,
            "missing" if self.changed_by_hand => Fate::ChangedByHand,
            "missing" => Fate::Removed,
            "cancelled" if self.dropped => Fate::Dropped,
            "cancelled" => Fate::Cancelled,
            _ => Fate::Unfinished,
        }
    }
}
