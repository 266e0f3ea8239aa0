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
use crate::task::WaitCause;
use crate::time::{Deadline, LeaseMs, NEVER, WallMs, system_time};

/// The method that a handler called to save a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepKind {
    /// A function's result.
    Step {
        /// Lets a replay hand concurrent results over in the same order.
        order: u32,
    },
    /// A wait for an approval.
    Approval,
    /// A wait for subtasks.
    Subtasks {
        /// How many there are once they've all been created.
        count: u32,
    },
    /// A wait for some time to pass.
    Sleep,
    /// A wait for a message.
    Receive {
        /// The message that it waits for or has received. A task's messages are numbered from 1.
        number: u32,
    },
}

impl StepKind {
    /// Returns the method's name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Receive { .. } => "receive",
            other => other.encode().0.word(),
        }
    }

    /// Returns the kind in the step's key, and the `total` in its record.
    pub(crate) fn encode(self) -> (StoredKind, u32) {
        match self {
            Self::Step { order } => (StoredKind::Step, order),
            Self::Approval => (StoredKind::Approval, 0),
            Self::Subtasks { count } => (StoredKind::Subtasks, count),
            Self::Sleep => (StoredKind::Sleep, 0),
            Self::Receive { number } => (StoredKind::Sleep, number),
        }
    }

    pub(crate) fn decode(kind: StoredKind, total: u32) -> Self {
        match (kind, total) {
            (StoredKind::Step, order) => Self::Step { order },
            (StoredKind::Approval, _) => Self::Approval,
            (StoredKind::Subtasks, count) => Self::Subtasks { count },
            (StoredKind::Sleep, 0) => Self::Sleep,
            (StoredKind::Sleep, number) => Self::Receive { number },
        }
    }
}

string_enum! {
    /// The kind in a step's key. Releases call any other kind corrupt.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    StoredKind::word, ALL {
        /// A function's result.
        Step = "step",
        /// A wait for an approval.
        Approval = "approval",
        /// A wait for subtasks.
        Subtasks = "subtasks",
        /// A wait for some time to pass, or for a message.
        Sleep = "sleep",
    }
}

impl From<&WaitCause> for StoredKind {
    fn from(cause: &WaitCause) -> Self {
        match cause {
            WaitCause::Approval(_) => Self::Approval,
            WaitCause::Subtasks(_) => Self::Subtasks,
            WaitCause::Sleep | WaitCause::Message => Self::Sleep,
        }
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

pub(crate) fn steps_of_kind(task: &Id, kind: StoredKind) -> Range {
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
    pub(crate) fingerprint: Option<String>,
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
            fingerprint: fields.get(7).map(|text| (*text).to_owned()),
            targets: record.key,
        })
    }

    pub(crate) fn encode(self) -> KeyRecord {
        let ends_at = self.ends_at.map(|at| at.to_string()).unwrap_or_default();
        let optional = format!("/{ends_at}/{}", self.fingerprint.unwrap_or_default());
        let optional = optional.trim_end_matches('/');
        KeyRecord {
            digest: format!(
                "{}/{}/{}/{}/{}/{}{optional}",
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
    /// When a sleep ends or a wait times out, on the [lease clock](crate::time). [`NEVER`] means that there's no limit.
    pub until: LeaseMs,
    /// Like `until`, but it also counts the time during which the lease clock was paused.
    pub deadline: Deadline,
    /// When the task was retried by hand, if this step is where it had stopped.
    pub retried_at: Option<WallMs>,
    /// A digest of a Python step's function and arguments. Earlier releases don't store it.
    #[doc(hidden)]
    pub fingerprint: Option<String>,
}

impl SavedStep {
    /// Creates a step without any times or targets, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn sample(name: &str, kind: StepKind, value: Option<&str>) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            saved_at: 0,
            took: 0,
            value: value.map(str::to_owned),
            targets: Vec::new(),
            until: NEVER,
            deadline: NEVER.into(),
            retried_at: None,
            fingerprint: None,
        }
    }

    /// Returns the field of the same name as a `SystemTime`.
    #[must_use]
    pub fn saved_at(&self) -> SystemTime {
        system_time(self.saved_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_stored_as_releases_expect() {
        for (kind, word, total) in [
            (StepKind::Step { order: 3 }, "step", 3),
            (StepKind::Step { order: 0 }, "step", 0),
            (StepKind::Receive { number: 3 }, "sleep", 3),
            (StepKind::Sleep, "sleep", 0),
            (StepKind::Subtasks { count: 3 }, "subtasks", 3),
            (StepKind::Subtasks { count: 0 }, "subtasks", 0),
            (StepKind::Approval, "approval", 0),
        ] {
            let (stored, number) = kind.encode();
            assert_eq!((stored.word(), number), (word, total));
            assert_eq!(StepKind::decode(stored, number), kind);
        }
    }
}
