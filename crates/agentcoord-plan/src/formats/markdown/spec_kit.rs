//! Derives the order that Spec Kit's task lists imply.
//!
//! `T014 [US1] Add a reader` waits for whatever precedes it in its phase or user story. `T005 [P] Add a page` can run in
//! parallel, so it only waits for the previous phase. User stories run side by side.

use std::collections::BTreeMap;
use std::mem;

use crate::item::Item;
use crate::order::add_group;

/// A group of tasks that only starts when the previous group is done.
#[derive(Debug, PartialEq, Eq)]
enum Phase {
    /// The tasks that have this context.
    Section(String),
    /// All user stories together count as one phase.
    UserStories,
}

pub(super) fn is_spec_kit(items: &[Item]) -> bool {
    items
        .iter()
        .any(|item| has_task_number(&item.title) && item.title.split(' ').any(is_marker))
}

/// Whether a word is `[P]`, or names a user story as `[US1]` does.
pub(super) fn is_marker(word: &str) -> bool {
    is_parallel(word) || find_story_label(word).is_some()
}

/// Makes each task wait for the earlier phases and steps.
pub(super) fn order_tasks(items: &mut Vec<Item>) {
    let mut current_phase = None;
    // The group for all earlier phases.
    let mut earlier_phases = None;
    // What has come so far in each user story of the current phase. `None` holds the tasks outside any story.
    let mut earlier_by_story: BTreeMap<Option<String>, Vec<usize>> = BTreeMap::new();

    for index in 0..items.len() {
        let item = &items[index];
        if !has_task_number(&item.title) {
            continue;
        }

        let is_parallel = is_parallel(&item.title);
        let story = find_story_label(&item.title).map(ToOwned::to_owned);
        let phase = match story {
            Some(_) => Phase::UserStories,
            None => Phase::Section(item.context.clone()),
        };

        if current_phase.as_ref().is_some_and(|current| *current != phase) {
            let tasks = mem::take(&mut earlier_by_story).into_values().flatten().collect();
            earlier_phases = Some(add_group(items, tasks));
        }
        current_phase = Some(phase);

        let earlier = earlier_by_story
            .entry(story)
            .or_insert_with(|| Vec::from_iter(earlier_phases));
        if is_parallel || earlier.is_empty() {
            items[index].predecessors.extend(earlier_phases);
        } else {
            let group = add_group(items, mem::take(earlier));
            items[index].predecessors.push(group);
            earlier.push(group);
        }
        earlier.push(index);
    }
}

/// Whether the title starts like `T014`, or like the template's `TXXX`.
fn has_task_number(title: &str) -> bool {
    title
        .strip_prefix('T')
        .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit() || c == 'X'))
}

fn is_parallel(title: &str) -> bool {
    title.split(' ').any(|word| word == "[P]")
}

fn find_story_label(title: &str) -> Option<&str> {
    title
        .split(' ')
        .find(|word| word.starts_with("[US") && word.ends_with(']'))
}
