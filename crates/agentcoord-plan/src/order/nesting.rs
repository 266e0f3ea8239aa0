//! Links items with the items and sections that they're nested in.

use std::iter;

use super::phases::add_group;
use crate::item::Item;

/// The deepest nesting in a plan. Each task's description names everything that encloses it.
pub(crate) const MAX_DEPTH: usize = 64;

/// The indices of the items that enclose this one, from the inside out.
pub(crate) fn ancestors(parents: &[Option<usize>], index: usize) -> impl Iterator<Item = usize> {
    iter::successors(parents[index], |&ancestor| parents[ancestor])
}

/// Makes each parent wait for its children, and each child wait for whatever its ancestors wait for.
///
/// `parents[i]` is the parent of `items[i]`. Items past the end of `parents` aren't nested. There mustn't be a cycle.
pub(crate) fn link_nested_items(items: &mut Vec<Item>, parents: &[Option<usize>]) {
    let mut children = vec![Vec::new(); parents.len()];
    for (child, &parent) in parents.iter().enumerate() {
        if let Some(parent) = parent {
            children[parent].push(child);
        }
    }

    // Outer items come first, so that what they pass down reaches every level.
    let mut outermost_first: Vec<_> = (0..parents.len())
        .filter(|&index| !children[index].is_empty())
        .collect();
    outermost_first.sort_by_cached_key(|&index| ancestors(parents, index).count());

    for parent in outermost_first {
        // A child mustn't inherit a dependency on something inside its parent, or it could end up waiting for itself.
        let is_inside = |index: usize| index < parents.len() && ancestors(parents, index).any(|outer| outer == parent);
        let mut dependencies = items[parent].dependencies.clone();
        dependencies.retain(|&dependency| !is_inside(dependency));

        // The children refer to one group for each list, rather than each getting a copy of it.
        if !dependencies.is_empty() {
            let group = add_group(items, Vec::new());
            items[group].dependencies = dependencies;
            for &child in &children[parent] {
                items[child].dependencies.push(group);
            }
        }

        let predecessors = items[parent].predecessors.clone();
        if !predecessors.is_empty() {
            let group = add_group(items, predecessors);
            for &child in &children[parent] {
                items[child].predecessors.push(group);
            }
        }

        items[parent].parts.append(&mut children[parent]);
    }
}
