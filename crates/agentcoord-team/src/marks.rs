//! Ties a task, its questions and its commits to an entry of the run's record, by the entry's *mark*.

use std::fmt;

use agentcoord::core::ids::Id;
use agentcoord::core::task::Task;
use agentcoord::core::task::facts::run::mark_tag;
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

/// The trailer that the last of a task's commits has.
pub(crate) const TRAILER: &str = "AgentCoord-Task: ";
/// The trailer of a commit that drops a task's work from its run's branch.
pub(crate) const DROP_TRAILER: &str = "AgentCoord-Drops: ";

/// Names one piece of work in its task's tag, its branch, its job's file and its trailer.
///
/// A part's key stands for a text, and a task's ID for a place in the queue. A mark outlives the task, and doing the
/// same text again takes a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Mark(String);

impl Mark {
    /// The length of a new mark. One that's a task's ID may be longer.
    const DIGITS: usize = 8;

    pub(crate) fn random() -> Self {
        Self::new(&Id::random().as_str()[..Self::DIGITS])
    }

    /// Returns a new mark that everyone who starts from `seed` agrees on.
    pub(crate) fn derive(seed: &str) -> Self {
        Self::new(&short_digest([seed])[..Self::DIGITS])
    }

    /// Wraps a mark that was read from a tag or a file's name, or a task's ID that serves as one.
    pub(crate) fn new(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// A task that someone has added to a run by hand is marked with its own ID.
    pub(crate) fn of_task(task: &Task) -> Self {
        Self::new(task.facts().mark().unwrap_or(&task.key))
    }

    pub(crate) fn is_well_formed(&self) -> bool {
        self.0.len() >= Self::DIGITS && self.0.bytes().all(|digit| digit.is_ascii_hexdigit())
    }

    pub(crate) fn is_id_of(&self, task: &Task) -> bool {
        self.0 == task.key
    }

    /// Returns a new ID that starts with the mark, so that a task and its branch go by the same name.
    pub(crate) fn generate_task_id(&self) -> Id {
        self.fill_id(Id::random().as_str())
    }

    /// Like [`Self::generate_task_id`], but always the same, so that the queue refuses a second task.
    pub(crate) fn derive_task_id(&self) -> Id {
        self.fill_id(&short_digest([&self.0]))
    }

    fn fill_id(&self, digits: &str) -> Id {
        let id = format!("{}{}", &self.0[..Self::DIGITS], &digits[Self::DIGITS..]);
        id.parse().unwrap_or_else(|_| Id::random())
    }

    pub(crate) fn to_tag(&self) -> String {
        mark_tag(&self.0)
    }

    pub(crate) fn to_trailer(&self) -> String {
        format!("{TRAILER}{self}")
    }

    pub(crate) fn to_drop_trailer(&self) -> String {
        format!("{DROP_TRAILER}{self}")
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

pub(crate) fn is_trailer(line: &str) -> bool {
    line.contains(TRAILER) || line.contains(DROP_TRAILER)
}
