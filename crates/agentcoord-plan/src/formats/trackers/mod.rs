//! Other tools that keep their tasks as JSON: Task Master, Beads, and the to-do lists of coding agents.

mod entry;
mod links;

use serde_json::Value;

pub(super) use self::entry::find_title;
use self::entry::{EntryError, add_entry_and_subtasks};
use crate::item::Item;
use crate::warning::{SkipReason, Warning};

/// One of the lists of tasks in a file.
#[derive(Debug)]
pub(crate) struct TaskList {
    /// The name of the object that holds the list. Ids are only unique within one list.
    pub(super) name: String,
    pub(super) entries: Vec<Value>,
}

impl TaskList {
    pub(super) fn unnamed(entries: Vec<Value>) -> Self {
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
pub(crate) fn parse_export(lists: Vec<TaskList>) -> Result<TrackerExport, EntryError> {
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
        .filter(|entry| entry.has_unknown_status())
        .map(|entry| format!("{} ({})", entry.item.title, entry.status))
        .collect();
    let missing_dependencies = links::link_entries(&mut entries);

    let warnings = [
        Warning::skipped(SkipReason::UnknownStatus, unknown_statuses),
        Warning::skipped(SkipReason::MissingDependency, missing_dependencies),
    ];
    Ok(TrackerExport {
        items: entries.into_iter().map(|entry| entry.item).collect(),
        warnings: warnings.into_iter().flatten().collect(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::item::ItemState;

    fn parse(entries: Vec<Value>) -> TrackerExport {
        parse_export(vec![TaskList::unnamed(entries)]).expect("an export")
    }

    #[test]
    fn subtasks_inherit_dependencies_and_come_before_their_parent() {
        let subtasks = json!([{"id": 1, "title": "Form"}, {"id": 2, "title": "Test", "dependencies": [1]}]);
        let items = parse(vec![
            json!({"id": 1, "title": "Setup"}),
            json!({"id": 2, "title": "Login", "dependencies": [1], "subtasks": subtasks}),
        ])
        .items;

        let ids: Vec<_> = items.iter().filter_map(|item| item.id.as_deref()).collect();
        assert_eq!(ids, ["1", "2", "2.1", "2.2"]);
        assert_eq!(items[1].dependencies, [0, 2, 3]);
        assert_eq!(items[2].dependencies, [0]);
        assert_eq!(items[3].dependencies, [2, 0]);
        assert_eq!(items[3].context, "Login");
    }

    #[test]
    fn statuses_priorities_and_repeated_ids_are_normalised() {
        let items = parse(vec![
            json!({"id": "a", "title": "One", "status": "In_Progress", "priority": 0}),
            json!({"id": "a", "content": "Two", "completed": true, "priority": "low"}),
        ])
        .items;

        assert_eq!((items[0].state, items[0].priority), (ItemState::Open, Some(5)));
        assert_eq!((items[1].state, items[1].priority), (ItemState::Done, Some(1)));
        assert_eq!(items[1].id.as_deref(), Some("a/2"));
    }

    #[test]
    fn unknown_statuses_and_missing_dependencies_are_reported() {
        let export = parse(vec![
            json!({"id": 1, "title": "Later", "status": "deferred", "subtasks": [{"id": 1, "title": "Part"}]}),
            json!({"id": 2, "title": "Now", "dependencies": [9]}),
        ]);

        let warnings: Vec<String> = export.warnings.iter().map(ToString::to_string).collect();
        assert_eq!(
            warnings,
            [
                "left out items with another status: Later (deferred)",
                "left out dependencies that are not there: Now (9)",
            ]
        );
    }
}
