//! The records of groups, which limit how many of their tasks are ready or running at once.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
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
}

impl Group {
    pub(crate) fn has_room(&self) -> bool {
        self.admitted.len() < self.limit as usize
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
}

impl Membership {
    /// Returns whether the task runs in order, which means that it keeps its place in the group until it has finished.
    #[must_use]
    pub fn is_ordered(&self) -> bool {
        self.limit == 1
    }
}

pub(super) fn check_group_name(name: &str) -> Result<()> {
    if name.len() > limits::GROUP_NAME_BYTES || check::name("group", name).is_err() {
        let allowed = format!(
            "a name such as `chat/42`, with up to {} bytes of visible characters and no spaces around it",
            limits::GROUP_NAME_BYTES
        );
        return Err(Error::invalid("group", name, allowed));
    }
    Ok(())
}
