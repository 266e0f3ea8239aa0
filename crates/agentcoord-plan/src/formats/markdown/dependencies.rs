//! Turns what a Markdown plan says about dependencies into links between its items.
//!
//! A statement is about the task or section that it's in, unless it names another subject, as in `T5 depends on T3`.

use std::collections::BTreeMap;

use super::names::Names;
use super::outline::{NodeKind, Outline};
use crate::formats::prose::{Line, Reference, Relation, Statement, find_statements, parse_references};
use crate::item::{Item, UnknownLabel, Wording};
use crate::order::add_group;
use crate::warning::excerpt;

const ARROWS: &[&str] = &["→", "->", "=>", "←", "<-", "⇒"];

/// What a plan's statements say that links can't express.
#[derive(Debug)]
pub(super) struct Leftovers {
    /// A description of each statement that couldn't be followed.
    pub(super) unresolved: Vec<String>,
    /// The nodes that are blocked by something outside the plan, each with the prose that says so.
    pub(super) blocked: BTreeMap<usize, Wording>,
}

/// Adds the stated dependencies to `items`.
pub(super) fn add_stated_dependencies(items: &mut Vec<Item>, outline: &Outline, names: &Names<'_>) -> Leftovers {
    let mut linker = Linker {
        items,
        outline,
        names,
        unresolved: Vec::new(),
        blocked: BTreeMap::new(),
    };

    for (node, lines) in outline.nodes.iter().map(|node| &node.lines).enumerate() {
        let mut dependency_column = None;

        for (position, line) in lines.iter().enumerate() {
            let place = Place {
                node,
                line,
                is_title: position == 0 && node != outline.root,
            };
            if line.text.starts_with('|') {
                linker.read_table_row(place, &mut dependency_column);
            } else {
                dependency_column = None;
                linker.read_line(place);
            }
        }
    }

    linker.unresolved.sort_by_key(|line| line.number);
    linker.unresolved.dedup_by_key(|line| line.number);
    let describe = |line: &&Line| format!("line {}: {}", line.number, excerpt(&line.text));
    Leftovers {
        unresolved: linker.unresolved.iter().map(describe).collect(),
        blocked: linker.blocked,
    }
}

/// Where a statement is.
#[derive(Clone, Copy)]
struct Place<'a> {
    node: usize,
    line: &'a Line,
    is_title: bool,
}

/// What a list of references leads to.
#[derive(Default)]
struct Targets {
    nodes: Vec<usize>,
    /// The references that should have matched one of the plan's labels.
    unknown: Vec<UnknownLabel>,
    /// Whether any other references don't match anything in the plan.
    is_incomplete: bool,
}

/// A table column whose header is a phrase such as `Depends on`.
#[derive(Clone, Copy)]
struct DependencyColumn {
    position: usize,
    relation: Relation,
}

struct Linker<'a> {
    items: &'a mut Vec<Item>,
    outline: &'a Outline,
    names: &'a Names<'a>,
    unresolved: Vec<&'a Line>,
    blocked: BTreeMap<usize, Wording>,
}

impl<'a> Linker<'a> {
    fn read_line(&mut self, place: Place<'a>) {
        let text = &place.line.text;
        // A statement without a subject shares the previous one's, as in `T5 depends on T3 and blocks T7`.
        let mut subjects = Vec::new();

        for statement in find_statements(text) {
            let named = self.find_named_subjects(&statement, place);
            if !named.is_empty() {
                subjects = named;
            } else if subjects.is_empty() {
                subjects.extend(self.infer_subject(&statement, place));
            }

            let targets = self.find_targets(&statement, place.node);
            let is_incomplete = targets.is_incomplete || !targets.unknown.is_empty();
            if is_incomplete && self.says_subject_is_blocked(&statement, place) {
                let wording = if place.is_title {
                    Wording::Title
                } else {
                    Wording::Description
                };
                self.blocked
                    .extend(subjects.iter().map(|&subject| (subject, wording(place.node))));
            }
            self.link(&subjects, statement.relation, targets, place);

            // Repeating a long list of subjects for each statement would take quadratic time.
            if subjects.len() > 1 {
                subjects.clear();
            }
        }

        // People draw arrows in both directions, so these are only reported.
        let has_arrow = ARROWS.iter().any(|arrow| text.contains(arrow)) && !text.contains("<!--");
        if has_arrow && self.names.find_mentions(text, place.node).len() > 1 {
            self.unresolved.push(place.line);
        }
    }

    /// Whether a phrase such as `waiting for` gives the state of its subject, rather than being part of other text.
    fn says_subject_is_blocked(&self, statement: &Statement<'_>, place: Place<'_>) -> bool {
        if statement.relation != Relation::BlockedBy || !statement.is_annotation() {
            return false;
        }

        // `Expected: Waiting for input` is about something other than the task.
        let field = statement.lead.trim().strip_suffix(':');
        if field.is_some_and(|name| !name.eq_ignore_ascii_case("status")) {
            return false;
        }

        if place.is_title {
            let is_task_name =
                self.outline.is_task(place.node) && starts_title_with_waiting(statement, &place.line.text);
            !is_task_name
        } else {
            // `idle, waiting for input, running` lists the states of something else.
            !statement.lead.trim_end().ends_with(',')
        }
    }

    /// Reads a table that has a column such as `Depends on`. An earlier cell of each row names the subject.
    fn read_table_row(&mut self, place: Place<'a>, dependency_column: &mut Option<DependencyColumn>) {
        let cells: Vec<&str> = place.line.text.split('|').map(str::trim).collect();

        let Some(column) = *dependency_column else {
            *dependency_column = find_dependency_column(&cells);
            return;
        };

        let resolve = |cell: &&str| self.resolve_list(cell, place.node).nodes;
        let subjects = cells
            .iter()
            .take(column.position)
            .map(resolve)
            .find(|nodes| !nodes.is_empty());
        let targets = self.resolve_list(cells.get(column.position).unwrap_or(&""), place.node);
        self.link(&subjects.unwrap_or_default(), column.relation, targets, place);
    }

    /// Finds the nodes whose labels start a statement, as in `T5 and T6 depend on T3`. A statement in a title is always
    /// about that title's node.
    fn find_named_subjects(&self, statement: &Statement<'_>, place: Place<'_>) -> Vec<usize> {
        if place.is_title {
            return vec![place.node];
        }

        let references = parse_references(statement.lead);
        let labelled = references.iter().take_while(|reference| !reference.labels.is_empty());
        let labels = labelled.flat_map(|reference| &reference.labels);
        labels
            .filter_map(|label| self.names.find_label(label, place.node))
            .collect()
    }

    /// Works out what a statement is about if it doesn't start with a label.
    fn infer_subject(&self, statement: &Statement<'_>, place: Place<'_>) -> Option<usize> {
        if self.outline.is_task(place.node) {
            return Some(place.node);
        }

        // A line such as `Depends on: Phase 1` is about the section that it's in.
        let node = &self.outline.nodes[place.node];
        let is_section = node.kind != NodeKind::Document || node.label.is_some();
        let starts_line = !statement.lead.contains(char::is_alphanumeric);
        if is_section && starts_line {
            return Some(place.node);
        }

        // A sentence is about the last label before the phrase, or else the title that it starts with.
        if let Some(mentioned) = self.names.find_mentions(statement.lead, place.node).pop() {
            return Some(mentioned);
        }
        if let Some(titled) = self.names.find_title(statement.lead, place.node) {
            return Some(titled);
        }

        // In a section such as `Phase 2`, `This work depends on T3` is about the whole section.
        (node.label.is_some() && statement.is_unambiguous()).then_some(place.node)
    }

    fn find_targets(&self, statement: &Statement<'_>, from: usize) -> Targets {
        if statement.is_unambiguous() {
            return self.resolve_list(statement.object, from);
        }

        let mut targets = Targets::default();
        for reference in parse_references(statement.object) {
            if !self.may_refer_to_plan(&reference, statement, from) {
                break;
            }

            // An unknown `T9` is worth reporting, but an unknown `v2` was probably never meant as a reference.
            let found = self.resolve(&reference, from);
            targets.is_incomplete |= found.is_incomplete && reference.labels.iter().any(|label| label.is_explicit());
            targets.unknown.extend(found.unknown);
            targets.nodes.extend(found.nodes);
        }
        targets
    }

    /// Whether what follows an everyday word such as `after` can mean a part of the plan. `after 3 retries` and
    /// `requires Python 3` don't.
    fn may_refer_to_plan(&self, reference: &Reference<'_>, statement: &Statement<'_>, from: usize) -> bool {
        match reference.labels.first() {
            // `after T3`
            Some(label) if !label.is_bare() => true,
            // `after 3 retries`
            Some(_) if reference.has_other_words => false,
            // `(after 3)` or `after 2.1`
            Some(label) => statement.is_annotation() || label.number.len() > 1,
            // `(after login)`
            None if statement.is_annotation() => true,
            // A title of one word, as in `redirect after login`, may be a coincidence.
            None if !reference.text.contains(' ') => false,
            None => statement.relation == Relation::After && self.names.find_title(reference.text, from).is_some(),
        }
    }

    fn resolve_list(&self, list: &str, from: usize) -> Targets {
        let mut targets = Targets::default();

        // A title may contain `and` or a comma, so try the whole list as one. That would ignore everything from a
        // parenthesis on, including any further references.
        if !list.contains('(')
            && let Some(node) = self.names.find_title(list, from)
        {
            targets.nodes.push(node);
            return targets;
        }

        for reference in parse_references(list) {
            let mut found = self.resolve(&reference, from);
            if found.nodes.is_empty() && reference.labels.is_empty() {
                found.nodes = self.names.find_mentions(reference.text, from);
                // Two labels that weren't understood may be the ends of a range.
                found.is_incomplete = found.nodes.len() != 1;
            }
            targets.is_incomplete |= found.is_incomplete;
            targets.unknown.extend(found.unknown);
            targets.nodes.extend(found.nodes);
        }
        targets
    }

    fn resolve(&self, reference: &Reference<'_>, from: usize) -> Targets {
        let labels = reference.labels.iter();
        let mut nodes: Vec<_> = labels.filter_map(|label| self.names.find_label(label, from)).collect();
        let mut unknown = Vec::new();
        if nodes.is_empty()
            && let Some(node) = self.names.find_title(reference.text, from)
        {
            nodes.push(node);
        } else {
            // A range may have gaps, so only its ends have to exist.
            let mut labels = reference.labels.iter();
            let ends = [labels.next(), labels.next_back()].into_iter().flatten();
            let missing = ends.filter(|label| self.names.find_label(label, from).is_none());
            unknown.extend(missing.filter_map(|label| self.names.check_style(label, reference.has_other_words)));
        }

        Targets {
            is_incomplete: nodes.len() + unknown.len() < reference.labels.len().max(1),
            nodes,
            unknown,
        }
    }

    fn link(&mut self, subjects: &[usize], relation: Relation, mut targets: Targets, place: Place<'a>) {
        for label in targets.unknown {
            if relation == Relation::Before || subjects.is_empty() {
                targets.is_incomplete = true;
            } else {
                let group = add_group(self.items, Vec::new());
                self.items[group].unknown_label = Some(label);
                targets.nodes.push(group);
            }
        }

        // A statement is reported if it has targets but no subject, or if unfinished work lacks one of its targets.
        let is_lost = if subjects.is_empty() {
            !targets.nodes.is_empty()
        } else {
            let is_relevant = |&subject: &usize| self.items[subject].is_open() || self.items[subject].is_group();
            targets.is_incomplete && subjects.iter().any(is_relevant)
        };
        if is_lost {
            self.unresolved.push(place.line);
        }

        let (dependents, mut dependencies) = match relation {
            Relation::Before => (targets.nodes, subjects.to_vec()),
            _ => (subjects.to_vec(), targets.nodes),
        };
        // Going through a group takes m + n links instead of m × n.
        if dependents.len() > 1 && dependencies.len() > 1 {
            let group = add_group(self.items, Vec::new());
            self.items[group].dependencies = dependencies;
            dependencies = vec![group];
        }

        for dependent in dependents {
            // A task that mentions its own phase doesn't mean to wait for itself.
            let is_other = |&&node: &&usize| node != dependent && self.outline.ancestors(dependent).all(|a| a != node);
            self.items[dependent]
                .dependencies
                .extend(dependencies.iter().filter(is_other));
        }
    }
}

fn find_dependency_column(headers: &[&str]) -> Option<DependencyColumn> {
    headers.iter().enumerate().find_map(|(position, header)| {
        // A word such as `Dependencies` only counts as a phrase when a colon follows it.
        let field = format!("{header}:");
        let statement = find_statements(&field).into_iter().find(Statement::is_unambiguous)?;
        Some(DependencyColumn {
            position,
            relation: statement.relation,
        })
    })
}

/// Whether a `BlockedBy` statement is the start of a name such as `Waiting for players screen`. The other phrases of
/// that relation all begin with `blocked`, so the first letter tells them apart.
fn starts_title_with_waiting(statement: &Statement<'_>, line: &str) -> bool {
    let title = line.trim_start_matches("[ ]").trim_start();
    let checkbox_length = line.len() - title.len();
    statement.lead.len() == checkbox_length && title.starts_with(['W', 'w'])
}
