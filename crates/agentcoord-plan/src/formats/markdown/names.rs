//! Looks up tasks and sections by the labels and titles with which a plan refers to them.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use super::outline::Outline;
use crate::formats::prose::{Label, find_labels, parse_title_label};
use crate::item::UnknownLabel;

/// Kinds of label that people use interchangeably, as in `depends on task 2` for an item that's numbered `2.`.
const INTERCHANGEABLE_KINDS: [&str; 4] = ["", Label::TASK, "step", Label::ISSUE];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Label(Label),
    Title(String),
}

/// Which of the nodes in a section a name refers to.
#[derive(Clone, Copy, Debug)]
enum Meaning {
    Node(usize),
    /// Several nodes have the name.
    Ambiguous,
}

impl Meaning {
    fn node(self) -> Option<usize> {
        match self {
            Self::Node(node) => Some(node),
            Self::Ambiguous => None,
        }
    }
}

/// An index of the names in a plan.
#[derive(Debug)]
pub(super) struct Names<'a> {
    outline: &'a Outline,
    /// For each name, what it means within each section that contains it.
    nodes: BTreeMap<Name, BTreeMap<usize, Meaning>>,
    /// The last components of the tasks' labels, by what comes before them. `T2.1` and `T2.4` give 1 and 4 for `T2`.
    series: BTreeMap<Label, BTreeSet<u32>>,
}

impl<'a> Names<'a> {
    pub(super) fn new(outline: &'a Outline) -> Self {
        let mut nodes: BTreeMap<Name, BTreeMap<usize, Meaning>> = BTreeMap::new();

        for node in outline.in_document_order() {
            for name in names_of(outline, node) {
                let by_section = nodes.entry(name).or_default();
                for section in outline.ancestors(node) {
                    let meaning = by_section.entry(section).or_insert(Meaning::Node(node));

                    // `Tests for User Story 1` doesn't compete with the story that it's part of.
                    let is_within = |first: usize| first == node || outline.ancestors(node).any(|outer| outer == first);
                    if !meaning.node().is_some_and(is_within) {
                        *meaning = Meaning::Ambiguous;
                    }
                }
            }
        }

        let mut series: BTreeMap<Label, BTreeSet<u32>> = BTreeMap::new();
        for task in &outline.nodes[..outline.task_count] {
            for mut label in task.label.iter().chain(&task.list_number).cloned() {
                let last = label.number.pop();
                series.entry(label).or_default().extend(last);
            }
        }
        Self { outline, nodes, series }
    }

    /// Describes a label that wasn't found, if it's in the style of the plan's tasks. `has_other_words` says whether
    /// it's only the start of a phrase, as in `3 reviews`.
    pub(super) fn check_style(&self, label: &Label, has_other_words: bool) -> Option<UnknownLabel> {
        let mut stem = label.clone();
        let last = stem.number.pop()?;
        let numbers = match self.series.get(&stem) {
            // `task 7` can mean an item of a numbered list.
            None if label.kind == Label::TASK => self.series.get(&stem.with_kind("")),
            numbers => numbers,
        }?;

        // One title that starts with `IPv4` doesn't make `IPv6` a label.
        if !label.is_explicit() && (has_other_words || numbers.len() == 1) {
            return None;
        }
        let number = Vec::from_iter(label.number.iter().map(u32::to_string)).join(".");
        Some(UnknownLabel {
            text: label.kind.to_uppercase() + &number,
            is_earlier: last < *numbers.first()?,
        })
    }

    /// Finds what `label` means in the text of the node `from`.
    pub(super) fn find_label(&self, label: &Label, from: usize) -> Option<usize> {
        let other_kinds: &[&str] = if INTERCHANGEABLE_KINDS.contains(&label.kind.as_str()) {
            &INTERCHANGEABLE_KINDS
        } else {
            &[]
        };

        iter::once(label.kind.as_str())
            .chain(other_kinds.iter().copied())
            .find_map(|kind| self.find(&Name::Label(label.with_kind(kind)), from))?
            .node()
    }

    /// Finds what `title` means in the text of the node `from`.
    pub(super) fn find_title(&self, title: &str, from: usize) -> Option<usize> {
        let title = normalize_title(title);
        let without_noun = title.strip_suffix(" phase").or_else(|| title.strip_suffix(" task"));

        iter::once(title.as_str())
            .chain(without_noun)
            .find_map(|title| self.find(&Name::Title(title.to_owned()), from))?
            .node()
    }

    /// Finds the nodes whose labels appear anywhere in a text. A plain number could be anything, so it doesn't count.
    pub(super) fn find_mentions(&self, text: &str, from: usize) -> Vec<usize> {
        find_labels(text)
            .iter()
            .filter(|label| !label.is_bare() || label.number.len() > 1)
            .filter_map(|label| self.find_label(label, from))
            .collect()
    }

    /// Numbers often restart in each section, so the closest section that has the name decides.
    fn find(&self, name: &Name, from: usize) -> Option<Meaning> {
        let by_section = self.nodes.get(name)?;
        let own_section = (!self.outline.is_task(from)).then_some(from);

        let mut sections = own_section.into_iter().chain(self.outline.ancestors(from));
        sections.find_map(|section| by_section.get(&section).copied())
    }
}

fn names_of(outline: &Outline, index: usize) -> BTreeSet<Name> {
    let node = &outline.nodes[index];
    let mut labels: Vec<_> = node.label.iter().chain(&node.list_number).cloned().collect();

    // Spec Kit has headings such as `Phase 3: User Story 1`.
    if !outline.is_task(index) {
        labels.extend(
            find_labels(&node.title)
                .into_iter()
                .filter(|label| label.kind == Label::STORY),
        );
    }

    let unlabelled = parse_title_label(&node.title).map(|(_, rest)| rest);
    // An id such as `auth-api` or `TASK-M0-45` is only recognisable by its position.
    let id = node.title.split_once(": ").map(|(id, _)| id);
    let titles = [Some(node.title.as_str()), unlabelled, id].into_iter().flatten();

    let titles = titles.map(normalize_title).filter(|title| !title.is_empty());
    labels
        .into_iter()
        .map(Name::Label)
        .chain(titles.map(Name::Title))
        .collect()
}

/// Drops case, punctuation and any remark in parentheses.
fn normalize_title(title: &str) -> String {
    let title = title.split(" (").next().unwrap_or(title).to_lowercase();
    let words = title.split(|c: char| !c.is_alphanumeric());

    let words: Vec<&str> = words.filter(|word| !word.is_empty() && *word != "the").collect();
    words.join(" ")
}
