//! Markdown plans.
//!
//! The text is split into [`blocks`], which are its headings and list items. [`selection`] decides which of those are
//! tasks, normally the ones with a [`checkbox`]. The blocks that enclose a task become its context, so that an agent
//! knows what "write tests" refers to. The tasks and their sections form an [`outline`], from which their [`status`] and
//! [`order`] are read.

mod blocks;
mod checkbox;
mod dependencies;
mod description;
mod edit;
mod headings;
mod lines;
mod names;
mod order;
mod outline;
mod phases;
#[cfg(test)]
mod samples;
mod selection;
mod skipped;
mod spec_kit;
mod status;
mod title;
mod waves;

pub(crate) use self::blocks::TooDeep;
use self::blocks::{Block, Blocks, item_context};
use self::checkbox::Mark;
pub(crate) use self::edit::{tick_lines, untick_lines};
pub(crate) use self::lines::{Line, read_lines};
use self::outline::Outline;
use self::selection::Selection;
use crate::item::{Checkbox, Item, ItemState};
use crate::order::Phases;
use crate::warning::{Guess, SkipReason, Warning};

/// The items of a Markdown text.
#[derive(Debug)]
pub(crate) struct Document {
    /// The tasks in document order, followed by groups.
    pub(crate) items: Vec<Item>,
    /// What was treated as tasks, if the text has no checkboxes.
    pub(crate) guess: Option<Guess>,
    pub(crate) warnings: Vec<Warning>,
}

impl Document {
    pub(crate) fn has_checkboxes(&self) -> bool {
        self.guess.is_none()
    }

    pub(crate) fn tasks(&self) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(|item| !item.is_group())
    }
}

/// Finds the items in a text whose line endings have been normalised.
pub(crate) fn parse_document(text: &str, phases: Phases) -> Result<Document, TooDeep> {
    let text = checkbox::normalize_list_items(text);
    let parsed = blocks::parse_blocks(&text)?;
    let selection = selection::select_tasks(&parsed.blocks);
    let outline = Outline::new(&text, &parsed, &selection.tasks);

    let mut items = build_items(&text, &parsed.blocks, &selection);
    assign_lines(&mut items, &text, &parsed, &selection);
    items.resize(outline.nodes.len(), Item::group(Vec::new()));

    let unticked = status::apply_stated_states(&mut items, &outline);
    let unticked = unticked.into_iter().map(|task| items[task].title.clone()).collect();

    let mut warnings = skipped::warn_about_skipped_items(&text, &parsed.blocks, &selection, &items);
    warnings.extend(Warning::skipped(SkipReason::DoneInWords, unticked));
    warnings.extend(order::link_items(&mut items, &text, &parsed, &outline, phases));

    Ok(Document {
        items,
        guess: selection.guess,
        warnings,
    })
}

fn build_items(text: &str, blocks: &[Block], selection: &Selection) -> Vec<Item> {
    let tasks = &selection.tasks;
    let is_kiro = text.contains("_Requirements:") || text.contains("\"waves\"");
    let mut items: Vec<Item> = Vec::with_capacity(tasks.len());

    for (index, &block_index) in tasks.iter().enumerate() {
        let block = &blocks[block_index];

        let nested_tasks = tasks[index + 1..]
            .iter()
            .map(|&later| &blocks[later])
            .take_while(|later| later.range.start < block.range.end);

        items.push(Item {
            state: item_state(block, is_kiro),
            checkbox: block.mark.map(|mark| Checkbox {
                line: block.line,
                is_ticked: mark == Mark::Done,
            }),
            context: item_context(block, blocks),
            description: description::extract_description(text, block, nested_tasks),
            ..Item::titled(headings::parse_step(block).map_or(&block.title, |(_, title)| title))
        });
    }
    items
}

/// Gives each line to the innermost task that contains it.
fn assign_lines(items: &mut [Item], text: &str, parsed: &Blocks, selection: &Selection) {
    let mut owners = vec![None; parsed.line_breaks.len() + 1];
    for (item, &block) in selection.tasks.iter().enumerate() {
        owners[lines::find_span(text, &parsed.line_breaks, &parsed.blocks[block])].fill(Some(item));
    }

    for (line, owner) in owners.into_iter().enumerate() {
        if let Some(item) = owner {
            items[item].lines.push(line);
        }
    }
}

fn item_state(block: &Block, is_kiro: bool) -> ItemState {
    match block.mark {
        Some(Mark::Done) => ItemState::Done,
        _ if block.is_struck_out => ItemState::Cancelled,
        Some(Mark::Open) | None => ItemState::Open,
        // Kiro uses `[-]` for a task that it's working on.
        Some(Mark::Other('-')) if !is_kiro => ItemState::Cancelled,
        Some(Mark::Other('>')) => ItemState::Deferred,
        Some(Mark::Other(_)) => ItemState::Unknown,
    }
}
