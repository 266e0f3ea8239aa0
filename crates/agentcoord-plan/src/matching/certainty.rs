//! Tells which of an import's matches are beyond doubt.
//!
//! An import has to guess when a plan has been edited, and a wrong guess costs it little. Ticking the wrong item would
//! hide work that hasn't been done, so that only trusts a match that no other item or task could explain.

use std::collections::HashMap;
use std::hash::Hash;

use super::identity::{hash_context, hash_text};
use super::imported_task::ImportedTask;
use super::matcher::Matches;
use crate::item::Item;
use crate::order::sort_topologically;
use crate::progress::Progress;

/// How sure it is that an item is the one that its task was created from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Certainty {
    Certain,
    /// Other items read the same, and the plan has changed too much to tell them apart by position.
    Ambiguous,
    /// The item only resembles the task.
    Guessed,
}

/// The items and tasks that share some text.
#[derive(Debug, Default)]
struct Lookalikes {
    items: usize,
    tasks: usize,
    completed_tasks: usize,
}

impl Lookalikes {
    /// Whether it makes no difference which item goes with which task.
    fn are_all_completed(&self) -> bool {
        self.items <= self.tasks && self.completed_tasks == self.tasks
    }
}

/// Rates the match of each item whose task has completed.
#[derive(Debug)]
pub(crate) struct MatchRater {
    by_text: HashMap<String, Lookalikes>,
    by_title_and_context: HashMap<(String, String), Lookalikes>,
    /// Whether the items are still in the order in which their tasks were created.
    is_in_order: bool,
}

impl MatchRater {
    pub(crate) fn new(items: &[Item], matches: &Matches) -> Self {
        let order = sort_topologically(items).into_iter();
        let sequence = order.filter_map(|index| Some(matches.by_item[index].as_ref()?.record.seq));

        Self {
            by_text: group(items, matches, hash_text, |task| task.fingerprint.text_hash.clone()),
            by_title_and_context: group(items, matches, item_title_and_context, task_title_and_context),
            is_in_order: sequence.is_sorted(),
        }
    }

    pub(crate) fn rate(&self, item: &Item, task: &ImportedTask) -> Certainty {
        let is_certain = if task.has_text_of(item) {
            let lookalikes = &self.by_text[&task.fingerprint.text_hash];
            lookalikes.are_all_completed() || (self.is_in_order && lookalikes.items == lookalikes.tasks)
        } else if task_title_and_context(task) == item_title_and_context(item) {
            // Only the description has changed, as it does when someone adds a note.
            self.by_title_and_context[&item_title_and_context(item)].are_all_completed()
        } else {
            return Certainty::Guessed;
        };

        if is_certain {
            Certainty::Certain
        } else {
            Certainty::Ambiguous
        }
    }
}

fn item_title_and_context(item: &Item) -> (String, String) {
    (item.title.clone(), hash_context(item))
}

fn task_title_and_context(task: &ImportedTask) -> (String, String) {
    (task.record.title.clone(), task.fingerprint.context_hash.clone())
}

fn group<K: Eq + Hash>(
    items: &[Item],
    matches: &Matches,
    item_key: fn(&Item) -> K,
    task_key: fn(&ImportedTask) -> K,
) -> HashMap<K, Lookalikes> {
    let mut groups: HashMap<K, Lookalikes> = HashMap::new();

    for item in items.iter().filter(|item| !item.is_group()) {
        groups.entry(item_key(item)).or_default().items += 1;
    }
    for task in matches.by_item.iter().flatten().chain(&matches.orphans) {
        let group = groups.entry(task_key(task)).or_default();
        group.tasks += 1;
        group.completed_tasks += usize::from(task.progress() == Progress::Completed);
    }
    groups
}
