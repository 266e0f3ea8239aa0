//! A task that an earlier import created, and how it compares with an item.

use std::fmt;

use agentcoord::core::ids::Id;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{NewTask, TaskStatus, UpdateTask};

use super::identity::{Fingerprint, hash_text};
use crate::item::Item;

/// The largest edit distance that still counts as a typo.
const MAX_TYPO_DISTANCE: usize = 2;

/// A task that an earlier import created.
#[derive(Debug)]
pub(crate) struct ImportedTask {
    pub(super) id: Id,
    pub(crate) short_id: String,
    pub(crate) title: String,
    pub(crate) status: TaskStatus,
    /// Its item, as the last import saw it.
    pub(super) fingerprint: Fingerprint,
}

impl From<Keyed<TaskRecord>> for ImportedTask {
    fn from(Keyed { key, record }: Keyed<TaskRecord>) -> Self {
        Self {
            fingerprint: Fingerprint::from_task(&record),
            id: record.id,
            short_id: key,
            title: record.title,
            status: record.status,
        }
    }
}

impl ImportedTask {
    /// Whether it's still waiting for an agent.
    pub(crate) fn is_queued(&self) -> bool {
        matches!(
            self.status,
            TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending
        )
    }

    /// Whether the item's text is the same as at the last import.
    pub(crate) fn is_up_to_date(&self, item: &Item) -> bool {
        self.fingerprint.text_hash == hash_text(item)
    }

    /// Builds the request that turns this task into `desired`, and that records the item's new fingerprint.
    pub(crate) fn build_update(&self, item: &Item, desired: NewTask) -> UpdateTask {
        let id = self.id.clone();
        let mut update = UpdateTask::new(self.short_id.clone(), NewTask { id, ..desired });

        if let Some(description_name) = &mut update.text {
            *description_name = Fingerprint::from_item(item).to_description_name();
        }
        update
    }

    /// The edit distance between this task's title and the item's, or `None` if they can't mean the same work.
    pub(super) fn title_distance(&self, item: &Item) -> Option<usize> {
        // People append a note when they tick off an item, so its title can only have grown.
        if !item.is_open() {
            return item.title.contains(&self.title).then_some(0);
        }

        let item_length = item.title.chars().count();
        let task_length = self.title.chars().count();
        let max_distance = if !self.status.is_final() {
            item_length.max(task_length) / 2
        } else if digits(&item.title).eq(digits(&self.title)) {
            // A finished task keeps its meaning, so only a typo can have been corrected.
            MAX_TYPO_DISTANCE
        } else {
            0
        };

        // The distance is at least the difference in length, which is much cheaper to compute.
        if item_length.abs_diff(task_length) > max_distance {
            return None;
        }

        let distance = strsim::levenshtein(&item.title, &self.title);
        (distance <= max_distance).then_some(distance)
    }
}

/// Names the task as warnings do.
impl fmt::Display for ImportedTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.title, self.short_id)
    }
}

fn digits(text: &str) -> impl Iterator<Item = char> {
    text.chars().filter(char::is_ascii_digit)
}
