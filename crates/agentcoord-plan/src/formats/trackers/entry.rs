//! Reads one task of a tracker, under whichever names that tracker gives its fields.

use agentcoord::priority::{self, PriorityError};
use serde_json::{Map, Value};

use crate::item::{Item, ItemState};

/// The fields that can hold the title, in order of preference.
const TITLE_FIELDS: &[&str] = &["title", "subject", "content", "summary", "task", "text"];
/// The fields that make up the description, each with the heading that introduces it.
const DESCRIPTION_FIELDS: &[(&str, &str)] = &[
    ("description", ""),
    ("details", ""),
    ("design", "Design:\n"),
    ("notes", "Notes:\n"),
    ("acceptance_criteria", "Acceptance criteria:\n"),
    ("acceptanceCriteria", "Acceptance criteria:\n"),
    ("testStrategy", "Test strategy:\n"),
];
const DEPENDENCY_FIELDS: &[&str] = &["dependencies", "depends_on", "blockedBy"];
const TAG_FIELDS: &[&str] = &["labels", "tags"];
/// Boolean fields that stand in for a status.
const DONE_FIELDS: &[&str] = &["done", "completed"];

const OPEN_STATUSES: &[&str] = &[
    "",
    "open",
    "pending",
    "todo",
    "to do",
    "in progress",
    "blocked",
    "not started",
    "ready",
    "new",
    "backlog",
];
const DONE_STATUSES: &[&str] = &[
    "done",
    "completed",
    "complete",
    "closed",
    "cancelled",
    "canceled",
    "resolved",
    "tombstone",
];

type Object = Map<String, Value>;

/// An item whose references to other items haven't been resolved yet.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) item: Item,
    pub(super) references: References,
    /// What precedes the ids in its list, if the file has several lists.
    pub(super) id_prefix: String,
    /// The tracker's own status, in lowercase words.
    pub(super) status: String,
}

impl Entry {
    /// Whether its own status is neither open nor done, regardless of its parent's.
    pub(super) fn has_unknown_status(&self) -> bool {
        state_for_status(&self.status) == ItemState::Other
    }
}

/// The ids that an entry refers to.
#[derive(Debug)]
pub(super) struct References {
    pub(super) parent: Option<String>,
    /// A subtask's dependencies may be relative to its parent.
    pub(super) dependencies: Vec<String>,
}

/// The task that a subtask is nested in.
#[derive(Clone, Copy, Debug)]
pub(super) struct Parent<'a> {
    id: &'a str,
    state: ItemState,
}

/// Why an entry isn't a task.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EntryError {
    #[error("`{0}` is no task")]
    NotAnObject(Value),

    #[error("an entry has no title: {0}")]
    NoTitle(Value),

    #[error("`{title}`: `{reference}` is no id of a task")]
    InvalidReference { title: String, reference: Value },

    #[error("`{title}`: priority: {cause}")]
    InvalidPriority { title: String, cause: PriorityError },
}

/// Finds an object's title. An object without one isn't a task.
pub(crate) fn find_title(object: &Object) -> Option<&str> {
    TITLE_FIELDS
        .iter()
        .filter_map(|field| object.get(*field)?.as_str())
        .map(str::trim)
        .find(|title| !title.is_empty())
}

/// Appends the entry for `value`, followed by the entries for its subtasks.
pub(super) fn add_entry_and_subtasks(
    entries: &mut Vec<Entry>,
    value: &Value,
    id_prefix: &str,
    parent: Option<Parent<'_>>,
) -> Result<(), EntryError> {
    let entry = parse_entry(value, id_prefix, parent)?;
    let id = entry.item.id.clone();
    let state = entry.item.state;
    entries.push(entry);

    let parent = id.as_deref().map(|id| Parent { id, state });
    for subtask in value["subtasks"].as_array().into_iter().flatten() {
        add_entry_and_subtasks(entries, subtask, id_prefix, parent)?;
    }
    Ok(())
}

fn parse_entry(value: &Value, id_prefix: &str, parent: Option<Parent<'_>>) -> Result<Entry, EntryError> {
    let object = value
        .as_object()
        .ok_or_else(|| EntryError::NotAnObject(value.clone()))?;
    let title = find_title(object).ok_or_else(|| EntryError::NoTitle(value.clone()))?;

    let references = read_references(object, title, parent)?;
    let priority = read_priority(object).map_err(|cause| EntryError::InvalidPriority {
        title: title.to_owned(),
        cause,
    })?;

    let status = read_status(object);
    let state = match (state_for_status(&status), parent) {
        // When a task ends, so does whatever is left of it.
        (ItemState::Open, Some(parent)) => parent.state,
        (state, _) => state,
    };

    let item = Item {
        id: read_id(object, id_prefix, parent),
        state,
        description: read_description(object),
        priority,
        tags: read_tags(object),
        ..Item::titled(title)
    };
    Ok(Entry {
        item,
        references,
        id_prefix: id_prefix.to_owned(),
        status,
    })
}

fn read_id(object: &Object, id_prefix: &str, parent: Option<Parent<'_>>) -> Option<String> {
    let local_id = scalar_to_string(object.get("id")?)?;
    let id = format!("{id_prefix}{local_id}");

    match parent {
        // Subtasks are often numbered within their parent.
        Some(parent) if !id.starts_with(&format!("{}.", parent.id)) => Some(format!("{}.{local_id}", parent.id)),
        _ => Some(id),
    }
}

fn read_references(object: &Object, title: &str, parent: Option<Parent<'_>>) -> Result<References, EntryError> {
    let mut references = References {
        parent: parent.map(|parent| parent.id.to_owned()),
        dependencies: Vec::new(),
    };

    for reference in array_elements(object, DEPENDENCY_FIELDS) {
        if let Some(id) = scalar_to_string(reference) {
            references.dependencies.push(id);
            continue;
        }

        // Beads writes each relation as an object with a type.
        let id = scalar_to_string(&reference["depends_on_id"]).ok_or_else(|| EntryError::InvalidReference {
            title: title.to_owned(),
            reference: reference.clone(),
        })?;
        match reference["type"].as_str() {
            Some("parent-child") => references.parent = Some(id),
            Some("blocks") | None => references.dependencies.push(id),
            Some(_) => {}
        }
    }
    Ok(references)
}

fn read_status(object: &Object) -> String {
    let is_true = |field: &&str| object.get(*field) == Some(&Value::Bool(true));

    match object.get("status").and_then(scalar_to_string) {
        Some(status) => status.trim().to_lowercase().replace(['_', '-'], " "),
        None if DONE_FIELDS.iter().any(is_true) => "done".to_owned(),
        None => String::new(),
    }
}

fn state_for_status(status: &str) -> ItemState {
    if OPEN_STATUSES.contains(&status) {
        ItemState::Open
    } else if DONE_STATUSES.contains(&status) {
        ItemState::Done
    } else {
        ItemState::Other
    }
}

fn read_priority(object: &Object) -> Result<Option<u8>, PriorityError> {
    match object.get("priority") {
        None | Some(Value::Null) => Ok(None),
        // Trackers count from P0, the most urgent.
        Some(Value::Number(number)) => priority::parse(&format!("p{number}")).map(Some),
        Some(Value::String(word)) => priority::parse(word).map(Some),
        Some(_) => Err(PriorityError),
    }
}

fn read_tags(object: &Object) -> Vec<String> {
    array_elements(object, TAG_FIELDS)
        .filter_map(|tag| tag.as_str().or_else(|| tag["name"].as_str()))
        .map(ToOwned::to_owned)
        .collect()
}

fn read_description(object: &Object) -> Option<String> {
    let sections: Vec<String> = DESCRIPTION_FIELDS
        .iter()
        .filter_map(|(field, heading)| Some(format!("{heading}{}", render_section(object.get(*field)?)?)))
        .collect();

    (!sections.is_empty()).then(|| sections.join("\n\n"))
}

/// Renders a string as it is, and an array of strings as a bulleted list.
fn render_section(value: &Value) -> Option<String> {
    let text = match value {
        Value::String(text) => text.trim().to_owned(),
        Value::Array(elements) => {
            let lines = elements.iter().filter_map(Value::as_str);
            lines.map(|line| format!("- {line}")).collect::<Vec<_>>().join("\n")
        }
        _ => return None,
    };

    (!text.is_empty()).then_some(text)
}

/// Iterates over the elements of those `fields` that are arrays.
fn array_elements<'a>(object: &'a Object, fields: &'a [&str]) -> impl Iterator<Item = &'a Value> {
    fields
        .iter()
        .filter_map(|field| object.get(*field)?.as_array())
        .flatten()
}

/// Ids and statuses can be strings or numbers.
fn scalar_to_string(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}
