//! Tells items that are blocked by the plan itself from those that wait for something outside it.

use crate::item::{Item, ItemState};

/// Opens the blocked items that have unfinished dependencies, since their tasks can wait for those in the queue.
pub(crate) fn open_waiting_items(items: &mut [Item]) {
    let mut is_unfinished: Vec<_> = items.iter().map(|item| item.state != ItemState::Done).collect();

    // A group without parts only passes a parent's dependencies on to its children, so it's finished once those are.
    // One pass is enough, because such a group comes after any group that it depends on.
    for (index, item) in items.iter().enumerate() {
        if item.is_group() && item.parts.is_empty() {
            is_unfinished[index] = has_unfinished_dependency(item, &is_unfinished);
        }
    }

    for item in items {
        if item.state == ItemState::Blocked && has_unfinished_dependency(item, &is_unfinished) {
            item.state = ItemState::Open;
        }
    }
}

fn has_unfinished_dependency(item: &Item, is_unfinished: &[bool]) -> bool {
    item.dependencies.iter().any(|&other| is_unfinished[other])
}
