//! Works out what each item of a Markdown plan waits for, and reports any order that the plan states in another way.

use super::blocks::{Blocks, find_line};
use super::dependencies::{Leftovers, add_stated_dependencies};
use super::names::Names;
use super::outline::{NodeKind, Outline};
use super::phases::find_series;
use super::spec_kit;
use super::waves::Waves;
use crate::item::{Item, ItemState};
use crate::order::{Phases, link_nested_items, open_waiting_items, order_phases};
use crate::warning::{SkipReason, Warning};

/// What marks a code block as a diagram.
const DIAGRAM_SIGNS: &[&str] = &["-->", "->", "→", "─", "│", "↓", "\"waves\""];

/// Links `items`, which has an element for each node of the outline.
pub(super) fn link_items(
    items: &mut Vec<Item>,
    text: &str,
    parsed: &Blocks,
    outline: &Outline,
    phases: Phases,
) -> Vec<Warning> {
    let names = Names::new(outline);
    let Leftovers {
        mut unresolved,
        blocked,
    } = add_stated_dependencies(items, outline, &names);

    let mut waves = Waves::find(text, &parsed.code, outline, &names);
    if waves.is_empty() {
        unresolved.extend(find_diagrams(text, parsed, outline, &names));
    }

    if phases == Phases::InOrder {
        unresolved.append(&mut waves.unresolved);

        // Waves and Spec Kit's markers say which phases may overlap, so they take the place of the headings.
        if !waves.is_empty() {
            waves.order(items, outline);
        } else if spec_kit::is_spec_kit(items) {
            spec_kit::order_tasks(items);
        } else {
            for series in find_series(outline) {
                order_phases(items, series.into_values());
            }
        }
    }

    let mut warnings = Vec::from_iter(Warning::skipped(SkipReason::UnclearOrder, unresolved));
    if phases == Phases::InOrder {
        warnings.extend(has_only_numbers(items, outline).then_some(Warning::NumbersIgnored));
        order_closing_checklist(items, outline);
    }

    link_nested_items(items, &outline.parents);
    open_waiting_items(items);

    for (task, item) in items[..outline.task_count].iter_mut().enumerate() {
        let wording = blocked
            .get(&task)
            .or_else(|| outline.ancestors(task).find_map(|outer| blocked.get(&outer)));
        if wording.is_some() && item.is_open() {
            item.guessed_from = wording.copied();
            item.state = ItemState::Blocked;
        }
    }
    warnings
}

/// Makes a checklist wait for the task headings above it, since it's about their result.
fn order_closing_checklist(items: &mut Vec<Item>, outline: &Outline) {
    let outermost =
        (0..outline.task_count).filter(|&task| !outline.ancestors(task).any(|outer| outline.is_task(outer)));
    let (checklist, headings): (Vec<_>, Vec<_>) =
        outermost.partition(|&task| outline.nodes[task].kind == NodeKind::ListItem);

    order_phases(items, [headings, checklist]);
}

/// Whether several open tasks or their sections are numbered, but nothing else puts them in order.
fn has_only_numbers(items: &[Item], outline: &Outline) -> bool {
    let is_numbered = |&node: &usize| outline.nodes[node].label.is_some() || outline.nodes[node].list_number.is_some();
    let numbered_tasks = (0..outline.task_count)
        .filter(|&task| items[task].is_open())
        .filter(is_numbered);
    let numbered_sections = outline
        .in_document_order()
        .into_iter()
        .filter(|&node| !outline.is_task(node));

    let is_unordered = items.iter().all(|item| item.prerequisites().next().is_none());
    is_unordered && (numbered_tasks.count() > 1 || numbered_sections.filter(is_numbered).count() > 1)
}

/// Describes the code blocks that seem to draw the order of the tasks.
fn find_diagrams(text: &str, parsed: &Blocks, outline: &Outline, names: &Names<'_>) -> Vec<String> {
    let is_diagram = |code: &str| {
        DIAGRAM_SIGNS.iter().any(|sign| code.contains(sign)) && names.find_mentions(code, outline.root).len() > 1
    };

    let diagrams = parsed.code.iter().filter(|&code| is_diagram(&text[code.clone()]));
    Vec::from_iter(diagrams.map(|code| format!("line {}: a diagram", find_line(&parsed.line_breaks, code.start))))
}
