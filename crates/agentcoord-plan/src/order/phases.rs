//! Makes each phase of a plan wait for the ones before it.

use crate::item::Item;

/// Whether numbered phases, waves and steps determine the order of new tasks. Stated dependencies always do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phases {
    /// Each one waits for those before it.
    InOrder,
    /// They're only headings.
    Ignored,
}

/// Appends a group that stands for `parts`, and returns its index.
pub(crate) fn add_group(items: &mut Vec<Item>, parts: Vec<usize>) -> usize {
    items.push(Item::group(parts));
    items.len() - 1
}

/// Makes the members of each phase wait for all earlier phases.
pub(crate) fn order_phases(items: &mut Vec<Item>, phases: impl IntoIterator<Item = Vec<usize>>) {
    let mut earlier = None;

    for mut members in phases {
        for &member in &members {
            items[member].predecessors.extend(earlier);
        }

        // A phase that's already done mustn't let the next one overtake those before it.
        members.extend(earlier);
        earlier = Some(add_group(items, members));
    }
}
