//! Tasks of other tools that keep them as JSON: Task Master, Beads, the lists of coding agents. Most have ids there.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::item::{Item, LeftOut, State};
use crate::commands::tasks::priority;

/// Fields that have a title, the best first.
const TITLES: &[&str] = &["title", "subject", "content", "summary", "task", "text"];
/// Fields that belong to the description, each with its heading.
const TEXTS: &[(&str, &str)] = &[
    ("description", ""),
    ("details", ""),
    ("design", "Design:\n"),
    ("notes", "Notes:\n"),
    ("acceptance_criteria", "Acceptance criteria:\n"),
    ("acceptanceCriteria", "Acceptance criteria:\n"),
    ("testStrategy", "Test strategy:\n"),
];
const OPEN: &[&str] = &[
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
const DONE: &[&str] = &[
    "done",
    "completed",
    "complete",
    "closed",
    "cancelled",
    "canceled",
    "resolved",
    "tombstone",
];

/// Returns the title of an object, if it is a task.
pub(super) fn title(object: &Map<String, Value>) -> Option<&str> {
    let texts = TITLES.iter().filter_map(|name| object.get(*name)?.as_str());
    texts.map(str::trim).find(|title| !title.is_empty())
}

/// An item, and the ids that it refers to.
struct Entry {
    item: Item,
    /// The id of the task that it is a part of.
    part_of: Option<String>,
    /// Ids of tasks that come first. Those of a part may be relative to the whole.
    after: Vec<String>,
    /// What stands before the ids of its list, if the file has several.
    scope: String,
    status: String,
}

/// Reads the tasks of lists.
///
/// # Errors
/// A sentence for an entry that is no task.
pub(super) fn read(lists: Vec<(String, Vec<Value>)>) -> Result<(Vec<Item>, LeftOut), String> {
    let mut entries = Vec::new();
    let has_several = lists.len() > 1;
    for (name, values) in lists {
        let scope = if has_several { format!("{name}/") } else { String::new() };
        for value in values {
            add(&mut entries, &value, &scope, None)?;
        }
    }
    let mut places: BTreeMap<String, usize> = BTreeMap::new();
    for (i, entry) in entries.iter_mut().enumerate() {
        let Some(id) = &mut entry.item.id else { continue };
        // Task Master has numbered some subtasks alike. References mean the first one.
        let same = (2..).map(|number| format!("{id}/{number}"));
        *id = std::iter::once(id.clone())
            .chain(same)
            .find(|id| !places.contains_key(id))
            .unwrap_or_default();
        places.insert(id.clone(), i);
    }
    let others = entries
        .iter()
        .filter(|entry| entry.item.state == State::Other && !OPEN.contains(&entry.status.as_str()));
    let others = others
        .map(|entry| format!("{} ({})", entry.item.title, entry.status))
        .collect();
    let (mut missing, mut wholes) = (Vec::new(), vec![None; entries.len()]);
    for i in 0..entries.len() {
        let Entry {
            part_of, after, scope, ..
        } = &entries[i];
        wholes[i] = part_of.as_ref().and_then(|id| places.get(id)).copied();
        let whole = part_of.as_deref().unwrap_or_default();
        let place = |id: &String| {
            let forms = [format!("{whole}.{id}"), format!("{scope}{id}"), id.clone()];
            forms
                .iter()
                .find_map(|id| places.get(id))
                .copied()
                .filter(|place| *place != i)
        };
        let (found, lost): (Vec<_>, Vec<_>) = after.iter().map(|id| (id, place(id))).partition(|(_, at)| at.is_some());
        let title = &entries[i].item.title;
        missing.extend(lost.into_iter().map(|(id, _)| format!("{title} ({id})")));
        entries[i].item.after = found.into_iter().filter_map(|(_, place)| place).collect();
    }
    // Copied before the loop adds the parts of each whole to it. A part would otherwise wait for the parts before it.
    let own: Vec<Vec<usize>> = entries.iter().map(|entry| entry.item.after.clone()).collect();
    for (i, whole) in wholes.iter().enumerate() {
        // Bounded, because tasks of a file can be parts of each other.
        let mut around: Vec<usize> = std::iter::successors(*whole, |i| wholes[*i])
            .take(entries.len())
            .collect();
        // A part waits for what the whole waits for.
        let inherited: Vec<usize> = around
            .iter()
            .flat_map(|whole| &own[*whole])
            .copied()
            .filter(|at| *at != i)
            .collect();
        entries[i].item.after.extend(inherited);
        if let Some(whole) = whole {
            entries[*whole].item.after.push(i);
        }
        around.reverse();
        let titles: Vec<String> = around.into_iter().map(|i| entries[i].item.title.clone()).collect();
        entries[i].item.context = titles.join(" > ");
    }
    let left = vec![
        ("items with another status", others),
        ("dependencies that are not there", missing),
    ];
    Ok((entries.into_iter().map(|entry| entry.item).collect(), left))
}

fn add(entries: &mut Vec<Entry>, value: &Value, scope: &str, whole: Option<(&str, State)>) -> Result<(), String> {
    let object = value.as_object().ok_or_else(|| format!("`{value}` is no task"))?;
    let title = title(object).ok_or_else(|| format!("an entry has no title: {value}"))?;
    let word = |name: &str| object.get(name).and_then(word);
    let id = word("id").map(|id| match whole {
        // A subtask has a number within its task.
        Some((whole, _)) if !format!("{scope}{id}").starts_with(&format!("{whole}.")) => format!("{whole}.{id}"),
        _ => format!("{scope}{id}"),
    });
    let (mut part_of, mut after) = (whole.map(|(id, _)| id.to_owned()), Vec::new());
    let references = ["dependencies", "depends_on", "blockedBy"]
        .iter()
        .filter_map(|name| object.get(*name)?.as_array());
    for reference in references.flatten() {
        match (
            self::word(reference),
            reference.get("depends_on_id").and_then(self::word),
        ) {
            (Some(id), _) => after.push(id),
            (None, Some(id)) => match reference.get("type").and_then(Value::as_str) {
                Some("parent-child") => part_of = Some(id),
                Some("blocks") | None => after.push(id),
                Some(_) => {}
            },
            (None, None) => return Err(format!("`{title}`: `{reference}` is no id of a task")),
        }
    }
    let texts = TEXTS
        .iter()
        .filter_map(|(name, heading)| Some(format!("{heading}{}", text(object.get(*name)?)?)));
    let is_done = ["done", "completed"]
        .iter()
        .any(|name| object.get(*name) == Some(&Value::Bool(true)));
    let status = word("status")
        .or_else(|| is_done.then(|| "done".to_owned()))
        .unwrap_or_default()
        .trim()
        .to_lowercase()
        .replace(['_', '-'], " ");
    let state = match status.as_str() {
        // What is left of a task that has ended has ended, too.
        status if OPEN.contains(&status) => whole.map_or(State::Open, |(_, state)| state),
        status if DONE.contains(&status) => State::Done,
        _ => State::Other,
    };
    let level = |value: &Value| match value {
        Value::Number(number) => priority::parse(&format!("p{number}")),
        value => priority::parse(value.as_str().unwrap_or_default()),
    };
    let priority = object
        .get("priority")
        .filter(|value| !value.is_null())
        .map(level)
        .transpose();
    let tags = ["labels", "tags"]
        .iter()
        .filter_map(|name| object.get(*name)?.as_array())
        .flatten();
    let tags = tags.filter_map(|tag| {
        tag.as_str()
            .or_else(|| tag.get("name")?.as_str())
            .map(ToOwned::to_owned)
    });
    let description = texts.collect::<Vec<_>>().join("\n\n");
    let item = Item {
        id: id.clone(),
        state,
        description: Some(description).filter(|text| !text.is_empty()),
        priority: priority.map_err(|why| format!("`{title}`: priority: {why}"))?,
        tags: tags.collect(),
        ..Item::titled(title)
    };
    entries.push(Entry {
        item,
        part_of,
        after,
        scope: scope.to_owned(),
        status,
    });
    for part in object.get("subtasks").and_then(Value::as_array).into_iter().flatten() {
        add(entries, part, scope, id.as_deref().map(|id| (id, state)))?;
    }
    Ok(())
}

/// Returns a word or a number.
fn word(value: &Value) -> Option<String> {
    value
        .as_str()
        .map(ToOwned::to_owned)
        .or_else(|| value.as_number().map(ToString::to_string))
}

/// Returns a text, or the lines of a list of texts.
fn text(value: &Value) -> Option<String> {
    let items = |list: &Vec<Value>| {
        list.iter()
            .filter_map(|item| Some(format!("- {}", item.as_str()?)))
            .collect::<Vec<_>>()
    };
    let text = value
        .as_str()
        .map(|text| text.trim().to_owned())
        .or_else(|| value.as_array().map(|l| items(l).join("\n")))?;
    (!text.is_empty()).then_some(text)
}
