//! Sorts a plan's items so that each comes after what it waits for, and finds those that wait for each other.

use std::mem;

use crate::item::{Item, ItemState};
use crate::warning::excerpt;

/// Only open items wait, so the others can't be part of a cycle.
fn is_waiting(item: &Item) -> bool {
    item.is_open() || item.is_group()
}

/// Returns the indices of the items, with each after the open items that it waits for. The rest keep their order.
pub(crate) fn sort_topologically(items: &[Item]) -> Vec<usize> {
    let mut is_visited = vec![false; items.len()];
    let mut order = Vec::with_capacity(items.len());

    for root in 0..items.len() {
        if mem::replace(&mut is_visited[root], true) {
            continue;
        }

        // Recursion could overflow the stack, since each item of a long plan may wait for its neighbour.
        let mut path = vec![(root, items[root].prerequisites())];
        while let Some((index, prerequisites)) = path.last_mut() {
            let index = *index;
            let next = prerequisites.find(|&next| is_waiting(&items[next]) && !is_visited[next]);

            match next.filter(|_| is_waiting(&items[index])) {
                Some(next) => {
                    is_visited[next] = true;
                    path.push((next, items[next].prerequisites()));
                }
                None => {
                    order.push(index);
                    path.pop();
                }
            }
        }
    }
    order
}

/// Returns each set of items that wait for each other, as sorted indices. This is Kosaraju's algorithm.
pub(crate) fn find_cycles(items: &[Item]) -> Vec<Vec<usize>> {
    let mut dependents = vec![Vec::new(); items.len()];
    for (index, item) in items.iter().enumerate().filter(|(_, item)| is_waiting(item)) {
        for prerequisite in item.prerequisites().filter(|&other| is_waiting(&items[other])) {
            dependents[prerequisite].push(index);
        }
    }

    let mut is_assigned = vec![false; items.len()];
    let mut cycles = Vec::new();
    for root in sort_topologically(items).into_iter().rev() {
        let mut component = Vec::new();
        let mut pending = vec![root];
        while let Some(index) = pending.pop() {
            if !mem::replace(&mut is_assigned[index], true) {
                component.push(index);
                pending.extend(&dependents[index]);
            }
        }

        if component.len() > 1 || (component.len() == 1 && dependents[root].contains(&root)) {
            component.sort_unstable();
            cycles.push(component);
        }
    }
    cycles
}

/// Takes the items that wait for each other out of the plan, and returns their titles.
pub(crate) fn set_aside_cycles(items: &mut [Item]) -> Vec<String> {
    let mut titles = Vec::new();

    for index in find_cycles(items).into_iter().flatten() {
        if !items[index].is_group() {
            items[index].state = ItemState::Unknown;
            titles.push(excerpt(&items[index].title));
        }
    }
    titles
}

/// Lets stated dependencies win where they contradict the order of the phases. Returns the items that this takes out
/// of their phase's order.
pub(crate) fn resolve_conflicts(items: &mut [Item]) -> Vec<usize> {
    let mut moved = Vec::new();

    // It's usually enough to bring forward the items that an earlier one depends on.
    for cycle in find_cycles(items) {
        let later_dependencies: Vec<usize> = cycle
            .iter()
            .flat_map(|&index| items[index].dependencies.iter().filter(move |&&other| other > index))
            .copied()
            .filter(|other| cycle.binary_search(other).is_ok())
            .collect();
        moved.extend(drop_predecessors(items, &later_dependencies, &cycle));
    }

    for cycle in find_cycles(items) {
        moved.extend(drop_predecessors(items, &cycle, &cycle));
    }
    moved
}

/// Stops `candidates` from waiting for predecessors in `cycle`, and returns those that did.
fn drop_predecessors(items: &mut [Item], candidates: &[usize], cycle: &[usize]) -> Vec<usize> {
    let mut changed = Vec::new();

    for &index in candidates {
        let item = &mut items[index];
        let count = item.predecessors.len();
        item.predecessors.retain(|other| cycle.binary_search(other).is_err());

        if item.predecessors.len() < count && !item.is_group() {
            changed.push(index);
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items_waiting_for(dependencies: &[&[usize]]) -> Vec<Item> {
        let item = |dependencies: &&[usize]| Item {
            dependencies: dependencies.to_vec(),
            ..Item::default()
        };
        dependencies.iter().map(item).collect()
    }

    #[test]
    fn dependencies_come_first_and_the_rest_keep_their_order() {
        let items = items_waiting_for(&[&[2], &[], &[3], &[], &[0]]);
        assert_eq!(sort_topologically(&items), [3, 2, 0, 1, 4]);
    }

    #[test]
    fn a_cycle_only_counts_while_all_its_items_are_open() {
        let mut items = items_waiting_for(&[&[1], &[2], &[1]]);
        assert_eq!(find_cycles(&items), [[1, 2]]);

        items[2].state = ItemState::Done;
        assert!(find_cycles(&items).is_empty());
    }
}
