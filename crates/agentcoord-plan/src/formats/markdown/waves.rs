//! Reads a list of waves that's kept apart from the tasks, either as JSON, which is what Kiro writes, or as lines such
//! as `Wave 2: T3, T4`.

use std::ops::Range;

use serde_json::Value;

use super::names::Names;
use super::outline::Outline;
use super::phases::Series;
use crate::formats::prose::{Label, parse_label, parse_references, parse_title_label};
use crate::item::Item;
use crate::order::{add_group, order_phases};
use crate::warning::excerpt;

/// The waves of a plan.
#[derive(Debug, Default)]
pub(super) struct Waves {
    series: Series,
    /// The entries that don't name a task.
    pub(super) unresolved: Vec<String>,
}

impl Waves {
    /// `code` has the byte ranges of the text's code blocks.
    pub(super) fn find(text: &str, code: &[Range<usize>], outline: &Outline, names: &Names<'_>) -> Self {
        let mut waves = Self::default();

        for json in code.iter().filter_map(|range| parse_json(&text[range.clone()])) {
            waves.read_json(&json, outline, names);
        }
        if waves.is_empty() {
            waves.read_lines(outline, names);
        }
        if waves.is_empty() {
            // Whatever was found isn't about this plan's tasks.
            waves.unresolved.clear();
        }
        waves
    }

    pub(super) fn is_empty(&self) -> bool {
        self.series.is_empty()
    }

    /// Makes each wave wait for the earlier ones. A task that isn't in any wave is usually a checkpoint, so it waits
    /// for the tasks above it.
    pub(super) fn order(self, items: &mut Vec<Item>, outline: &Outline) {
        let mut is_listed = vec![false; outline.nodes.len()];
        for &node in self.series.values().flatten() {
            is_listed[node] = true;
        }
        let mut is_parent = vec![false; outline.nodes.len()];
        for &parent in outline.parents.iter().flatten() {
            is_parent[parent] = true;
        }

        let mut above = Vec::new();
        for task in (0..outline.task_count).filter(|&task| !is_parent[task]) {
            if !is_listed[task] && !outline.ancestors(task).any(|outer| is_listed[outer]) {
                let group = add_group(items, above);
                items[task].predecessors.push(group);
                above = vec![group];
            }
            above.push(task);
        }

        order_phases(items, self.series.into_values());
    }

    fn read_json(&mut self, json: &Value, outline: &Outline, names: &Names<'_>) {
        for (position, wave) in (0..).zip(json["waves"].as_array().into_iter().flatten()) {
            let tasks = wave.as_array().or(wave["tasks"].as_array());

            for task in tasks.into_iter().flatten() {
                let id = task.get("id").unwrap_or(task);
                let id = id.as_str().map_or_else(|| id.to_string(), ToOwned::to_owned);

                let labelled = parse_label(&id).and_then(|(label, _)| names.find_label(&label, outline.root));
                match labelled.or_else(|| names.find_title(&id, outline.root)) {
                    Some(node) => self.series.entry(vec![position]).or_default().push(node),
                    None => self.unresolved.push(format!("`{}` in the waves", excerpt(&id))),
                }
            }
        }
    }

    fn read_lines(&mut self, outline: &Outline, names: &Names<'_>) {
        for line in outline.nodes[outline.task_count..].iter().flat_map(|node| &node.lines) {
            let Some((Label { kind, number }, rest)) = parse_title_label(&line.text) else {
                continue;
            };
            let Some((_, list)) = rest.split_once([':', '|']).filter(|_| kind == "wave") else {
                continue;
            };

            let references = parse_references(list);
            let labelled = references
                .iter()
                .filter(|r| r.labels.iter().any(Label::is_explicit) || !r.has_other_words);
            for label in labelled.flat_map(|reference| &reference.labels) {
                match names
                    .find_label(label, outline.root)
                    .filter(|&node| outline.is_task(node))
                {
                    Some(node) => self.series.entry(number.clone()).or_default().push(node),
                    None => self
                        .unresolved
                        .push(format!("line {}: {}", line.number, excerpt(&line.text))),
                }
            }
        }
        self.unresolved.dedup();
    }
}

fn parse_json(code: &str) -> Option<Value> {
    let object = code.get(code.find('{')?..=code.rfind('}')?)?;
    // Most code blocks aren't JSON. One that should have been is reported as a diagram.
    jsonc_parser::parse_to_serde_value(object, &jsonc_parser::ParseOptions::default()).ok()
}
