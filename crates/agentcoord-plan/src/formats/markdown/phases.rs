//! Finds the numbered phases, waves and steps of a Markdown plan.

use std::collections::BTreeMap;

use super::outline::{Node, NodeKind, Outline};
use super::status::bracketed;
use crate::formats::prose::{Label, find_phase, parse_label};

/// Phases that follow one another, by their numbers. Each has the indices of its nodes.
pub(super) type Series = BTreeMap<Vec<u32>, Vec<usize>>;

/// Phases can only be in the same series if they have the same scope.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Scope {
    /// The phase that they're in. Each phase can have steps of its own.
    enclosing_phase: Option<usize>,
    /// The word before their numbers, such as `phase` or `step`.
    kind: String,
}

/// The most recent phase of a scope.
struct LatestPhase {
    /// The index of its series.
    series: usize,
    parent: Option<usize>,
}

/// Finds each series of two or more phases.
pub(super) fn find_series(outline: &Outline) -> Vec<Series> {
    let mut all: Vec<Series> = Vec::new();
    let mut is_phase = vec![false; outline.nodes.len()];
    let mut latest_by_scope: BTreeMap<Scope, LatestPhase> = BTreeMap::new();
    // Tags of one kind, such as `[Wave 2]`, form a single series wherever they are.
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
        let enclosing_phase = outline.ancestors(node).find(|&outer| is_phase[outer]);
        let scope = Scope { enclosing_phase, kind };

        // A series can continue under another heading, but numbers that start over there begin a new one.
        let series = match latest_by_scope.get(&scope) {
            Some(latest) if latest.parent == parent || is_after_all(&number, &all[latest.series]) => latest.series,
            _ => {
                all.push(Series::new());
                all.len() - 1
            }
        };

        all[series].entry(number).or_default().push(node);
        latest_by_scope.insert(scope, LatestPhase { series, parent });
    }

    all.extend(tagged.into_values());
    all.retain(|series| series.len() > 1);
    all
}

fn is_after_all(number: &[u32], series: &Series) -> bool {
    series.keys().next_back().is_none_or(|last| last.as_slice() < number)
}

/// Returns the node's label, if that puts it in a sequence. The number of a list item or of `Task 2` may only be a name.
fn phase_label(outline: &Outline, index: usize) -> Option<Label> {
    let node = &outline.nodes[index];

    // `Phase 2: Login`, or a heading such as `2. Login`
    if let Some(label) = &node.label {
        let is_numbered_heading = label.is_bare() && node.kind != NodeKind::ListItem;
        if label.is_phase() || is_numbered_heading {
            return Some(label.clone());
        }
    }

    // `Final Phase: Polish`
    if node.kind == NodeKind::Heading
        && let Some(label) = parse_final_phase(&node.title)
    {
        return Some(label);
    }

    // A section such as `Backend Phase 1`. A phase in brackets is a tag instead.
    if !outline.is_task(index)
        && !bracketed(&node.title).any(|remark| find_phase(remark).is_some())
        && let Some(label) = find_phase(&node.title)
    {
        return Some(label);
    }

    // Anything with a number, directly below a heading such as `Steps`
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
    if words.next() != Some("final") {
        return None;
    }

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
    let suggests_order = has_order || has_any(&["steps", "phases", "sequential", "sequence"]);
    // `Next steps`, `Parallel steps` and `Steps, in any order` are only lists.
    suggests_order && !has_any(&["next", "parallel", "any"])
}

/// Finds a tag such as `[Wave 2]` in a heading or a task's title, or a line such as `Wave: 2` below a task.
fn phase_tag(outline: &Outline, index: usize) -> Option<Label> {
    let node = &outline.nodes[index];
    let tag = if outline.is_task(index) {
        find_tag_in_title(node).or_else(|| find_tag_in_fields(node))?
    } else if node.kind == NodeKind::Heading {
        find_tag_in_title(node)?
    } else {
        return None;
    };

    // Nothing can come before or after the section that it's in.
    let is_nested = outline
        .ancestors(index)
        .map(|outer| &outline.nodes[outer])
        .filter(|outer| outer.kind == NodeKind::Heading)
        .filter_map(find_tag_in_title)
        .any(|outer_tag| outer_tag.kind == tag.kind);
    (!is_nested).then_some(tag)
}

fn find_tag_in_title(node: &Node) -> Option<Label> {
    bracketed(&node.title).find_map(parse_tag)
}

fn find_tag_in_fields(node: &Node) -> Option<Label> {
    let mut fields = node.lines.iter().filter_map(|line| line.text.split_once(':'));
    fields.find_map(|(name, value)| parse_tag(&format!("{name}{value}")))
}

/// Parses a text that's nothing but the label of a phase.
fn parse_tag(text: &str) -> Option<Label> {
    let (label, rest) = parse_label(text)?;
    (label.is_phase() && rest.is_empty()).then_some(label)
}
