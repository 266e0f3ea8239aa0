//! What's recorded in git about a run: its base, its target, and each task with its outcome.
//!
//! The record outlives the task queue, which can be rebuilt from it, and it reaches other machines through the remote.

pub(crate) mod dir;
mod feedback;
mod follow_ups;
mod kind;
mod outcomes;
mod store;
pub(crate) mod threads;

use std::collections::BTreeSet;

use agentcoord::core::redact;
use agentcoord::core::task::facts::landing::target_tag;
use agentcoord::core::task::facts::run::plan_tag;
use agentcoord_git::CommitId;
use agentcoord_plan::Part;
use serde::{Deserialize, Serialize};

pub(crate) use self::feedback::{Message, Request, Sender};
pub(crate) use self::kind::EntryKind;
pub(crate) use self::store::Records;
use crate::agent::Cost;
use crate::marks::Mark;
use crate::record::threads::Question;

/// The latest run of a plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RunRecord {
    /// Tells it from other runs in the names of refs, tags, branches and directories.
    #[serde(skip)]
    pub(crate) name: String,
    /// The commit that it was read from.
    #[serde(skip)]
    pub(crate) version: Option<CommitId>,

    /// The path of the plan, and a digest of its text.
    pub(crate) plan: Option<String>,
    pub(crate) digest: String,
    /// A digest of each line of the plan that's known to need no task.
    pub(crate) rest: BTreeSet<String>,
    /// The branch that the work is meant for. A target that existed before the run has none.
    pub(crate) base: Option<String>,
    pub(crate) target: String,
    /// Whether the target is on a remote.
    pub(crate) is_pushed: bool,
    /// Where the team last left the target.
    pub(crate) tip: Option<CommitId>,
    /// The commit of the base at which the run was found to be merged. It may have been merged even without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) merged_at: Option<CommitId>,
    /// What all its starts have cost. Earlier releases didn't record that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cost: Option<Cost>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) left_out: Vec<Part>,
    /// The latest entries that have been removed from the plan, or started over.
    pub(crate) retired: Vec<Entry>,
}

/// One task of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Entry {
    pub(crate) part: Part,
    pub(crate) mark: Mark,
    /// The short ID of its latest task.
    pub(crate) id: String,
    pub(crate) outcome: Option<Outcome>,
    /// Each question that has been answered, with the answer.
    pub(crate) answers: Vec<(String, String)>,
    /// What the person should know, such as the commands that its agents were refused.
    pub(crate) remarks: Vec<String>,
    pub(crate) effort: Effort,
    /// The commit that its own have landed on top of.
    pub(crate) landed_on: Option<CommitId>,
    /// The latest commit that's known to have its work, whatever a person has done to the history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seen_at: Option<CommitId>,
    /// Whether it was finished before this run began.
    pub(crate) is_earlier: bool,
    /// The finished entry whose work it does again.
    pub(crate) repeats: Option<Mark>,
    /// The commit after which a tick in the person's history counts. At first, that's their HEAD when it was added.
    pub(crate) added_at: Option<CommitId>,
    /// The copy of the plan that was seen to have its tick, from [`Refs::name_copy`](crate::git::refs::Refs::name_copy).
    pub(crate) ticked_in: Option<String>,
    /// What has been sent to it, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) messages: Vec<Message>,
    /// What it asks for, if it's a follow-up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) request: Option<Request>,
    /// Whether it has been retired because a person has dropped its work.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_dropped: bool,
}

/// What a task has taken so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Effort {
    /// Its cost, if its agents report that.
    #[serde(rename = "cost")]
    pub dollars: Option<f64>,
    /// How often its work was rejected and sent back.
    pub fixes: u32,
}

impl Effort {
    pub(crate) fn add(&mut self, more: Self) {
        self.dollars = match (self.dollars, more.dollars) {
            (Some(sum), Some(more)) => Some(sum + more),
            (known, None) | (None, known) => known,
        };
        self.fixes += more.fixes;
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    Landed { commit: CommitId, summary: Option<String> },
    Unchanged { reason: String },
    Failed { reason: String },
    Cancelled,
}

impl RunRecord {
    /// Lists the tags that the run's tasks have, starting with the [`Self::claim_tag`].
    pub(crate) fn tags(&self) -> Vec<String> {
        match self.plan {
            Some(_) => vec![self.claim_tag(), target_tag(&self.target)],
            None => vec![self.claim_tag()],
        }
    }

    /// Returns the tag by which the run's tasks are found and claimed. Without a plan, that's the tag of its target.
    pub(crate) fn claim_tag(&self) -> String {
        match self.plan {
            Some(_) => plan_tag(&self.name),
            None => target_tag(&self.target),
        }
    }

    /// Lists the parts of the plan that are accounted for, as tasks or otherwise.
    pub(crate) fn list_parts(&self) -> Vec<Part> {
        let tasks = self.list_items().map(|entry| &entry.part);
        tasks.chain(&self.left_out).cloned().collect()
    }

    /// Lists the entries that stand for parts of the plan, as opposed to those that the run has added.
    pub(crate) fn list_items(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.kind() == EntryKind::Item)
    }

    /// Lists the entries, followed by the retired ones.
    pub(crate) fn list_all(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().chain(&self.retired)
    }

    /// Returns what the run has cost. Without a recorded total, its tasks and its `last_start` each give a lower bound.
    pub(crate) fn read_cost(&self, last_start: Cost) -> Cost {
        self.cost.clone().unwrap_or_else(|| {
            let own = self.entries.iter().filter(|entry| !entry.is_earlier);
            let for_tasks = own.filter_map(|entry| entry.effort.dollars).reduce(|a, b| a + b);
            let dollars = last_start.dollars.into_iter().chain(for_tasks).reduce(f64::max);
            Cost { dollars, ..last_start }
        })
    }

    /// Finds the task that has to merge the base before any other can start.
    pub(crate) fn find_catch_up(&self) -> Option<&Entry> {
        self.entries
            .iter()
            .find(|entry| entry.kind() == EntryKind::CatchUp && !entry.is_finished())
    }

    /// Lists the entries that have landed in this run, with their commits.
    pub(crate) fn list_landed(&self) -> impl Iterator<Item = (&Entry, &CommitId)> {
        let own = self.entries.iter().filter(|entry| !entry.is_earlier);
        own.filter_map(|entry| Some((entry, entry.commit()?)))
    }
}

impl Entry {
    /// Keeps the latest answer to each question.
    pub(crate) fn add_answers(&mut self, questions: Vec<Question>) {
        for (text, answer) in questions
            .into_iter()
            .filter_map(|question| Some((question.text, question.answer?)))
        {
            self.answers
                .retain(|(known, _)| redact::secrets(known) != redact::secrets(&text));
            self.answers.push((text, answer));
        }
    }

    pub(crate) fn new(part: Part, added_at: Option<CommitId>) -> Self {
        let mark = Mark::random();
        Self {
            id: mark.to_string(),
            part,
            mark,
            added_at,
            ..Self::default()
        }
    }

    pub(crate) fn commit(&self) -> Option<&CommitId> {
        match &self.outcome {
            Some(Outcome::Landed { commit, .. }) => Some(commit),
            _ => None,
        }
    }

    /// Returns whether it has landed or needed no change.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Landed { .. } | Outcome::Unchanged { .. }))
    }

    /// Returns whether it's done or cancelled.
    pub(crate) fn is_finished(&self) -> bool {
        self.is_done() || self.outcome == Some(Outcome::Cancelled)
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Failed { .. }))
    }
}
