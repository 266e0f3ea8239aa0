//! A task that an earlier import created, and how it compares with an item.

use std::fmt;

use agentcoord::core::limits;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::EditTask;
use agentcoord::core::task::facts::import::Fingerprint;

use super::identity::{fingerprint_item, hash_text};
use crate::item::Item;
use crate::progress::Progress;

/// The largest edit distance that still counts as a typo.
const MAX_TYPO_DISTANCE: usize = 2;

/// An edit distance in two parts. Adding or removing a remark counts for less than replacing words.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TitleDistance {
    /// The edits that the difference in length doesn't account for.
    rewritten: usize,
    /// The difference in length.
    length: usize,
}

/// A task that an earlier import created.
#[derive(Debug)]
pub(crate) struct ImportedTask {
    pub(crate) record: Keyed<TaskRecord>,
    /// Its item, as the last import saw it.
    pub(super) fingerprint: Fingerprint,
    /// Whether it's gone from the queue, which only remembers that it was completed.
    pub(crate) is_pruned: bool,
}

impl From<Keyed<TaskRecord>> for ImportedTask {
    fn from(record: Keyed<TaskRecord>) -> Self {
        Self {
            fingerprint: record.facts().fingerprint(),
            record,
            is_pruned: false,
        }
    }
}

impl ImportedTask {
    pub(crate) fn progress(&self) -> Progress {
        Progress::from_record(&self.record)
    }

    /// Whether it's still waiting for an agent, or for an import to requeue it.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.progress(), Progress::Queued | Progress::Suspended)
    }

    /// Whether the item has the same title and description as when an import last created or updated this task.
    pub(crate) fn has_text_of(&self, item: &Item) -> bool {
        self.fingerprint.text_hash == hash_text(item)
    }

    /// Whether the item has this task's title, or had it until a person renamed the task.
    pub(crate) fn has_title_of(&self, item: &Item) -> bool {
        self.record.title == item.title || self.has_text_of(item)
    }

    /// Builds the request that passes on what has changed in the item since the last import, if anything has. Whatever
    /// people have done to the other fields stays.
    pub(crate) fn build_edit(&self, item: &Item) -> Option<EditTask> {
        let before = &self.fingerprint;
        let now = fingerprint_item(item);
        let mut edit = EditTask::new(self.record.id.clone());

        let has_new_text = before.text_hash != now.text_hash;
        if has_new_text {
            edit = edit.title(&item.title);
        }
        if before.tags_hash != now.tags_hash {
            edit = edit.tags(item.tags.clone());
            edit.tags.take_if(|tags| *tags == self.record.tags);
        }
        if before.priority != now.priority {
            edit.priority = Some(item.priority.unwrap_or(limits::PRIORITY)).filter(|&new| new != self.record.priority);
        }
        if !has_new_text && edit.tags.is_none() && edit.priority.is_none() {
            return None;
        }

        if has_new_text {
            edit = edit.description(item.description.clone());
        }
        edit.fingerprint = Some(Box::new(now));
        Some(edit)
    }

    /// How much this task's title differs from the item's, or `None` if they can't mean the same work.
    pub(super) fn title_distance(&self, item: &Item) -> Option<TitleDistance> {
        // People append a note when they tick off an item, so its title can only have grown.
        if !item.is_open() {
            return item.title.contains(&self.record.title).then(TitleDistance::default);
        }

        let item_length = item.title.chars().count();
        let task_length = self.record.title.chars().count();
        let max_distance = if self.is_waiting() || self.progress() == Progress::Claimed {
            item_length.max(task_length) / 2
        } else if digits(&item.title).eq(digits(&self.record.title)) {
            // A finished task keeps its meaning, so only a typo can have been corrected.
            MAX_TYPO_DISTANCE
        } else {
            0
        };

        // The distance is at least the difference in length, which is much cheaper to compute.
        let length = item_length.abs_diff(task_length);
        if length > max_distance {
            return None;
        }

        let distance = strsim::levenshtein(&item.title, &self.record.title);
        (distance <= max_distance).then(|| TitleDistance {
            rewritten: distance - length,
            length,
        })
    }
}

/// Names the task as warnings do.
impl fmt::Display for ImportedTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.record.title, self.record.key)
    }
}

fn digits(text: &str) -> impl Iterator<Item = char> {
    text.chars().filter(char::is_ascii_digit)
}
