//! Finds what may be dependencies in the text and the unknown fields of a tracker's tasks.
//!
//! These are only reported, because a wrong guess could make a cycle out of a valid file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::entry::Entry;
use super::fields::{elements, scalar_to_string};
use crate::formats::prose::{Label, Reference, Relation, Statement, find_statements, join_lines, parse_references};
use crate::item::Item;
use crate::warning::excerpt;

/// A field with one of these in its name holds an amount, even if that equals an id.
const AMOUNT_WORDS: &[&str] = &[
    "complexity",
    "count",
    "days",
    "effort",
    "estimate",
    "hours",
    "minutes",
    "points",
    "recommended",
    "score",
    "size",
    "version",
];

/// Describes each unknown field and each phrase that names other items. `items` starts with one for each entry.
pub(super) fn find_unread_dependencies(entries: &[Entry], items: &[Item]) -> Vec<String> {
    let names = Names::new(entries);
    let links = BTreeSet::from_iter((0..entries.len()).flat_map(|index| {
        let others = items[index].dependencies.iter().chain(&items[index].parts);
        others.map(move |&other| (index, other))
    }));

    let mut reported_fields = BTreeSet::new();
    let mut unread = Vec::new();
    for (index, entry) in entries.iter().enumerate().filter(|&(index, _)| items[index].is_open()) {
        let title = excerpt(&entry.item.title);

        for (field, value) in &entry.unknown_fields {
            let mut others = list_values(field, value).filter_map(|name| names.find(&name, entry));
            if others.any(|other| other != index && !links.contains(&(index, other))) && reported_fields.insert(field) {
                unread.push(format!("the field `{}`, as in {title}", excerpt(field)));
            }
        }

        let is_unread = |statement: &Statement<'_>| {
            let is_unlinked = |other| match statement.relation {
                Relation::Before => other != index && !links.contains(&(other, index)),
                _ => other != index && !links.contains(&(index, other)),
            };
            parse_references(statement.object).iter().any(|reference| {
                let others = names.resolve(reference, statement, entry);
                let is_unmatched = others.is_empty() && statement.is_unambiguous();
                (is_unmatched && entry.references.dependencies.is_empty()) || others.into_iter().any(is_unlinked)
            })
        };
        let description = entry.item.description.as_deref().unwrap_or_default();
        let lines = join_lines(description.lines().enumerate());
        let mut texts = lines.iter().map(|line| &line.text).chain([&entry.item.title]);
        if let Some(text) = texts.find(|text| find_statements(text).iter().any(is_unread)) {
            unread.push(format!("{title} ({})", excerpt(text)));
        }
    }
    unread
}

/// Iterates over whatever could be an id or a title in a field.
fn list_values(field: &str, value: &Value) -> impl Iterator<Item = String> {
    let field = field.to_lowercase();
    let is_amount = AMOUNT_WORDS.iter().any(|word| field.contains(word));

    let mut values = Vec::new();
    let mut pending = if is_amount { Vec::new() } else { vec![value] };
    while let Some(value) = pending.pop() {
        match value {
            Value::Object(object) => pending.extend(object.values()),
            Value::Array(_) => pending.extend(elements(value)),
            Value::String(list) if list.contains(',') => {
                values.extend(list.split(',').chain([list.as_str()]).map(ToOwned::to_owned));
            }
            _ => values.extend(scalar_to_string(value)),
        }
    }
    values.into_iter()
}

/// The index of the entry with each id and each title, in lowercase.
struct Names(BTreeMap<String, usize>);

impl Names {
    fn new(entries: &[Entry]) -> Self {
        let names = entries.iter().enumerate().flat_map(|(index, entry)| {
            let names = entry.item.id.iter().chain([&entry.item.title]);
            names.map(move |name| (name.to_lowercase(), index))
        });
        Self(names.collect())
    }

    fn find(&self, name: &str, from: &Entry) -> Option<usize> {
        let sibling_prefix = from.references.parent.as_ref().map(|parent| format!("{parent}."));
        let mut prefixes = sibling_prefix
            .as_deref()
            .into_iter()
            .chain([from.id_prefix.as_str(), ""]);

        prefixes.find_map(|prefix| self.0.get(&format!("{prefix}{}", name.trim()).to_lowercase()).copied())
    }

    fn resolve(&self, reference: &Reference<'_>, statement: &Statement<'_>, from: &Entry) -> Vec<usize> {
        // `after 3 retries` isn't about another task.
        let is_amount = reference.has_other_words && reference.labels.first().is_some_and(Label::is_bare);
        if is_amount && !statement.is_unambiguous() {
            return Vec::new();
        }

        let first_word = reference.text.split(' ').next().unwrap_or_default();
        if let Some(other) = self.find(reference.text, from).or_else(|| self.find(first_word, from)) {
            return vec![other];
        }

        let labels = reference
            .labels
            .iter()
            .filter(|label| label.is_bare() || label.is_explicit());
        let find_number = |label: &Label| {
            let number = Vec::from_iter(label.number.iter().map(u32::to_string)).join(".");
            ["", "t", "task-"]
                .iter()
                .find_map(|kind| self.find(&format!("{kind}{number}"), from))
        };
        labels.filter_map(find_number).collect()
    }
}
