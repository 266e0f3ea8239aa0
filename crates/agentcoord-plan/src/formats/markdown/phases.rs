//! Finds the numbered phases, waves and steps of a Markdown plan.

use std::collections::BTreeMap;

use super::outline::{Node, NodeKind, Outline};
use super::status::bracketed;
use crate::formats::prose::{Label, find_phase, parse_label};

/// Phases that follow one another, by their numbers. Each has the indices of its nodes.
pub(super) type Series = BTreeMap<Vec<u32>, Vec<usize>>;

/// Finds each series of two or more phases.
pub(super) fn find_series(outline: &Outline) -> Vec<Series> {
    let mut all: Vec<Series> = Vec::new();
    let mut is_phase = vec![false; outline.nodes.len()];
    // The latest series of each kind within each phase, and the parent of its latest node.
    let mut latest: BTreeMap<(Option<usize>, String), (usize, Option<usize>)> = BTreeMap::new();
    let mut tagged: BTreeMap<String, Series> = BTreeMap::new();

    for node in outline.in_document_order() {
        let Some(Label { kind, number }) = phase_label(outline, node) else {
            if let Some(Label { kind, number }) = phase_tag(outline, node) {
                tagged.entry(kind).or_default().entry(number).or_default().push(node);
            }
            continue;
        };
        is_phase[node] = true;

        let parent = outline.parents[node];
        let key = (outline.ancestors(node).find(|&outer| is_phase[outer]), kind);

        // A series can continue under another heading, but numbers that start over there begin a new one.
        let continued = latest.get(&key).filter(|&&(series, previous_parent)| {
            previous_parent == parent || all[series].keys().next_back() < Some(&number)
        });
        let series = continued.map_or(all.len(), |&(series, _)| series);
        if series == all.len() {
            all.push(Series::new());
        }

        all[series].entry(number).or_default().push(node);
        latest.insert(key, (series, parent));
    }

    all.extend(tagged.into_values());
    all.retain(|series| series.len() > 1);
    all
}

/// Returns the node's label, if that puts it in a sequence. The number of a list item or of `Task 2` may only be a name.
fn phase_label(outline: &Outline, index: usize) -> Option<Label> {
    let node = &outline.nodes[index];

    let is_numbered_heading = |label: &Label| label.is_bare() && node.kind != NodeKind::ListItem;
    if let Some(label) = node
        .label
        .as_ref()
        .filter(|label| label.is_phase() || is_numbered_heading(label))
    {
        return Some(label.clone());
    }

    if node.kind == NodeKind::Heading
        && let Some(label) = parse_final_phase(&node.title)
    {
        return Some(label);
    }

    if !outline.is_task(index)
        && !bracketed(&node.title).any(|remark| find_phase(remark).is_some())
        && let Some(label) = find_phase(&node.title)
    {
        return Some(label);
    }

    let number = node.list_number.as_ref().or(node.label.as_ref())?;
    let heading = &outline.nodes[outline.parents[index]?].title;
    announces_sequence(heading).then(|| number.with_kind("step"))
}

/// Gives a heading such as `Final Phase: Polish` a number that comes after all others.
fn parse_final_phase(heading: &str) -> Option<Label> {
    let heading = heading.to_lowercase();
    let mut words = heading
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    words.next().filter(|&word| word == "final")?;

    let label = Label {
        kind: words.next()?.to_owned(),
        number: vec![u32::MAX],
    };
    label.is_phase().then_some(label)
}

/// Whether a heading says that the numbered items below it are to be done in order.
fn announces_sequence(heading: &str) -> bool {
    let heading = heading.to_lowercase();
    let words: Vec<&str> = heading.split(|c: char| !c.is_alphanumeric()).collect();

    let has_any = |wanted: &[&str]| words.iter().any(|word| wanted.contains(word));
    let has_order = ["in order", "execution order", "implementation order"]
        .iter()
        .any(|p| heading.contains(p));
    (has_order || has_any(&["steps", "phases", "sequential", "sequence"])) && !has_any(&["next", "parallel", "any"])
}

/// Finds a tag such as `[Wave 2]` in a heading or a task's title, or a line such as `Wave: 2` below a task.
fn phase_tag(outline: &Outline, index: usize) -> Option<Label> {
    let node = &outline.nodes[index];
    let parse = |text: &str| {
        let (label, rest) = parse_label(text)?;
        (label.is_phase() && rest.is_empty()).then_some(label)
    };
    let in_title = |node: &Node| bracketed(&node.title).find_map(parse);

    let mut fields = node.lines.iter().filter_map(|line| line.text.split_once(':'));
    let tag = match node.kind {
        _ if outline.is_task(index) => {
            in_title(node).or_else(|| fields.find_map(|(name, value)| parse(&format!("{name}{value}"))))
        }
        NodeKind::Heading => in_title(node),
        NodeKind::Document | NodeKind::ListItem => None,
    }?;

    // Nothing can come before or after the section that it's in.
    let mut sections = outline.ancestors(index).map(|outer| &outline.nodes[outer]);
    let is_nested = sections
        .any(|outer| outer.kind == NodeKind::Heading && in_title(outer).is_some_and(|other| other.kind == tag.kind));
    (!is_nested).then_some(tag)
}
