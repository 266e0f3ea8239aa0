//! Resolves the ids by which a tracker's tasks refer to their dependencies and parents.

use std::collections::BTreeMap;
use std::iter;

use super::entry::Entry;

/// The index of the entry with each id.
type IndexById = BTreeMap<String, usize>;

/// Fills in each item's dependencies and context. Returns a description of each dependency that isn't in the file.
pub(super) fn link_entries(entries: &mut [Entry]) -> Vec<String> {
    let index_by_id = assign_unique_ids(entries);
    let missing = resolve_dependencies(entries, &index_by_id);
    link_subtasks(entries, &index_by_id);
    missing
}

/// Task Master has been known to give several subtasks the same number. References then mean the first one.
fn assign_unique_ids(entries: &mut [Entry]) -> IndexById {
    let mut index_by_id = IndexById::new();

    for (index, entry) in entries.iter_mut().enumerate() {
        let Some(id) = &mut entry.item.id else { continue };

        let original = id.clone();
        let mut suffix = 2;
        while index_by_id.contains_key(id) {
            *id = format!("{original}/{suffix}");
            suffix += 1;
        }
        index_by_id.insert(id.clone(), index);
    }
    index_by_id
}

/// Returns a description of each dependency that couldn't be resolved.
fn resolve_dependencies(entries: &mut [Entry], index_by_id: &IndexById) -> Vec<String> {
    let mut missing = Vec::new();

    for (index, entry) in entries.iter_mut().enumerate() {
        let parent_id = entry.references.parent.as_deref().unwrap_or_default();

        for id in &entry.references.dependencies {
            // An id can be relative to the parent, relative to the list, or absolute.
            let candidates = [
                format!("{parent_id}.{id}"),
                format!("{}{id}", entry.id_prefix),
                id.clone(),
            ];

            match candidates.iter().find_map(|id| index_by_id.get(id)) {
                Some(&dependency) if dependency != index => entry.item.dependencies.push(dependency),
                _ => missing.push(format!("{} ({id})", entry.item.title)),
            }
        }
    }
    missing
}

/// Makes each parent wait for its subtasks, and each subtask wait for whatever its ancestors wait for.
fn link_subtasks(entries: &mut [Entry], index_by_id: &IndexById) {
    let parents: Vec<Option<usize>> = entries
        .iter()
        .map(|entry| index_by_id.get(entry.references.parent.as_ref()?).copied())
        .collect();

    // Copy these before the loop adds subtasks to their parents, or a subtask would wait for its earlier siblings.
    let declared: Vec<Vec<usize>> = entries.iter().map(|entry| entry.item.dependencies.clone()).collect();

    for (index, &parent) in parents.iter().enumerate() {
        // The limit is needed because a file can make tasks each other's parents.
        let ancestors: Vec<usize> = iter::successors(parent, |&ancestor| parents[ancestor])
            .take(entries.len())
            .collect();

        let inherited = ancestors.iter().flat_map(|&ancestor| &declared[ancestor]);
        let dependencies = &mut entries[index].item.dependencies;
        dependencies.extend(inherited.filter(|&&dependency| dependency != index));

        if let Some(parent) = parent {
            entries[parent].item.dependencies.push(index);
        }

        let titles: Vec<&str> = ancestors
            .iter()
            .rev()
            .map(|&ancestor| entries[ancestor].item.title.as_str())
            .collect();
        entries[index].item.context = titles.join(" > ");
    }
}
