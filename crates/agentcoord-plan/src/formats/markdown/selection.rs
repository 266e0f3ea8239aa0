//! Decides which blocks of a Markdown text are its tasks.
//!
//! If there are checkboxes, those are the tasks. Otherwise it's the numbered headings, failing that the items of
//! numbered lists, and failing that the items of bulleted lists.

use pulldown_cmark::HeadingLevel;

use super::blocks::{Block, BlockKind};
use super::checkbox::Mark;
use super::headings;
use crate::warning::Guess;

/// The blocks that are tasks.
#[derive(Debug)]
pub(super) struct Selection {
    /// Their indices, in document order.
    pub(super) tasks: Vec<usize>,
    /// What they are, if the text has no checkboxes.
    pub(super) guess: Option<Guess>,
}

pub(super) fn select_tasks(blocks: &[Block]) -> Selection {
    let has_checkboxes = blocks
        .iter()
        .any(|block| matches!(block.mark, Some(Mark::Open | Mark::Done)));

    if has_checkboxes {
        Selection {
            tasks: find_titled_blocks(blocks, |block| block.mark.is_some()),
            guess: None,
        }
    } else {
        guess_tasks(blocks)
    }
}

fn guess_tasks(blocks: &[Block]) -> Selection {
    let guessed = |tasks, guess| Selection {
        tasks,
        guess: Some(guess),
    };

    // If some headings introduce the plan, only what's below them counts.
    let has_plan_heading = blocks.iter().any(is_plan_heading);
    let is_in_plan =
        |block: &Block| !has_plan_heading || block.ancestors(blocks).any(|index| is_plan_heading(&blocks[index]));

    let mut steps = find_titled_blocks(blocks, |block| is_step_heading(block) && is_in_plan(block));
    if let Some(&first) = steps.first() {
        // Deeper headings are details of a step.
        steps.retain(|&step| blocks[step].kind == blocks[first].kind);
    }
    if steps.len() > 1 {
        return guessed(steps, Guess::NumberedHeadings);
    }

    // An item that's nested in another one is a detail of it.
    let is_top_level = |block: &Block| block.parent.is_none_or(|parent| blocks[parent].is_heading());
    let find_items = |kind| {
        find_titled_blocks(blocks, |block| {
            block.kind == kind && is_top_level(block) && is_in_plan(block)
        })
    };

    let numbered_items = find_items(BlockKind::NumberedItem);
    if numbered_items.is_empty() {
        guessed(find_items(BlockKind::BulletItem), Guess::BulletLists)
    } else {
        guessed(numbered_items, Guess::NumberedLists)
    }
}

fn find_titled_blocks(blocks: &[Block], predicate: impl Fn(&Block) -> bool) -> Vec<usize> {
    (0..blocks.len())
        .filter(|&index| !blocks[index].title.is_empty() && predicate(&blocks[index]))
        .collect()
}

fn is_step_heading(block: &Block) -> bool {
    matches!(block.kind, BlockKind::Heading(level) if headings::step_title(&block.title, level).is_some())
}

/// A top-level heading never counts, because it's the title of the whole document.
fn is_plan_heading(block: &Block) -> bool {
    matches!(block.kind, BlockKind::Heading(level) if level > HeadingLevel::H1)
        && headings::introduces_plan(&block.title)
        && !is_step_heading(block)
}
