//! Derives the dependencies that Spec Kit's task lists imply.
//!
//! `T014 [US1] Add a reader` waits for whatever precedes it in its phase or user story. `T005 [P] Add a page` can run in
//! parallel, so it only waits for the previous phase. User stories run side by side.

use std::collections::BTreeMap;
use std::mem;

use crate::item::Item;

/// A group of tasks that only starts when the previous group is done.
#[derive(Debug, PartialEq, Eq)]
enum Phase {
    /// The tasks that have this context.
    Section(String),
    /// All user stories together count as one phase.
    UserStories,
}

/// Adds the implied dependencies if this is a Spec Kit plan. Other plans are left alone.
pub(super) fn add_dependencies(items: &mut [Item]) {
    let is_spec_kit = items
        .iter()
        .any(|item| has_task_number(&item.title) && is_parallel(&item.title));
    if !is_spec_kit {
        return;
    }

    let mut current_phase = None;
    // The last tasks of the previous phase, which the current one waits for.
    let mut previous_phase_tasks = Vec::new();
    // The latest tasks of each user story in the current phase. `None` holds those outside any story.
    let mut latest_by_story: BTreeMap<Option<String>, Vec<usize>> = BTreeMap::new();

    for (index, item) in items.iter_mut().enumerate() {
        if !has_task_number(&item.title) {
            continue;
        }

        let story = find_story_label(&item.title).map(ToOwned::to_owned);
        let phase = match story {
            Some(_) => Phase::UserStories,
            None => Phase::Section(item.context.clone()),
        };
        if current_phase.as_ref() != Some(&phase) {
            previous_phase_tasks = mem::take(&mut latest_by_story).into_values().flatten().collect();
            current_phase = Some(phase);
        }

        let latest = latest_by_story.entry(story).or_default();
        if is_parallel(&item.title) || latest.is_empty() {
            item.dependencies.extend(&previous_phase_tasks);
        } else {
            item.dependencies.append(latest);
        }
        latest.push(index);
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
