//! The records of groups, which limit how many of their tasks are ready or running at once.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::table::{Entry, Record, Table, record};
use crate::{check, limits};

record! {
    /// A group with tasks that are under way. It's deleted when the last of them leaves.
    #[derive(Default)]
    Group {
        /// How many of its tasks may have a place at once.
        limit: u32,
        /// The short IDs of the tasks that have one, in the order in which they got it.
        admitted: Vec<String>,
        /// The sequence number of the task that set the limit.
        limit_seq: u64,
        /// Whether it may be waiting for cleanups, which saves other groups from looking for them.
        has_cleanups: bool,
        /// Whether it admits nothing until all its places are free. Either a task runs alone, or the runs that a task has
        /// replaced are stopping.
        is_draining: bool;
    }
}

impl Record for Group {
    const TABLE: Table = Table::Group;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

impl Group {
    pub(crate) fn has_room(&self) -> bool {
        !self.has_cleanups && !self.is_draining && self.admitted.len() < self.limit as usize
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
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replaces: bool,
}

impl Membership {
    /// Returns whether the task runs in order, which means that it has the group to itself until it has finished.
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

/// `lua/groups.lua` has the same text.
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
