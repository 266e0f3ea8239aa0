//! Markdown plans.
//!
//! The text is split into [`blocks`], which are its headings and list items. [`selection`] decides which of those are
//! tasks, normally the ones with a [`checkbox`]. The blocks that enclose a task become its context, so that an agent
//! knows what "write tests" refers to.

mod blocks;
mod checkbox;
mod description;
mod headings;
#[cfg(test)]
mod samples;
mod selection;
mod skipped;
mod spec_kit;
mod title;

use self::blocks::{Block, BlockKind};
use self::checkbox::Mark;
use self::selection::Selection;
use crate::item::{Item, ItemState};
use crate::warning::{Guess, Warning};

/// The items of a Markdown text.
#[derive(Debug)]
pub(crate) struct Document {
    pub(crate) items: Vec<Item>,
    /// What was treated as tasks, if the text has no checkboxes.
    pub(crate) guess: Option<Guess>,
    pub(crate) warnings: Vec<Warning>,
}

impl Document {
    pub(crate) fn has_checkboxes(&self) -> bool {
        self.guess.is_none()
    }
}

/// Finds the items in a text whose line endings have been normalised.
pub(crate) fn parse_document(text: &str) -> Document {
    let text = checkbox::normalize_list_items(text);
    let blocks = blocks::parse_blocks(&text);
    let selection = selection::select_tasks(&blocks);

    let mut items = build_items(&text, &blocks, &selection);
    spec_kit::add_dependencies(&mut items);

    Document {
        items,
        guess: selection.guess,
        warnings: skipped::warn_about_skipped_items(&text, &blocks, &selection),
    }
}

fn build_items(text: &str, blocks: &[Block], selection: &Selection) -> Vec<Item> {
    let tasks = &selection.tasks;
    let mut items: Vec<Item> = Vec::with_capacity(tasks.len());

    for (index, &block_index) in tasks.iter().enumerate() {
        let block = &blocks[block_index];

        // A task waits for the tasks that are nested in it. They're in document order, which allows a binary search.
        let parent = block
            .ancestors(blocks)
            .find_map(|ancestor| tasks[..index].binary_search(&ancestor).ok());
        if let Some(parent) = parent {
            items[parent].dependencies.push(index);
        }

        let nested_tasks = tasks[index + 1..]
            .iter()
            .map(|&later| &blocks[later])
            .take_while(|later| later.range.start < block.range.end);

        items.push(Item {
            state: item_state(block),
            context: item_context(block, blocks),
            description: description::extract_description(text, block, nested_tasks),
            ..Item::titled(item_title(block))
        });
    }
    items
}

fn item_state(block: &Block) -> ItemState {
    match block.mark {
        Some(Mark::Open) | None => ItemState::Open,
        Some(Mark::Done) => ItemState::Done,
        Some(Mark::Other(_)) => ItemState::Other,
    }
}

fn item_title(block: &Block) -> &str {
    match block.kind {
        BlockKind::Heading(level) => headings::step_title(&block.title, level).unwrap_or(&block.title),
        BlockKind::BulletItem | BlockKind::NumberedItem => &block.title,
    }
}

fn item_context(block: &Block, blocks: &[Block]) -> String {
    let mut titles: Vec<&str> = block
        .ancestors(blocks)
        .map(|ancestor| blocks[ancestor].title.as_str())
        .filter(|title| !title.is_empty())
        .collect();

    titles.reverse();
    titles.join(" > ")
}
