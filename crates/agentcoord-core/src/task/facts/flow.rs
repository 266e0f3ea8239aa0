//! A task's group, and what keeps it out of the queue when it could otherwise run.
//!
//! The group's tag saves other tasks from looking for a membership, and lets filters and pauses treat a group like any
//! tag. `lua/lines.lua` and `lua/groups.lua` have the same texts.

use super::TaskFacts;
use crate::task::status::TaskStatus;

const GROUP_PREFIX: &str = "in-group:";

pub(crate) fn group_tag(name: &str) -> String {
    format!("{GROUP_PREFIX}{name}")
}

pub(crate) fn parse_group_tag(tag: &str) -> Option<&str> {
    tag.strip_prefix(GROUP_PREFIX)
}

/// Makes a list of tags name this group and no other, and sorts it.
pub(crate) fn set_group_tag(tags: &mut Vec<String>, name: &str) {
    tags.retain(|tag| parse_group_tag(tag).is_none());
    tags.push(group_tag(name));
    tags.sort();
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

    /// Returns the folder with the positions in a line. `name` is a group's name or a paused tag.
    pub(crate) fn folder(self, name: &str) -> String {
        let kind = match self {
            Self::Group => "group",
            Self::Pause => "pause",
        };
        // Without the length, the folder for `chat` would contain the one for `chat/42`.
        format!("{kind}/{}:{name}", name.len())
    }
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the name of the task's group, if it has one.
    #[must_use]
    pub fn group(self) -> Option<&'a str> {
        self.tag_values(GROUP_PREFIX).next()
    }

    /// Returns the task's tags, without the one that names its group.
    #[must_use]
    pub fn own_tags(self) -> Vec<String> {
        let tags = self.task.tags.iter();
        tags.filter(|tag| parse_group_tag(tag).is_none()).cloned().collect()
    }

    /// Returns whether the task is waiting for a person, because a replay has refused one of its calls. Nothing else
    /// blocks a task that has no dependency or hold, so this survives a write by the previous release.
    #[must_use]
    pub fn is_parked(self) -> bool {
        self.task.status == TaskStatus::Blocked && self.task.waits_for.is_none() && self.hold().is_none()
    }

    /// Returns what keeps the task out of the queue, if it could otherwise run. The rules of both releases need to know,
    /// so it's in the note, which nobody else can write in this state.
    #[must_use]
    pub fn hold(self) -> Option<Hold> {
        if self.task.status != TaskStatus::Blocked || self.task.waits_for.is_some() {
            return None;
        }

        let note = self.task.note.as_deref()?;
        [Hold::Group, Hold::Pause].into_iter().find(|hold| hold.note() == note)
    }
}
