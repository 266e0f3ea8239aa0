//! What a task is waiting for, as its own record shows it.

use std::fmt;

use super::record::StepKind;
use crate::task::{TaskRecord, TaskStatus};

/// What a task is waiting for, and in which step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The step's name.
    pub step: String,
    /// What ends the wait.
    pub awaited: Awaited,
}

/// What ends a [`Wait`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The decision on the approval with this short ID.
    Approval(String),
    /// The last of this many subtasks.
    Subtasks(usize),
    /// The task's `next_attempt_at`.
    Time,
}

impl Wait {
    /// Returns the kind of step that waits like this.
    #[must_use]
    pub fn kind(&self) -> StepKind {
        match self.awaited {
            Awaited::Approval(_) => StepKind::Approval,
            Awaited::Subtasks(_) => StepKind::Subtasks,
            Awaited::Time => StepKind::Sleep,
        }
    }

    /// Encodes the wait as the task's note, so that listings, events and earlier releases can all show it. This is a
    /// stored format, and can't be reworded. The rules never read it.
    pub(super) fn to_note(&self) -> String {
        let step = &self.step;
        match &self.awaited {
            Awaited::Approval(key) => format!("waiting for approval {key} (step: {step})"),
            Awaited::Subtasks(1) => format!("waiting for 1 subtask (step: {step})"),
            Awaited::Subtasks(count) => format!("waiting for {count} subtasks (step: {step})"),
            Awaited::Time => format!("sleeping (step: {step})"),
        }
    }

    fn from_note(note: &str) -> Option<Self> {
        let (what, step) = note.strip_suffix(')')?.split_once(" (step: ")?;
        let awaited = match what.split(' ').collect::<Vec<_>>()[..] {
            ["waiting", "for", "approval", key] => Awaited::Approval(key.to_owned()),
            ["waiting", "for", count, "subtask" | "subtasks"] => Awaited::Subtasks(count.parse().ok()?),
            ["sleeping"] => Awaited::Time,
            _ => return None,
        };
        Some(Self {
            step: step.to_owned(),
            awaited,
        })
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_note())
    }
}

impl TaskRecord {
    /// Returns what the task is waiting for, if its handler has stopped at a wait. Its status is then `Scheduled`.
    #[must_use]
    pub fn wait(&self) -> Option<Wait> {
        if self.status != TaskStatus::Scheduled {
            return None;
        }
        Wait::from_note(self.note.as_deref()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_are_read_back_from_their_notes() {
        let approval = Awaited::Approval("13decfa3".into());
        for awaited in [approval, Awaited::Subtasks(1), Awaited::Subtasks(8), Awaited::Time] {
            let wait = Wait {
                step: "review (step: 2)".into(),
                awaited,
            };
            assert_eq!(Wait::from_note(&wait.to_note()), Some(wait));
        }
        assert_eq!(Wait::from_note("waiting for approval 13decfa3"), None);
    }
}
