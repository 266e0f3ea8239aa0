//! A task's group, and what keeps it out of the queue when it could otherwise run.
//!
//! Filters, pauses and the index treat a group like a tag, which no task stores. `lua/derive.lua` has the same text.

use super::TaskFacts;
use crate::task::status::TaskStatus;

const GROUP_PREFIX: &str = "in-group:";

pub(crate) fn group_tag(name: &str) -> String {
    format!("{GROUP_PREFIX}{name}")
}

pub(crate) fn parse_group_tag(tag: &str) -> Option<&str> {
    tag.strip_prefix(GROUP_PREFIX)
}

/// Why a task is `Blocked` even though it has no dependency to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hold {
    /// Its group is at its limit.
    Group,
    /// It has been paused.
    Pause,
}

impl Hold {
    /// Returns the note of a task that's held for this reason.
    #[must_use]
    pub fn note(self) -> &'static str {
        match self {
            Self::Group => "waiting for its turn",
            Self::Pause => "paused",
        }
    }
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the name of the task's group, if it has one.
    #[must_use]
    pub fn group(self) -> Option<&'a str> {
        Some(&self.task.membership.as_ref()?.group)
    }

    /// Returns whether the task is waiting for a person, because a replay has refused one of its calls. Nothing else
    /// blocks a task that has no dependency or hold.
    #[must_use]
    pub fn is_parked(self) -> bool {
        self.task.status == TaskStatus::Blocked && self.task.waits_for.is_none() && self.hold().is_none()
    }

    /// Returns what keeps the task out of the queue, if it could otherwise run.
    #[must_use]
    pub fn hold(self) -> Option<Hold> {
        if self.task.is_in_line.is_some() {
            return Some(Hold::Group);
        }
        self.task.paused_by.as_ref().map(|_| Hold::Pause)
    }
}
