//! Decides which blocks of a Markdown text are its tasks.
//!
//! If there are checkboxes, those are tasks, along with any task headings above them. Otherwise it's the numbered
//! headings, failing that the items of numbered lists, and failing that the items of bulleted lists.

use std::collections::BTreeSet;

use super::blocks::{Block, BlockKind};
use super::checkbox::Mark;
use super::headings::{StepKind, is_context_heading, is_plan_heading, is_side_plan_heading, parse_step};
use crate::formats::prose::parse_title_label;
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
    if !has_checkboxes {
        return guess_tasks(blocks);
    }

    let checkboxes = find_titled_blocks(blocks, |block| block.mark.is_some());
    let mut tasks = find_steps(blocks, |_, kind| kind != StepKind::Number);
    if !is_closing_checklist(blocks, &checkboxes, &tasks) {
        tasks.clear();
    }

    tasks.extend(checkboxes);
    Selection { tasks, guess: None }
}

/// Whether the checkboxes come after the steps, and don't merely list them again to track their progress.
fn is_closing_checklist(blocks: &[Block], checkboxes: &[usize], steps: &[usize]) -> bool {
    let collect_labels = |indices: &[usize]| {
        let labels = indices
            .iter()
            .filter_map(|&index| parse_title_label(&blocks[index].title));
        BTreeSet::from_iter(labels.map(|(label, _)| label))
    };

    steps.last() < checkboxes.first() && collect_labels(steps).is_disjoint(&collect_labels(checkboxes))
}

/// Chooses the tasks of a text without checkboxes. A side plan, such as a test plan or a rollback plan, is only taken
/// for the whole plan if the rest of the text has no tasks.
fn guess_tasks(blocks: &[Block]) -> Selection {
    let is_outside_side_plan = |block: &Block| {
        !is_side_plan_heading(block)
            && !block
                .ancestors(blocks)
                .any(|index| is_side_plan_heading(&blocks[index]))
    };

    let anywhere = guess_tasks_among(blocks, |_| true);
    if anywhere.tasks.iter().any(|&task| is_outside_side_plan(&blocks[task])) {
        return anywhere;
    }

    let is_context = |block: &Block| block.ancestors(blocks).any(|index| is_context_heading(&blocks[index]));
    let elsewhere = guess_tasks_among(blocks, |block| is_outside_side_plan(block) && !is_context(block));
    if elsewhere.tasks.is_empty() {
        anywhere
    } else {
        elsewhere
    }
}

fn guess_tasks_among(blocks: &[Block], is_candidate: impl Fn(&Block) -> bool) -> Selection {
    // If some headings introduce the plan, only what's below them counts.
    let has_plan_heading = blocks.iter().any(|block| is_plan_heading(block) && is_candidate(block));
    let is_below_plan_heading = |block: &Block| block.ancestors(blocks).any(|index| is_plan_heading(&blocks[index]));
    let is_in_plan = |block: &Block| is_candidate(block) && (!has_plan_heading || is_below_plan_heading(block));

    // An item that's nested in another one is a detail of it.
    let is_top_level = |block: &Block| block.parent.is_none_or(|parent| blocks[parent].is_heading());
    let find_items = |kind| {
        find_titled_blocks(blocks, |block| {
            block.kind == kind && is_top_level(block) && is_in_plan(block)
        })
    };

    let steps = find_steps(blocks, |block, kind| match kind {
        StepKind::Story => is_candidate(block),
        StepKind::Task | StepKind::Number => is_in_plan(block),
    });
    let numbered_items = find_items(BlockKind::NumberedItem);
    let (tasks, guess) = if !steps.is_empty() {
        (steps, Guess::NumberedHeadings)
    } else if !numbered_items.is_empty() {
        (numbered_items, Guess::NumberedLists)
    } else {
        (find_items(BlockKind::BulletItem), Guess::BulletLists)
    };

    Selection {
        tasks,
        guess: Some(guess),
    }
}

/// Finds a series of two or more eligible headings. Stories only count if they aren't broken down into tasks.
fn find_steps(blocks: &[Block], is_eligible: impl Fn(&Block, StepKind) -> bool) -> Vec<usize> {
    for wants_stories in [false, true] {
        let mut steps = find_titled_blocks(blocks, |block| {
            parse_step(block)
                .is_some_and(|(kind, _)| (kind == StepKind::Story) == wants_stories && is_eligible(block, kind))
        });

        // Deeper headings are details of a step.
        let level = steps.first().map(|&first| blocks[first].kind);
        steps.retain(|&step| Some(blocks[step].kind) == level);
        if steps.len() > 1 {
            return steps;
        }
    }
    Vec::new()
}

fn find_titled_blocks(blocks: &[Block], predicate: impl Fn(&Block) -> bool) -> Vec<usize> {
    (0..blocks.len())
        .filter(|&index| !blocks[index].title.is_empty() && predicate(&blocks[index]))
        .collect()
}
