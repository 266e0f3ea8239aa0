//! Other tools that keep their tasks as JSON: Task Master, Beads, and the to-do lists of coding agents.

mod entry;
mod fields;
mod links;

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::core::task::NewTask;
use agentcoord_util::timestamp;
use serde_json::Value;

pub(super) use self::entry::find_title;
use self::entry::{Entry, EntryError, add_entry_and_subtasks, find_low_rank};
use self::fields::{find_fields, scalar_to_string};
use crate::item::{Item, ItemState};
use crate::order::Phases;
use crate::validation::seal_and_validate;
use crate::warning::{SkipReason, Warning, excerpt};

/// Fields that show that a tracker has written a file, rather than someone who was following our own format.
const EXPORT_FIELDS: &[&str] = &["updatedat", "createdat", "issuetype", "passes"];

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
    /// Whether it has numeric priorities, and nothing shows which way they run.
    pub(crate) has_unclear_priorities: bool,
    /// Whether its ids name their project, as those of Beads do.
    pub(crate) has_unique_ids: bool,
}

/// Turns a file's lists into items, and resolves the references between them.
pub(crate) fn parse_export(lists: Vec<TaskList>, phases: Phases) -> Result<TrackerExport, EntryError> {
    let has_several_lists = lists.len() > 1;
    let names: Vec<_> = lists.iter().map(|list| list.name.clone()).collect();
    let values = || lists.iter().flat_map(|list| &list.entries);
    let is_from_ralph = values().any(is_ralph_story);
    let has_unique_ids = values().all(|value| value["issue_type"].is_string() && value["id"].is_string());
    let is_export = values()
        .filter_map(Value::as_object)
        .any(|object| find_fields(object, EXPORT_FIELDS).next().is_some());

    let mut entries = Vec::new();
    let mut repeated = Vec::new();
    for mut list in lists {
        repeated.extend(drop_older_versions(&mut list.entries));
        // Low ranks all get the same priority, and such tasks are claimed in the order in which they're created.
        list.entries.sort_by_key(|value| find_low_rank(value.as_object()?));

        let first = entries.len();
        let id_prefix = if has_several_lists {
            format!("{}/", list.name)
        } else {
            String::new()
        };
        for value in &list.entries {
            add_entry_and_subtasks(&mut entries, value, &id_prefix, None)?;
        }
        for entry in entries[first..].iter_mut().filter(|_| has_several_lists) {
            add_tag_if_valid(&mut entry.item, &list.name);
        }
    }

    let unknown_statuses = entries
        .iter()
        .filter(|entry| ItemState::from_status(&entry.status) == ItemState::Unknown)
        .map(|entry| format!("{} ({})", entry.item.title, entry.status))
        .collect();
    let (items, missing_dependencies) = links::link_entries(&mut entries, phases);
    let loses_order = is_from_ralph && phases == Phases::InOrder && can_run_at_once(&items);

    let lowest_rank = entries.iter().filter_map(|entry| entry.rank).min();

    let warnings = [
        Warning::skipped(SkipReason::OlderVersion, repeated),
        loses_order.then_some(Warning::PrioritiesIgnored),
        has_several_lists.then_some(Warning::SeveralLists { names }),
        Warning::skipped(SkipReason::OtherStatus, unknown_statuses),
        Warning::skipped(SkipReason::MissingDependency, missing_dependencies),
        Warning::skipped(SkipReason::UnreadDependency, list_unread_links(&entries)),
    ];
    Ok(TrackerExport {
        items,
        warnings: warnings.into_iter().flatten().collect(),
        has_unclear_priorities: !is_export && lowest_rank.is_some_and(|rank| rank > 0),
        has_unique_ids,
    })
}

/// Keeps the newest version of each entry, since a git merge can leave several. Returns the ids that were repeated.
fn drop_older_versions(values: &mut Vec<Value>) -> BTreeSet<String> {
    // Two branches can also give one id to different entries, which weren't created at the same time.
    let read_version = |value: &Value| {
        let identity = (scalar_to_string(&value["id"])?, value["created_at"].to_string());
        Some((identity, timestamp::parse(value["updated_at"].as_str()?).ok()?))
    };

    let mut newest = BTreeMap::new();
    for (identity, time) in values.iter().filter_map(read_version) {
        let latest = newest.entry(identity).or_insert(time);
        *latest = time.max(*latest);
    }

    let mut repeated = BTreeSet::new();
    values.retain(|value| {
        let Some((identity, time)) = read_version(value) else {
            return true;
        };
        if newest.get(&identity) == Some(&time) {
            return newest.remove(&identity).is_some();
        }
        repeated.insert(identity.0);
        false
    });
    repeated
}

/// Ralph does one story at a time, so its plans use `priority` to say what builds on what.
fn is_ralph_story(entry: &Value) -> bool {
    entry.get("passes").is_some() && entry.get("priority").is_some()
}

/// Whether several items are open, and nothing puts them in order.
fn can_run_at_once(items: &[Item]) -> bool {
    let is_unordered = items.iter().all(|item| item.prerequisites().next().is_none());
    is_unordered && items.iter().filter(|item| item.is_open()).count() > 1
}

/// Names the unknown fields that have the ID of another entry. They're only reported, since they could mean anything.
fn list_unread_links(entries: &[Entry]) -> Vec<String> {
    let ids: BTreeSet<&String> = entries.iter().filter_map(|entry| entry.item.id.as_ref()).collect();

    let mut fields = BTreeSet::new();
    for entry in entries {
        for (field, value) in &entry.unread {
            let id = format!("{}{value}", entry.id_prefix);
            if ids.contains(&id) && entry.item.id.as_ref() != Some(&id) {
                fields.insert(format!("the field `{}`", excerpt(field)));
            }
        }
    }
    fields.into_iter().collect()
}

/// A tag that the file didn't ask for is no reason to refuse it.
fn add_tag_if_valid(item: &mut Item, tag: &str) {
    let mut task = NewTask::titled("tagged");
    task.tags = [item.tags.as_slice(), &[tag.to_owned()]].concat();

    if let Ok(task) = seal_and_validate(task) {
        item.tags = task.tags;
    }
}
