//! What has become of one task.

use std::path::PathBuf;

use agentcoord::core::redact;
use agentcoord::core::task::Task;
use agentcoord_git::CommitId;
use serde::{Deserialize, Serialize};

use crate::agent::{Caveat, find_caveats};
use crate::event::TaskName;
use crate::git::changes::Changes;
use crate::marks::Mark;
use crate::record::{Effort, Entry};

/// One task of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunTask {
    /// Which task.
    #[serde(flatten)]
    pub name: TaskName,
    /// What has become of it.
    #[serde(flatten)]
    pub fate: Fate,
    /// Whether the run's base has its work.
    #[serde(default, rename = "merged")]
    pub is_merged: bool,
    /// Whether the run seems to have been merged without its work, here or on the remote.
    #[serde(default, rename = "left_behind", skip_serializing_if = "std::ops::Not::not")]
    pub is_left_behind: bool,
    /// The ID of the task whose work it changes.
    pub follow_up_of: Option<String>,
    /// What people have told its agents, or asked of it as a follow-up.
    #[serde(default)]
    pub decisions: Vec<String>,
    /// The titles of the dropped tasks that its work was built on.
    #[serde(default)]
    pub built_on_dropped: Vec<String>,
    /// The branches with work of its own that hasn't landed.
    pub branches: Vec<String>,
    /// The worktree with work of its own that couldn't be committed.
    pub worktree: Option<PathBuf>,
    /// What the person should know, such as the commands that its agents were refused.
    pub remarks: Vec<String>,
    /// What its agent said when it was done.
    pub summary: Option<String>,
    /// What it has taken.
    #[serde(flatten)]
    pub effort: Effort,
    /// What has landed for it.
    pub changes: Option<Changes>,
    /// What's on its branch, if it hasn't landed.
    pub unlanded: Option<Changes>,
    /// The log that explains its failure.
    pub log: Option<PathBuf>,
    /// The end of that log, if it's a check's or a review's.
    pub output: String,

    /// The commit whose work the base has, although it was dropped.
    #[serde(skip)]
    pub dropped_commit: Option<CommitId>,
    /// Its place in the queue, while it has no outcome.
    #[serde(skip)]
    pub queued: Option<Box<Task>>,
    #[serde(skip)]
    pub(crate) mark: Mark,
}

/// What has become of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Fate {
    /// It has landed with this commit, and its work is on the run's branch or has been merged.
    Landed { commit: CommitId },
    /// It's done without a change, as its agent or a person has decided.
    Unchanged { reason: String },
    /// It has landed with this commit, but a person has since removed its work, or changed it beyond recognition.
    Missing {
        commit: CommitId,
        #[serde(default, rename = "changed_by_hand")]
        is_changed_by_hand: bool,
    },
    /// It's waiting for a reply to this thread.
    Asking { question: String, thread: String },
    /// It has been given up.
    Failed { reason: String },
    /// Someone has cancelled it, or dropped its finished work.
    Cancelled {
        #[serde(default, rename = "dropped")]
        is_dropped: bool,
    },
    /// It's waiting for other tasks.
    Blocked,
    /// It has disappeared from the queue without landing, as when Redis restarts without its data.
    Lost,
    /// It's being worked on, or waiting for an agent.
    Unfinished,
}

impl Fate {
    /// Returns whether its item can be ticked.
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Landed { .. } | Self::Unchanged { .. })
    }

    /// Returns whether it needs nothing more from anyone.
    pub fn is_settled(&self) -> bool {
        self.is_done() || matches!(self, Self::Cancelled { .. })
    }

    /// Returns whether it's still to be done. That includes a failed task, but not missing work.
    pub fn is_unfinished(&self) -> bool {
        !self.is_settled() && !matches!(self, Self::Missing { .. })
    }

    /// Returns whether its work is known to be gone.
    pub fn is_removed(&self) -> bool {
        matches!(self, Self::Missing { is_changed_by_hand, .. } if !is_changed_by_hand)
    }

    /// Returns whether git can't tell what a person has done to its work.
    pub fn is_changed_by_hand(&self) -> bool {
        matches!(self, Self::Missing { is_changed_by_hand, .. } if *is_changed_by_hand)
    }
}

impl RunTask {
    pub(crate) fn new(entry: &Entry, fate: Fate) -> Self {
        let mask = |texts: Vec<String>| texts.iter().map(|text| redact::secrets(text).to_string()).collect();
        Self {
            name: entry.into(),
            fate,
            is_merged: false,
            is_left_behind: false,
            follow_up_of: None,
            decisions: mask(entry.list_decisions()),
            built_on_dropped: Vec::new(),
            branches: Vec::new(),
            worktree: None,
            remarks: mask(entry.list_remarks()),
            summary: entry.summary().map(str::to_owned),
            effort: entry.effort,
            changes: None,
            unlanded: None,
            log: None,
            output: String::new(),
            dropped_commit: None,
            queued: None,
            mark: entry.mark.clone(),
        }
    }

    /// Lists what its agent has admitted to be unfinished or unverified.
    pub fn list_caveats(&self) -> Vec<Caveat> {
        match (&self.fate, &self.summary) {
            (Fate::Landed { .. }, Some(summary)) => find_caveats(summary),
            // The summary of any other task is the reason for its fate, which is shown anyway.
            _ => Vec::new(),
        }
    }
}

impl From<&Entry> for TaskName {
    fn from(entry: &Entry) -> Self {
        Self {
            id: entry.id.clone(),
            title: entry.part.title.clone(),
        }
    }
}
