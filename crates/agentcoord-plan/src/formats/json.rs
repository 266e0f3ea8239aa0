//! Finds the lists of tasks in a JSON document, and works out which tool wrote them.

use std::collections::BTreeSet;
use std::{mem, ptr};

use jsonc_parser::ParseOptions;
use serde_json::{Deserializer, Map, Value};

use super::trackers::{TaskList, find_title};
use crate::item::ItemState;

/// Fields next to a list of tasks that describe their order.
const ORDER_FIELDS: &[&str] = &["waves", "phases", "dependencies", "edges", "order"];

/// Our own fields that no tracker has. An object with one of them is in our format, so its other fields are refused.
const DISTINCTIVE_FIELDS: &[&str] = &[
    "payload",
    "arguments",
    "max_attempts",
    "lease",
    "backoff",
    "not_before",
    "group_limit",
    "rerun",
    "replace",
    "cleanup",
];
/// Our own fields that a tracker's export may have too, with another meaning. They aren't read from one.
const AMBIGUOUS_FIELDS: &[&str] = &["key", "group", "touches"];
/// Our own fields that are read from a tracker's task, but not from a GitHub issue.
const TRACKER_FIELDS: &[&str] = &["description", "priority", "tags", "requires", "depends_on"];

/// What a JSON object represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectKind {
    /// A task in AgentCoord's own format.
    Task,
    /// A GitHub issue.
    Issue,
    /// A task of another tracker.
    TrackerTask,
}

/// Parses a sequence of JSON values. A single value may have comments and trailing commas, as handwritten files do.
pub(super) fn parse_values(json: &str) -> serde_json::Result<Vec<Value>> {
    let strict: serde_json::Result<Vec<Value>> = Deserializer::from_str(json).into_iter().collect();

    strict.or_else(|strict_error| {
        // If both parsers fail, one error is enough.
        jsonc_parser::parse_to_serde_value(json, &ParseOptions::default())
            .map(|value| vec![value])
            .map_err(|_| strict_error)
    })
}

/// Turns a document's top-level values into lists of tasks.
pub(super) fn group_into_lists(mut values: Vec<Value>) -> Vec<TaskList> {
    match values.as_mut_slice() {
        [Value::Array(entries)] => vec![TaskList::unnamed(mem::take(entries))],
        // An object with a title is a task itself, whatever lists it contains.
        [Value::Object(object)] if !object.contains_key("title") => find_task_lists(object),
        _ => vec![TaskList::unnamed(values)],
    }
}

/// Finds the list of tasks in `object`, or else one in each of its child objects.
pub(super) fn find_task_lists(object: &Map<String, Value>) -> Vec<TaskList> {
    if let Some(entries) = find_task_array(object) {
        return vec![TaskList::unnamed(entries.clone())];
    }

    object
        .iter()
        .filter_map(|(name, child)| {
            let entries = find_task_array(child.as_object()?)?;
            Some(TaskList {
                name: name.clone(),
                entries: entries.clone(),
            })
        })
        .collect()
}

/// Names the lists that [`group_into_lists`] passes over, although they could hold tasks or their order.
pub(super) fn name_ignored_lists(values: &[Value]) -> Vec<String> {
    let [Value::Object(object)] = values else {
        return Vec::new();
    };
    let Some(chosen) = find_task_array(object).filter(|_| !object.contains_key("title")) else {
        return Vec::new();
    };

    let is_ignored = |name: &str, value: &Value| {
        let is_other_list = as_task_array(value).is_some_and(|entries| !ptr::eq(entries, chosen));
        is_other_list || (ORDER_FIELDS.contains(&name) && as_task_array(value).is_none())
    };
    let ignored = object.iter().filter(|(name, value)| is_ignored(name, value));
    ignored.map(|(name, _)| format!("`{name}`")).collect()
}

/// Finds the first list of tasks, other than one with a name such as `done`.
fn find_task_array(object: &Map<String, Value>) -> Option<&Vec<Value>> {
    let is_wanted = |name: &str| {
        matches!(
            ItemState::from_status(name),
            ItemState::Open | ItemState::Started | ItemState::Unknown
        )
    };

    object
        .iter()
        .filter(|(name, _)| is_wanted(name))
        .find_map(|(_, value)| as_task_array(value))
}

fn as_task_array(value: &Value) -> Option<&Vec<Value>> {
    let has_title = |entry: &Value| entry.as_object().and_then(find_title).is_some();
    value.as_array().filter(|entries| entries.iter().any(has_title))
}

/// Classifies lists by their first entry that isn't in our own format. If that entry isn't an object at all, the lists
/// are treated as our own.
pub(super) fn classify_lists(lists: &[TaskList]) -> ObjectKind {
    lists
        .iter()
        .flat_map(|list| &list.entries)
        .map_while(Value::as_object)
        .map(classify_object)
        .find(|kind| *kind != ObjectKind::Task)
        .unwrap_or(ObjectKind::Task)
}

/// Names the fields of our own format that are dropped if these lists are read as `kind`.
pub(super) fn name_dropped_fields(lists: &[TaskList], kind: ObjectKind) -> Vec<String> {
    let unread = match kind {
        ObjectKind::Task => return Vec::new(),
        ObjectKind::TrackerTask => [DISTINCTIVE_FIELDS, AMBIGUOUS_FIELDS].concat(),
        ObjectKind::Issue => [DISTINCTIVE_FIELDS, AMBIGUOUS_FIELDS, TRACKER_FIELDS].concat(),
    };

    let mut dropped = BTreeSet::new();
    let mut entries = Vec::from_iter(lists.iter().flat_map(|list| &list.entries));
    while let Some(entry) = entries.pop() {
        let Some(object) = entry.as_object() else { continue };
        dropped.extend(unread.iter().filter(|field| !entry[**field].is_null()));
        if kind == ObjectKind::TrackerTask {
            entries.extend(object.values().filter_map(as_task_array).flatten());
        }
    }
    dropped.into_iter().map(|field: &&str| format!("`{field}`")).collect()
}

/// Classifies an object by the fields that it has.
pub(super) fn classify_object(object: &Map<String, Value>) -> ObjectKind {
    let has_any = |fields: &[&str]| fields.iter().any(|field| object.contains_key(*field));

    if has_any(DISTINCTIVE_FIELDS) {
        ObjectKind::Task
    } else if has_any(&["number"]) || (has_any(&["body", "labels"]) && !has_any(&["id", "status"])) {
        ObjectKind::Issue
    } else if find_title(object).is_some() && has_any(&["id", "status", "content", "subject"]) {
        ObjectKind::TrackerTask
    } else {
        ObjectKind::Task
    }
}
