//! Reads one task of a tracker, under whichever names that tracker gives its fields.

use agentcoord_util::priority::{self, PriorityError};
use serde_json::Value;

use super::fields::{Object, elements, find_fields, is_spelling_of, scalar_to_string};
use crate::formats::prose::{Label, parse_label, parse_title_label};
use crate::item::{Item, ItemState};

/// Trackers count from P0, the most urgent, to P4. Our own numbers run the other way.
const LOWEST_RANK: u64 = 4;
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
const DEPENDENCY_FIELDS: &[&str] = &[
    "dependencies",
    "dependson",
    "depends",
    "deps",
    "blockedby",
    "blockers",
    "prerequisites",
    "after",
    "needs",
    "requires",
    "waitsfor",
    "predecessors",
];
const PARENT_FIELDS: &[&str] = &["parent", "parentid", "parenttaskid"];
const SUBTASK_FIELDS: &[&str] = &["subtasks", "tasks", "children"];
const PHASE_FIELDS: &[&str] = &["wave", "phase", "stage", "step"];
const TAG_FIELDS: &[&str] = &["labels", "tags"];
/// Boolean fields that stand in for a status.
const STATUS_FLAGS: &[(&str, &[&str])] = &[
    (
        "done",
        &[
            "done",
            "completed",
            "complete",
            "checked",
            "passes",
            "isdone",
            "iscompleted",
        ],
    ),
    ("cancelled", &["cancelled", "canceled"]),
    ("blocked", &["blocked"]),
];

/// The longest id. Those of subtasks repeat their parent's.
const MAX_ID_BYTES: usize = 1_024;

/// An item whose references to other items haven't been resolved yet.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) item: Item,
    pub(super) references: References,
    /// What precedes the ids in its list, if the file has several lists.
    pub(super) id_prefix: String,
    /// The tracker's own status.
    pub(super) status: String,
    /// The index of the entry that lists it among its subtasks.
    pub(super) nested_in: Option<usize>,
    pub(super) phase: Option<Label>,
    /// Its priority, if that's a bare number.
    pub(super) rank: Option<u64>,
    /// The name of each field that may refer to other entries but wasn't read, with one of its values.
    pub(super) unread: Vec<(String, String)>,
}

/// The ids that an entry refers to.
#[derive(Debug)]
pub(super) struct References {
    pub(super) parent: Option<String>,
    /// A subtask's dependencies may be relative to its parent.
    pub(super) dependencies: Vec<String>,
    /// The tasks that it blocks.
    pub(super) dependents: Vec<String>,
}

/// The task that a subtask is nested in.
#[derive(Clone, Copy, Debug)]
pub(super) struct Parent<'a> {
    index: usize,
    id: Option<&'a str>,
    state: ItemState,
}

/// Why an entry isn't a task.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EntryError {
    #[error("`{0}` is not a task")]
    NotAnObject(Value),

    #[error("an entry has no title: {0}")]
    NoTitle(Value),

    #[error("`{0}`: an ID is longer than {MAX_ID_BYTES} bytes")]
    LongId(String),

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
    let parent = Parent {
        index: entries.len(),
        id: id.as_deref(),
        state: entry.item.state,
    };
    entries.push(entry);

    let lists = value
        .as_object()
        .into_iter()
        .flat_map(|object| find_fields(object, SUBTASK_FIELDS));
    // Some trackers only list the ids of their subtasks here.
    for subtask in lists.flat_map(elements).filter(|subtask| subtask.is_object()) {
        add_entry_and_subtasks(entries, subtask, id_prefix, Some(parent))?;
    }
    Ok(())
}

fn parse_entry(value: &Value, id_prefix: &str, parent: Option<Parent<'_>>) -> Result<Entry, EntryError> {
    let object = value
        .as_object()
        .ok_or_else(|| EntryError::NotAnObject(value.clone()))?;
    let title = find_title(object).ok_or_else(|| EntryError::NoTitle(value.clone()))?;

    let references = read_references(object, parent);
    let priority = read_priority(object).map_err(|cause| EntryError::InvalidPriority {
        title: title.to_owned(),
        cause,
    })?;

    let status = read_status(object);
    let state = match (ItemState::from_status(&status), parent.map(|parent| parent.state)) {
        // When a task ends or is put off, so is whatever is left of it.
        (
            ItemState::Open | ItemState::Started,
            Some(state @ (ItemState::Done | ItemState::Cancelled | ItemState::Deferred | ItemState::Unknown)),
        ) => state,
        (ItemState::Open, Some(ItemState::Blocked)) => ItemState::Blocked,
        (state, _) => state,
    };

    let id = read_id(object, id_prefix, parent);
    let prefixes = [id.as_deref(), references.parent.as_deref(), Some(id_prefix)];
    if prefixes.into_iter().flatten().any(|prefix| prefix.len() > MAX_ID_BYTES) {
        return Err(EntryError::LongId(title.to_owned()));
    }

    let item = Item {
        id,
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
        nested_in: parent.map(|parent| parent.index),
        phase: read_phase(object, title),
        rank: find_rank(object),
        unread: list_unread_values(object),
    })
}

/// A number only counts in a list, since it's usually an amount otherwise.
fn list_unread_values(object: &Object) -> Vec<(String, String)> {
    let known = [
        &["id", "blocks", "priority"],
        TITLE_FIELDS,
        DEPENDENCY_FIELDS,
        PARENT_FIELDS,
        SUBTASK_FIELDS,
        PHASE_FIELDS,
        TAG_FIELDS,
    ]
    .concat();
    let is_unread = |key: &str| !known.iter().any(|name| is_spelling_of(key, name));

    let mut unread = Vec::new();
    for (key, value) in object
        .iter()
        .filter(|(key, value)| is_unread(key) && !value.is_number())
    {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        unread.extend(
            values
                .iter()
                .filter_map(scalar_to_string)
                .map(|value| (key.clone(), value)),
        );
    }
    unread
}

fn read_id(object: &Object, id_prefix: &str, parent: Option<Parent<'_>>) -> Option<String> {
    let local_id = scalar_to_string(object.get("id")?)?;
    let id = format!("{id_prefix}{local_id}");

    match parent.and_then(|parent| parent.id) {
        // Subtasks are often numbered within their parent.
        Some(parent_id) if !id.starts_with(&format!("{parent_id}.")) => Some(format!("{parent_id}.{local_id}")),
        _ => Some(id),
    }
}

fn read_references(object: &Object, parent: Option<Parent<'_>>) -> References {
    let stated_parent = || find_fields(object, PARENT_FIELDS).find_map(scalar_to_string);
    let dependents = find_fields(object, &["blocks"]).flat_map(elements);
    let mut references = References {
        parent: parent
            .and_then(|parent| parent.id)
            .map(ToOwned::to_owned)
            .or_else(stated_parent),
        dependencies: Vec::new(),
        dependents: dependents.filter_map(scalar_to_string).collect(),
    };

    for field in find_fields(object, DEPENDENCY_FIELDS) {
        if let Value::String(list) = field {
            let ids = list
                .split(',')
                .map(str::trim)
                .filter(|id| !id.is_empty() && !id.eq_ignore_ascii_case("none"));
            references.dependencies.extend(ids.map(ToOwned::to_owned));
            continue;
        }

        for reference in elements(field) {
            // Beads writes each relation as an object with a type.
            let id = [reference, &reference["depends_on_id"], &reference["id"]]
                .into_iter()
                .find_map(scalar_to_string);
            match (id, reference["type"].as_str()) {
                (Some(id), Some("parent-child")) => references.parent = Some(id),
                (Some(id), Some("blocks" | "waits-for" | "conditional-blocks") | None) => {
                    references.dependencies.push(id);
                }
                (Some(_), Some(_)) => {}
                // It's reported as a dependency that isn't in the file.
                (None, _) => references.dependencies.push(reference.to_string()),
            }
        }
    }
    references
}

fn read_status(object: &Object) -> String {
    let is_set = |value: &Value| *value == true || *value == 1 || *value == "true" || *value == "yes";
    let stated = find_fields(object, &["status", "state"]).next().map(|status| {
        let status = status.get("name").unwrap_or(status);
        scalar_to_string(status).unwrap_or_else(|| status.to_string())
    });
    let flagged = STATUS_FLAGS
        .iter()
        .find(|(_, names)| find_fields(object, names).any(is_set));

    stated
        .or_else(|| flagged.map(|&(status, _)| status.to_owned()))
        .unwrap_or_default()
}

/// Reads a field such as `"wave": 2`, or a title such as `Phase 2: Login`.
fn read_phase(object: &Object, title: &str) -> Option<Label> {
    let in_field = PHASE_FIELDS.iter().find_map(|&name| {
        let value = find_fields(object, &[name]).find_map(scalar_to_string)?;
        let (label, _) = parse_label(&value)?;
        Some(label.with_kind(name))
    });

    in_field.or_else(|| Some(parse_title_label(title)?.0).filter(Label::is_phase))
}

fn read_priority(object: &Object) -> Result<Option<u8>, PriorityError> {
    if let Some(rank) = find_rank(object) {
        return priority::parse(&format!("P{}", rank.min(LOWEST_RANK))).map(Some);
    }
    match object.get("priority") {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(word)) => priority::parse(word).map(Some),
        Some(_) => Err(PriorityError),
    }
}

/// Returns a task's priority, if it's a number. Quotes make no difference, and front matter only has strings.
fn find_rank(object: &Object) -> Option<u64> {
    let text = scalar_to_string(object.get("priority")?)?;
    text.trim().trim_end_matches(".0").parse().ok()
}

/// Returns a task's priority, if it's a number past P4. Ralph gives each story a rank of its own.
pub(super) fn find_low_rank(object: &Object) -> Option<u64> {
    find_rank(object).filter(|&rank| rank > LOWEST_RANK)
}

fn read_tags(object: &Object) -> Vec<String> {
    find_fields(object, TAG_FIELDS)
        .filter_map(Value::as_array)
        .flatten()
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
