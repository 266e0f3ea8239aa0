//! Sorts a plan's items so that each comes after what it waits for, and finds those that wait for each other.

use crate::item::{Item, ItemState};
use crate::warning::excerpt;

/// Only open items wait, so the others can't be part of a cycle.
fn is_waiting(item: &Item) -> bool {
    item.is_open() || item.is_group()
}

/// Lists the items that the one at `index` still has to wait for. These are the edges of the graph.
fn list_awaited(items: &[Item], index: usize) -> impl Iterator<Item = usize> {
    let item = &items[index];
    item.prerequisites()
        .filter(move |&other| is_waiting(item) && is_waiting(&items[other]))
}

/// Returns the indices of the items, with each after the open items that it waits for. The rest keep their order.
pub(crate) fn sort_topologically(items: &[Item]) -> Vec<usize> {
    let mut is_visited = vec![false; items.len()];
    let mut order = Vec::with_capacity(items.len());

    for root in 0..items.len() {
        if is_visited[root] {
            continue;
        }
        is_visited[root] = true;

        // This is a depth-first search. Each entry of `path` is an item, along with the edges that remain to be
        // followed. Recursion could overflow the stack, since each item of a long plan may wait for its neighbour.
        let mut path = vec![(root, list_awaited(items, root))];
        while let Some((index, awaited)) = path.last_mut() {
            if let Some(next) = awaited.find(|&other| !is_visited[other]) {
                is_visited[next] = true;
                path.push((next, list_awaited(items, next)));
            } else {
                order.push(*index);
                path.pop();
            }
        }
    }
    order
}

/// Returns each set of items that wait for each other, as sorted indices.
///
/// This is Kosaraju's algorithm. It goes through the topological order backwards, and follows the edges in reverse. The
/// items that it newly reaches from each starting point form a strongly connected component.
pub(crate) fn find_cycles(items: &[Item]) -> Vec<Vec<usize>> {
    let dependents = list_dependents(items);
    let mut is_visited = vec![false; items.len()];
    let mut cycles = Vec::new();

    for root in sort_topologically(items).into_iter().rev() {
        if is_visited[root] {
            continue;
        }

        let mut component = visit_dependents(root, &dependents, &mut is_visited);
        let waits_for_itself = dependents[root].contains(&root);
        if component.len() > 1 || waits_for_itself {
            component.sort_unstable();
            cycles.push(component);
        }
    }
    cycles
}

/// Returns, for each item, the items that wait for it.
fn list_dependents(items: &[Item]) -> Vec<Vec<usize>> {
    let mut dependents = vec![Vec::new(); items.len()];
    for index in 0..items.len() {
        for awaited in list_awaited(items, index) {
            dependents[awaited].push(index);
        }
    }
    dependents
}

/// Visits `root` and everything that waits for it, directly or not. Returns the items that hadn't been visited before.
fn visit_dependents(root: usize, dependents: &[Vec<usize>], is_visited: &mut [bool]) -> Vec<usize> {
    let mut visited = Vec::new();
    let mut pending = vec![root];

    while let Some(index) = pending.pop() {
        if !is_visited[index] {
            is_visited[index] = true;
            visited.push(index);
            pending.extend(&dependents[index]);
        }
    }
    visited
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
///
/// For example, if an item in phase 1 depends on one in phase 2, the latter stops waiting for phase 1.
pub(crate) fn resolve_conflicts(items: &mut [Item]) -> Vec<usize> {
    let mut moved = Vec::new();

    // It's usually enough to bring forward the items that an earlier one depends on.
    for cycle in find_cycles(items) {
        let later_dependencies = list_later_dependencies(items, &cycle);
        moved.extend(drop_predecessors(items, &later_dependencies, &cycle));
    }

    // In any cycle that remains, all the items give up the order of the phases.
    for cycle in find_cycles(items) {
        moved.extend(drop_predecessors(items, &cycle, &cycle));
    }
    moved
}

/// Lists the members of `cycle` that another member depends on, even though they come later in the plan.
fn list_later_dependencies(items: &[Item], cycle: &[usize]) -> Vec<usize> {
    let mut later = Vec::new();

    for &index in cycle {
        for &dependency in &items[index].dependencies {
            if dependency > index && is_in_cycle(cycle, dependency) {
                later.push(dependency);
            }
        }
    }
    later
}

/// `cycle` must be sorted, as it is when it comes from [`find_cycles`].
fn is_in_cycle(cycle: &[usize], index: usize) -> bool {
    cycle.binary_search(&index).is_ok()
}

/// Stops `candidates` from waiting for predecessors in `cycle`. Returns the ones that this changes, apart from groups.
fn drop_predecessors(items: &mut [Item], candidates: &[usize], cycle: &[usize]) -> Vec<usize> {
    let mut changed = Vec::new();

    for &index in candidates {
        let item = &mut items[index];
        let count = item.predecessors.len();
        item.predecessors.retain(|&other| !is_in_cycle(cycle, other));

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
