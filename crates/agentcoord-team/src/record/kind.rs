//! The kinds of entry that a run has, and how they're told apart in its record.

use agentcoord::core::task::NewTask;
use agentcoord::core::task::facts::run::FOLLOW_UP;
use agentcoord_plan::{Part, PartKey};

use super::{Entry, RunRecord};
use crate::marks::Mark;

/// The key of a catch-up's part, and the tag of its task.
const CATCH_UP: &str = "catch-up";

/// Why a run has an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    /// The plan asks for it, or the queue does if there's no plan.
    Item,
    /// It merges the base into the target, because git can't. Every other task waits for it.
    CatchUp,
    /// A person has asked for it after seeing the work. It isn't in the plan, so no edit affects it.
    FollowUp,
}

impl RunRecord {
    /// Returns the kind of the entry with this mark. The task's tags can't tell, because a person may have chosen them.
    pub(crate) fn kind_of(&self, mark: &Mark) -> EntryKind {
        self.find_entry(mark).map_or(EntryKind::Item, Entry::kind)
    }
}

impl Entry {
    /// Creates the entry that merges `base` into `target`, or continues an unfinished one.
    pub(crate) fn catch_up(base: &str, target: &str, unfinished: Option<&Self>) -> Self {
        let title = format!("Merge {base} into {target}");
        let mut entry = match unfinished {
            Some(entry) => entry.clone(),
            None => Self::new(Part::named(PartKey::new(CATCH_UP), &title), None),
        };
        entry.part.task = Some(
            NewTask::titled(title)
                .tag(CATCH_UP)
                .description("Keep what both branches intended, and make the check pass."),
        );
        entry
    }

    /// The kind is stored in the key. An older release that shares the record would drop a field of its own.
    pub(crate) fn kind(&self) -> EntryKind {
        match self.part.key.as_str() {
            CATCH_UP => EntryKind::CatchUp,
            key if key.starts_with(FOLLOW_UP) => EntryKind::FollowUp,
            _ => EntryKind::Item,
        }
    }

    /// Returns whether the run's report lists it.
    pub(crate) fn is_reported(&self) -> bool {
        match self.kind() {
            EntryKind::Item | EntryKind::FollowUp => true,
            // Nobody has asked for it, so it only matters while it holds up the rest.
            EntryKind::CatchUp => !self.is_done(),
        }
    }
}
