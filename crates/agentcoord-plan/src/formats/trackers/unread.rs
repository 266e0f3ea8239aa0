//! Finds what may be dependencies in the text and the other fields of a tracker's tasks.
//!
//! These are only reported, because a wrong guess could make a cycle out of a valid file.

use std::collections::BTreeSet;

use super::entry::Entry;
use crate::formats::prose::{Label, Statement, find_statements, join_lines, parse_references};
use crate::warning::excerpt;

/// Describes each open entry that has no dependencies, although it seems to name some.
pub(super) fn find_unread_dependencies(entries: &[Entry]) -> Vec<String> {
    let ids = BTreeSet::from_iter(entries.iter().filter_map(|entry| entry.item.id.as_ref()));

    let describe = |entry: &Entry| {
        let is_id = |value: &String| ids.contains(&format!("{}{value}", entry.id_prefix));
        let field = entry.other_lists.iter().find(|(_, values)| values.iter().any(is_id));

        let description = entry.item.description.as_deref().unwrap_or_default();
        let lines = join_lines(description.lines().enumerate());
        let mut texts = lines.iter().map(|line| &line.text).chain([&entry.item.title]);

        let evidence = match field {
            Some((name, _)) => format!("the field `{name}`"),
            None => texts.find(|text| find_statements(text).iter().any(names_task))?.clone(),
        };
        Some(format!("{} ({})", excerpt(&entry.item.title), excerpt(&evidence)))
    };

    let is_free = |entry: &&Entry| entry.item.is_open() && entry.item.dependencies.is_empty();
    entries.iter().filter(is_free).filter_map(describe).collect()
}

/// `after 3 retries` isn't about another task, but `after #3` is.
fn names_task(statement: &Statement<'_>) -> bool {
    parse_references(statement.object)
        .iter()
        .any(|reference| statement.is_unambiguous() || reference.labels.iter().any(Label::is_explicit))
}
