//! How saved steps are stored.
//!
//! Earlier releases can't read a new table, and drop new fields. So a step is a [`KeyRecord`] that never expires, under
//! `saved/TASK_ID/KIND/NAME`. The shared expiry also puts a task's steps next to each other in the `idle` index.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::request::KeyRecord;
use crate::string_enum::string_enum;
use crate::table::Range;
use crate::time::{Deadline, LeaseMs, NEVER, WallMs, system_time};

string_enum! {
    /// The method that a handler called to save a step.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    StepKind::word, ALL {
        /// A function's result.
        Step = "step",
        /// A wait for an approval.
        Approval = "approval",
        /// A wait for subtasks.
        Subtasks = "subtasks",
        /// A wait for some time to pass.
        Sleep = "sleep",
    }
}

/// The kind of the nameless record that marks a task's latest manual retry among its steps.
pub(crate) const RETRY_KIND: &str = "retry";

pub(crate) fn step_key(task: &Id, kind: &str, name: &str) -> String {
    KeyKind::SavedStep.key(format_args!("{task}/{kind}/{name}"))
}

/// Returns the index entries of all of a task's steps.
pub(crate) fn steps_of(task: &Id) -> Range {
    KeyKind::SavedStep.entries_under(task)
}

pub(crate) fn steps_of_kind(task: &Id, kind: StepKind) -> Range {
    KeyKind::SavedStep.entries_under(format_args!("{task}/{}", kind.word()))
}

/// A step's [`KeyRecord`]. Its `key` holds `targets`, and its `digest` the other fields, separated by slashes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StepRecord {
    /// The short IDs of its approval or subtasks, each followed by a comma.
    pub(crate) targets: String,
    pub(crate) seq: u64,
    pub(crate) at: WallMs,
    pub(crate) until: LeaseMs,
    pub(crate) total: u32,
    /// The task's blob that holds the value, or empty if there's none.
    pub(crate) blob: String,
    pub(crate) took: u64,
    /// The wall time that corresponds to `until`. Earlier releases don't store it.
    pub(crate) ends_at: Option<WallMs>,
}

impl StepRecord {
    pub(crate) fn decode(key: &str, record: KeyRecord) -> Result<Self> {
        let fields: Vec<&str> = record.digest.split('/').collect();
        let [seq, at, until, total, blob, ..] = fields[..] else {
            return Err(Error::corrupt(key, "it has too few fields"));
        };

        let corrupt = |error| Error::corrupt(key, error);
        Ok(Self {
            seq: seq.parse().map_err(corrupt)?,
            at: at.parse().map_err(corrupt)?,
            until: until.parse().map_err(corrupt)?,
            total: total.parse().map_err(corrupt)?,
            blob: blob.to_owned(),
            took: fields.get(5).and_then(|took| took.parse().ok()).unwrap_or(0),
            ends_at: fields.get(6).and_then(|at| at.parse().ok()),
            targets: record.key,
        })
    }

    pub(crate) fn encode(self) -> KeyRecord {
        let ends_at = self.ends_at.map(|at| format!("/{at}")).unwrap_or_default();
        KeyRecord {
            digest: format!(
                "{}/{}/{}/{}/{}/{}{ends_at}",
                self.seq, self.at, self.until, self.total, self.blob, self.took
            ),
            key: self.targets,
            expires: NEVER,
        }
    }

    pub(crate) fn deadline(&self) -> Deadline {
        Deadline {
            lease: self.until,
            wall: self.ends_at.unwrap_or(NEVER),
        }
    }

    pub(crate) fn targets(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.targets.split_terminator(',')
    }
}

/// A call that a task has saved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedStep {
    /// Its name, which is unique within the task.
    pub name: String,
    /// The method that was called.
    pub kind: StepKind,
    /// When it finished or, if it's a wait that hasn't, when it began.
    pub saved_at: WallMs,
    /// How many milliseconds it took. That's 0 for an unfinished wait, and for a call that an earlier release saved.
    pub took: u64,
    /// A function's result as JSON. For a wait, this is an internal record of how it ended, or `None` until the handler
    /// has continued.
    pub value: Option<String>,
    /// The short IDs of the approval or the subtasks that it waits for.
    pub targets: Vec<String>,
    /// A number whose meaning depends on the kind of step. Read it through [`SavedStep::order`],
    /// [`SavedStep::message_number`] or [`SavedStep::subtask_count`].
    pub total: u32,
    /// When a sleep ends or a wait times out, on the [lease clock](crate::time). [`NEVER`] means that there's no limit.
    pub until: LeaseMs,
    /// Like `until`, but it also counts the time during which the lease clock was paused.
    pub deadline: Deadline,
    /// When the task was retried by hand, if this step is where it had stopped.
    pub retried_at: Option<WallMs>,
}

impl SavedStep {
    /// Creates a step without any times or targets, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn sample(name: &str, kind: StepKind, total: u32, value: Option<&str>) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            saved_at: 0,
            took: 0,
            value: value.map(str::to_owned),
            targets: Vec::new(),
            total,
            until: NEVER,
            deadline: NEVER.into(),
            retried_at: None,
        }
    }

    /// Returns the field of the same name as a `SystemTime`.
    #[must_use]
    pub fn saved_at(&self) -> SystemTime {
        system_time(self.saved_at)
    }

    /// Returns the number that a replay uses to put concurrent results in order, if this is a function's result.
    #[must_use]
    pub fn order(&self) -> Option<u32> {
        (self.kind == StepKind::Step).then_some(self.total)
    }

    /// Returns the number of the message that it waits for or has received, if this is a wait for a message. A task's
    /// messages are numbered from 1.
    #[must_use]
    pub fn message_number(&self) -> Option<u32> {
        (self.kind == StepKind::Sleep && self.total > 0).then_some(self.total)
    }

    /// Returns how many subtasks it has once they've all been created, if this is a wait for subtasks.
    #[must_use]
    pub fn subtask_count(&self) -> Option<u32> {
        (self.kind == StepKind::Subtasks).then_some(self.total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_accessor_only_reads_its_own_kind_of_step() {
        for (kind, total, expected) in [
            (StepKind::Step, 3, [Some(3), None, None]),
            (StepKind::Step, 0, [Some(0), None, None]),
            (StepKind::Sleep, 3, [None, Some(3), None]),
            (StepKind::Sleep, 0, [None, None, None]),
            (StepKind::Subtasks, 3, [None, None, Some(3)]),
            (StepKind::Subtasks, 0, [None, None, Some(0)]),
            (StepKind::Approval, 0, [None, None, None]),
        ] {
            let step = SavedStep::sample("call", kind, total, None);
            let numbers = [step.order(), step.message_number(), step.subtask_count()];
            assert_eq!(numbers, expected, "{kind:?} with {total}");
        }
    }
}
