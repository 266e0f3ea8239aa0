//! The records of groups, which limit how many of their tasks are ready or running at once.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::key_table::KeyKind;
use crate::table::{Entry, Range};
use crate::{check, limits};

/// A group with tasks that are under way. It's deleted when the last of them leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Group {
    /// How many of its tasks may have a place at once.
    pub limit: u32,
    /// The short IDs of the tasks that have one, in the order in which they got it.
    pub admitted: Vec<String>,
    /// The sequence number of the task that set the limit.
    pub(crate) limit_seq: u64,
    /// Whether it may be waiting for cleanups, which saves other groups from looking for them.
    pub(crate) has_cleanups: bool,
    /// Whether it's waiting for all the runs that a task has replaced to stop.
    pub(crate) is_draining: bool,
}

impl Group {
    pub(crate) fn has_room(&self) -> bool {
        !self.has_cleanups && !self.is_draining && self.admitted.len() < self.limit as usize
    }
}

/// A set of tasks that matter to a group, and that can be too large for its record.
#[derive(Clone, Copy)]
pub(crate) enum Roster {
    /// Its unfinished tasks that have had to wait for something else, such as a start time. They may have neither a
    /// place nor a position in line, so `replace` couldn't find them otherwise. The same goes for a replacement that
    /// has failed.
    Outside,
    /// The cleanups that have to finish before it admits another task.
    Cleanups,
    /// All its tasks, until they're deleted. One that an earlier release has created is only added when it finishes.
    /// See [`HistoryStart`].
    Members,
}

/// Says from which task on the groups' [`Roster::Members`] has every finished task. An earlier release doesn't
/// add to it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct HistoryStart {
    /// Tasks with a lower sequence number may be missing.
    pub(crate) seq: u64,
}

impl Roster {
    pub(crate) fn folder(self, group: &str) -> String {
        let kind = match self {
            Self::Outside => "outside",
            Self::Cleanups => "cleanups",
            Self::Members => "members",
        };
        // Without the length, the folder for `chat` would contain the one for `chat/42`.
        format!("{kind}/{}:{group}", group.len())
    }

    pub(crate) fn entries(self, group: &str) -> Range {
        KeyKind::Roster.entries_under(self.folder(group))
    }

    /// Returns the short ID of the task that one of those entries, or a position in a line, stands for.
    pub(crate) fn parse_task(entry: &Entry) -> String {
        entry.key().rsplit('/').next().unwrap_or_default().to_owned()
    }
}

/// The group that a task was created in. It never changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Membership {
    /// The group's name.
    pub group: String,
    /// The limit that the task was created with.
    pub limit: u32,
    /// The sequence number that the task was created with. It gets a later one each time that it's admitted.
    pub(crate) seq: u64,
    /// Whether it was created with `replace`, so that the next such task supersedes it even if it has failed.
    pub(crate) replaces: bool,
    /// Whether it was added to [`Roster::Members`] when it was created.
    pub(crate) is_listed: bool,
}

impl Membership {
    /// Returns whether the task runs in order, which means that it keeps its place in the group until it has finished.
    #[must_use]
    pub fn is_ordered(&self) -> bool {
        self.limit == 1
    }

    /// Returns the group for the task's subtasks and cleanups, unless it runs in order.
    ///
    /// They can't share its own group, where they could deadlock or wait behind its backlog. The same goes for theirs,
    /// so each level has a number: `acme` leads to `acme~sub1`, and that to `acme~sub2`.
    pub(crate) fn companion(&self) -> Option<String> {
        let (tenant, level) = split_companion(&self.group).unwrap_or((&self.group, 0));
        (!self.is_ordered()).then(|| format!("{tenant}{COMPANION_MARK}{}", (level + 1).min(999)))
    }
}

/// With three digits, this takes the seven bytes that a group's tag has to spare. `lua/groups.lua` has the same text.
const COMPANION_MARK: &str = "~sub";

/// Splits a [companion's](Membership::companion) name into the name that a user has chosen, and its level.
#[doc(hidden)]
#[must_use]
pub fn split_companion(name: &str) -> Option<(&str, u32)> {
    let (tenant, digits) = name.rsplit_once(COMPANION_MARK)?;
    if digits.len() > 3 || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    Some((tenant, digits.parse().ok()?))
}

/// Checks the name of any group, including a companion.
pub(super) fn check_group_name(name: &str) -> Result<()> {
    let chosen = split_companion(name).map_or(name, |(tenant, _)| tenant);
    if chosen.len() > limits::GROUP_NAME_BYTES || check::name("group", name).is_err() {
        let allowed = format!(
            "a name such as `chat/42`, with up to {} bytes of visible characters and no spaces around it",
            limits::GROUP_NAME_BYTES
        );
        return Err(Error::invalid("group", name, allowed));
    }
    Ok(())
}
