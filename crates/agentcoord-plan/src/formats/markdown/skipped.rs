//! Finds what the author of a Markdown plan may have meant as a task, but that isn't imported.

use super::blocks::{Block, BlockKind};
use super::checkbox::{self, Mark};
use super::selection::Selection;
use crate::item::{Item, ItemState};
use crate::warning::{SkipReason, Warning};

/// `items` starts with an element for each selected task.
pub(super) fn warn_about_skipped_items(
    text: &str,
    blocks: &[Block],
    selection: &Selection,
    items: &[Item],
) -> Vec<Warning> {
    let lines = find_start_lines(text, blocks);

    let mut warnings = Vec::new();
    warnings.extend(find_unknown_marks(blocks, &lines, selection, items));
    warnings.extend(find_checkboxes_outside_lists(text, &lines));
    if selection.guess.is_none() {
        warnings.extend(find_steps_without_checkbox(blocks, &lines));
    }
    warnings
}

/// Returns the line on which each block starts, counted from 1.
fn find_start_lines(text: &str, blocks: &[Block]) -> Vec<usize> {
    let line_ends: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();

    blocks
        .iter()
        .map(|block| line_ends.partition_point(|&end| end < block.range.start) + 1)
        .collect()
}

fn find_unknown_marks(blocks: &[Block], lines: &[usize], selection: &Selection, items: &[Item]) -> Option<Warning> {
    let unknown = selection
        .tasks
        .iter()
        .zip(items)
        .filter(|(_, item)| item.state == ItemState::Unknown);
    let items = unknown.filter_map(|(&index, _)| match blocks[index].mark {
        Some(Mark::Other(symbol)) => Some(format!("line {}: [{symbol}] {}", lines[index], blocks[index].title)),
        _ => None,
    });

    Warning::skipped(SkipReason::UnknownMark, items.collect())
}

fn find_checkboxes_outside_lists(text: &str, block_lines: &[usize]) -> Option<Warning> {
    let items = (1..)
        .zip(text.lines())
        .filter(|(number, line)| looks_like_open_item(line) && block_lines.binary_search(number).is_err())
        .map(|(number, line)| format!("line {number}: {}", line.trim()));

    Warning::skipped(SkipReason::NotInList, items.collect())
}

fn looks_like_open_item(line: &str) -> bool {
    let item = line.trim_start_matches([' ', '\t', '>', '|', '-', '*', '+']);
    checkbox::parse_checkbox(item).is_some_and(|item| item.mark == Mark::Open && !item.rest.trim().is_empty())
}

/// In a text that also has checkboxes, the numbered steps are often the actual plan.
fn find_steps_without_checkbox(blocks: &[Block], lines: &[usize]) -> Option<Warning> {
    let is_step = |block: &Block| block.kind == BlockKind::NumberedItem && block.mark.is_none();
    let is_in_task = |block: &Block| block.ancestors(blocks).any(|index| blocks[index].mark.is_some());

    let items = blocks
        .iter()
        .zip(lines)
        .filter(|(block, _)| is_step(block) && !is_in_task(block) && !block.title.is_empty())
        .map(|(block, line)| format!("line {line}: {}", block.title));

    Warning::skipped(SkipReason::StepWithoutCheckbox, items.collect())
}
