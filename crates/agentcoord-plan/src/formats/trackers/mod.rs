//! Other tools that keep their tasks as JSON: Task Master, Beads, and the to-do lists of coding agents.

mod entry;
mod fields;
mod links;
mod unread;

use serde_json::Value;

pub(super) use self::entry::find_title;
use self::entry::{EntryError, add_entry_and_subtasks};
use crate::item::{Item, ItemState};
use crate::order::Phases;
use crate::warning::{SkipReason, Warning};

/// One of the lists of tasks in a file.
#[derive(Debug)]
pub(crate) struct TaskList {
    /// The name of the object that holds the list. Ids are only unique within one list.
    pub(super) name: String,
    pub(super) entries: Vec<Value>,
}

impl TaskList {
    pub(crate) fn unnamed(entries: Vec<Value>) -> Self {
        Self {
            name: String::new(),
            entries,
        }
    }
}

/// The items of a tracker's file.
#[derive(Debug)]
pub(crate) struct TrackerExport {
    pub(crate) items: Vec<Item>,
    pub(crate) warnings: Vec<Warning>,
}

/// Turns a file's lists into items, and resolves the references between them.
pub(crate) fn parse_export(lists: Vec<TaskList>, phases: Phases) -> Result<TrackerExport, EntryError> {
    let has_several_lists = lists.len() > 1;

    let mut entries = Vec::new();
    for list in lists {
        let id_prefix = if has_several_lists {
            format!("{}/", list.name)
        } else {
            String::new()
        };
        for value in &list.entries {
            add_entry_and_subtasks(&mut entries, value, &id_prefix, None)?;
        }
    }

    let unknown_statuses = entries
        .iter()
        .filter(|entry| ItemState::from_status(&entry.status) == ItemState::Unknown)
        .map(|entry| format!("{} ({})", entry.item.title, entry.status))
        .collect();
    let (items, missing_dependencies) = links::link_entries(&mut entries, phases);
    let unread_dependencies = unread::find_unread_dependencies(&entries);

    let warnings = [
        Warning::skipped(SkipReason::OtherStatus, unknown_statuses),
        Warning::skipped(SkipReason::MissingDependency, missing_dependencies),
        Warning::skipped(SkipReason::UnreadDependency, unread_dependencies),
    ];
    Ok(TrackerExport {
        items,
        warnings: warnings.into_iter().flatten().collect(),
    })
}
