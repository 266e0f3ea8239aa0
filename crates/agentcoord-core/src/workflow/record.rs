//! How saved steps are stored.
//!
//! A step's key is `TASK_ID/KIND/NAME`, so a task's steps are next to each other in the index, by kind.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::StepIdentity;
use crate::ids::Id;
use crate::string_enum::string_enum;
use crate::table::{Entry, Range, Record, Table, index, record};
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
        /// The message that it has received, or 0. A task's messages are numbered from 1.
        number: u32,
    },
}

impl StepKind {
    /// Returns the method's name.
    #[must_use]
    pub fn word(self) -> &'static str {
        self.encode().0.word()
    }

    /// Returns the kind in the step's key.
    #[doc(hidden)]
    #[must_use]
    pub fn stored(self) -> StoredKind {
        self.encode().0
    }

    /// Returns the kind in the step's key, and the `total` in its record.
    pub(crate) fn encode(self) -> (StoredKind, u32) {
        match self {
            Self::Step { order } => (StoredKind::Step, order),
            Self::Approval => (StoredKind::Approval, 0),
            Self::Subtasks { count } => (StoredKind::Subtasks, count),
            Self::Sleep => (StoredKind::Sleep, 0),
            Self::Receive { number } => (StoredKind::Receive, number),
        }
    }

    pub(crate) fn decode(kind: StoredKind, total: u32) -> Self {
        match (kind, total) {
            (StoredKind::Step, order) => Self::Step { order },
            (StoredKind::Approval, _) => Self::Approval,
            (StoredKind::Subtasks, count) => Self::Subtasks { count },
            (StoredKind::Sleep, _) => Self::Sleep,
            (StoredKind::Receive, number) => Self::Receive { number },
        }
    }
}

string_enum! {
    /// The kind in a step's key.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    StoredKind::word, ALL {
        /// A function's result.
        Step = "step",
        /// A wait for an approval.
        Approval = "approval",
        /// A wait for subtasks.
        Subtasks = "subtasks",
        /// A wait for some time to pass.
        Sleep = "sleep",
        /// A wait for a message.
        Receive = "receive",
    }
}

impl From<&WaitCause> for StoredKind {
    fn from(cause: &WaitCause) -> Self {
        match cause {
            WaitCause::Approval(_) => Self::Approval,
            WaitCause::Subtasks(_) => Self::Subtasks,
            WaitCause::Sleep => Self::Sleep,
            WaitCause::Message => Self::Receive,
        }
    }
}

/// The kind of the nameless record that marks a task's latest manual retry among its steps.
pub(crate) const RETRY_KIND: &str = "retry";

pub(crate) fn step_key(task: &Id, kind: &str, name: &str) -> String {
    format!("{task}/{kind}/{name}")
}

/// Splits a step's key into its task's ID, its kind and its name.
#[must_use]
pub fn split_step_key(key: &str) -> [&str; 3] {
    // The name comes last, since it may contain slashes.
    let mut parts = key.splitn(3, '/');
    std::array::from_fn(|_| parts.next().unwrap_or_default())
}

/// Returns the index entries of all of a task's steps.
pub(crate) fn steps_of(task: &Id) -> Range {
    index::steps_under(task.as_str())
}

pub(crate) fn steps_of_kind(task: &Id, kind: StoredKind) -> Range {
    index::steps_under(&format!("{task}/{}", kind.word()))
}

record! {
    /// A saved step, the marker of a retry, or a long task's tail.
    #[derive(Default)]
    StepRecord {
        /// Its task's short ID, by which the task's history finds the step's event.
        task: String,
        /// Its position among everything that has been saved.
        seq: u64,
        /// When it was saved.
        at: WallMs,
        /// The number that its [`StepKind`] carries, or 0.
        total: u32,
        /// How many milliseconds it took.
        took: u64,
        /// The task's blob that holds the value, or empty if there's none.
        blob: String,
        /// The short IDs of its approval, subtasks or enqueued task, each followed by a comma. Each subtask that ends has the rules
        /// read this, and Lua unpacks one string much faster than thousands.
        targets: String;
        /// See [`SavedStep::identity`].
        identity: Box<StepIdentity>;
        /// When a sleep ends or a wait times out.
        lease_end: LeaseMs,
        /// The same time on the wall clock.
        wall_end: WallMs,
        /// The names of the steps that a tail doesn't hide.
        kept: Vec<String>,
        /// See [`SavedStep::topic`].
        topic: String,
        /// See [`SavedStep::withdrawn_after`].
        withdrawn_after: u64
    }
}

impl Record for StepRecord {
    const TABLE: Table = Table::Step;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::step(key));
    }
}

impl StepRecord {
    pub(crate) fn deadline(&self) -> Deadline {
        Deadline {
            lease: self.lease_end.unwrap_or(NEVER),
            wall: self.wall_end.unwrap_or(NEVER),
        }
    }

    /// Lists the short IDs of its approval or subtasks.
    pub fn targets(&self) -> impl DoubleEndedIterator<Item = &str> {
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
    /// How many milliseconds it took. That's 0 for an unfinished wait, or if it wasn't recorded.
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
    /// The digests of a Python step's function and arguments.
    #[doc(hidden)]
    pub identity: Option<Box<StepIdentity>>,
    /// The topic of a wait for a message, if it has one.
    pub topic: Option<String>,
    /// Set if the handler has dropped the wait: how many milliseconds it had been open in that run.
    pub withdrawn_after: Option<u64>,
}

impl SavedStep {
    /// Returns whether it's a Python handler's `enqueue`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_enqueue(&self) -> bool {
        self.identity.as_ref().is_some_and(|identity| identity.is_enqueue)
    }

    /// Returns whether it's a wait that the handler has neither got past nor dropped.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.value.is_none() && self.withdrawn_after.is_none()
    }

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
            identity: None,
            topic: None,
            withdrawn_after: None,
        }
    }

    /// Returns the field of the same name as a `SystemTime`.
    #[must_use]
    pub fn saved_at(&self) -> SystemTime {
        system_time(self.saved_at)
    }
}
