//! Reads the states that a Markdown plan gives in words, as in `(deferred)`, `Status: done` or a `Cancelled` heading.

use super::outline::{NodeKind, Outline};
use crate::item::{Item, ItemState, Wording};

const SYMBOLS: &[(char, ItemState)] = &[
    ('✅', ItemState::Done),
    ('✔', ItemState::Done),
    ('✓', ItemState::Done),
    ('🚧', ItemState::Started),
    ('⏸', ItemState::Deferred),
];
/// What separates a status from the explanation that follows it.
const EXPLANATIONS: &[&str] = &[":", ";", "(", " - ", "—"];
/// These may start an explanation too, or just continue a phrase such as `complete for admins`.
const CONTINUATIONS: &[&str] = &[",", " until ", " to ", " for "];

/// A state that was read from the plan.
#[derive(Clone, Copy)]
struct Status {
    state: ItemState,
    /// The wording that it comes from, if that may not have been meant as a state.
    guessed_from: Option<Wording>,
}

/// Refines the state that each task has from its checkbox. Returns the tasks that are done without being
/// ticked.
pub(super) fn apply_stated_states(items: &mut [Item], outline: &Outline) -> Vec<usize> {
    let statuses: Vec<Option<Status>> = (0..outline.nodes.len())
        .map(|node| find_status(outline, node))
        .collect();
    let mut unticked = Vec::new();

    for task in 0..outline.task_count {
        // A ticked or cancelled checkbox takes precedence over words.
        if !matches!(items[task].state, ItemState::Open | ItemState::Unknown) {
            continue;
        }
        let Some(status) = statuses[task].or_else(|| inherit_status(items, outline, &statuses, task)) else {
            continue;
        };

        let item = &mut items[task];
        if item.state == ItemState::Open && status.state == ItemState::Done {
            unticked.push(task);
        }
        item.state = status.state;
        item.guessed_from = status.guessed_from;
    }
    unticked
}

/// Finds the nearest task or section around `task` whose status also applies to what's inside it.
fn inherit_status(items: &[Item], outline: &Outline, statuses: &[Option<Status>], task: usize) -> Option<Status> {
    // An outer task comes earlier in the text, so its item is already up to date.
    let status_of = |outer: usize| {
        if outline.is_task(outer) {
            Some(Status {
                state: items[outer].state,
                guessed_from: items[outer].guessed_from,
            })
        } else {
            statuses[outer]
        }
    };
    // An empty checkbox is better evidence than a heading that says its phase is done or has begun.
    let is_inherited = |status: &Status| match status.state {
        ItemState::Cancelled | ItemState::Deferred | ItemState::Blocked => true,
        ItemState::Done => items[task].checkbox.is_none(),
        _ => false,
    };

    outline.ancestors(task).filter_map(status_of).find(is_inherited)
}

/// Reads a node's own status. If it has several, words take precedence over symbols.
fn find_status(outline: &Outline, index: usize) -> Option<Status> {
    let node = &outline.nodes[index];
    let is_task = outline.is_task(index);

    // The status of a whole document says whether the plan is approved, not what to do with its tasks.
    let is_whole_document = node.kind == NodeKind::Document && node.label.is_none();
    if is_whole_document && !is_task {
        return None;
    }

    let title = node.title.as_str();
    let field = node.lines.iter().find_map(|line| {
        let (name, value) = line.text.split_once(':')?;
        name.trim_matches('_').eq_ignore_ascii_case("status").then_some(value)
    });
    let stated = |state| Status {
        state,
        guessed_from: None,
    };
    let guessed = |state| Status {
        state,
        guessed_from: Some(Wording::Title(index)),
    };

    // `Status: done`
    if let Some(state) = field.and_then(parse_status) {
        return Some(stated(state));
    }
    // `Add a page (deferred)`
    if let Some(state) = find_remarks(title).find_map(parse_remark) {
        return Some(guessed(state));
    }
    // A section called `Cancelled`
    if !is_task && let Some(state) = parse_section_title(title) {
        return Some(stated(state));
    }
    // `Add a page ✅`
    if let Some(state) = find_symbol(title, node.kind) {
        return Some(guessed(state));
    }
    // `Status: ✅`. As in a heading, the symbol can be anywhere.
    find_symbol(field?, NodeKind::Heading).map(stated)
}

/// Iterates over the parts of a title that could be a status: `Login (done)`, `Login - done` and `DONE: Login`.
fn find_remarks(title: &str) -> impl Iterator<Item = &str> {
    let after_dash = [" - ", " – ", "—"]
        .iter()
        .find_map(|dash| Some(title.rsplit_once(dash)?.1));
    let uppercase_prefix = title
        .split_once(':')
        .map(|(prefix, _)| prefix)
        .filter(|prefix| !prefix.contains(char::is_lowercase));

    bracketed(title).chain(after_dash).chain(uppercase_prefix)
}

fn parse_section_title(title: &str) -> Option<ItemState> {
    // `Blocked, muted and reported users` is a topic.
    if cut_at(title, EXPLANATIONS).contains(',') {
        return None;
    }
    parse_remark(title)
}

/// Parses a part of a title. Completing a task can't be undone, so a word for "done" only counts on its own.
fn parse_remark(text: &str) -> Option<ItemState> {
    let clause = first_clause(text);
    parse_status(text).filter(|&state| state != ItemState::Done || cut_at(clause, CONTINUATIONS) == clause)
}

/// Parses a status that isn't simply "open".
fn parse_status(text: &str) -> Option<ItemState> {
    let clause = first_clause(text);
    let parse = |words: &str| ItemState::from_status(words.trim_matches(|c: char| !c.is_alphanumeric()));

    // `cancelled, pending or failed` lists the states of something else.
    let mut others = clause.split(',').skip(1).flat_map(|entry| entry.split(" or "));
    if others.any(|entry| entry.contains(char::is_alphanumeric) && parse(entry) != ItemState::Unknown) {
        return None;
    }

    match parse(cut_at(clause, CONTINUATIONS)) {
        ItemState::Open | ItemState::Unknown => None,
        state => Some(state),
    }
}

/// Strips what may introduce a status, and any explanation that's clearly set off from it.
fn first_clause(text: &str) -> &str {
    let text = text.trim_start().trim_start_matches("[x]");
    cut_at(text.trim_start_matches("Status:"), EXPLANATIONS)
}

/// Returns the text before the first of the separators.
fn cut_at<'a>(text: &'a str, separators: &[&str]) -> &'a str {
    let end = separators.iter().filter_map(|separator| text.find(separator)).min();
    &text[..end.unwrap_or(text.len())]
}

/// In a list item, a symbol only counts at either end, since the task may be about that symbol.
fn find_symbol(title: &str, kind: NodeKind) -> Option<ItemState> {
    let title = title.trim_end_matches('\u{fe0f}');
    let is_marked = |symbol: char| match kind {
        NodeKind::ListItem => title.starts_with(symbol) || title.ends_with(symbol),
        NodeKind::Heading | NodeKind::Document => title.contains(symbol),
    };

    SYMBOLS
        .iter()
        .find(|&&(symbol, _)| is_marked(symbol))
        .map(|&(_, state)| state)
}

/// Iterates over the texts in parentheses or square brackets, except those attached to a word, as in `set(done)`.
pub(super) fn bracketed(title: &str) -> impl Iterator<Item = &str> {
    title
        .match_indices(['(', '['])
        .filter(|&(offset, _)| offset == 0 || title[..offset].ends_with([' ', ']']))
        .filter_map(|(offset, _)| Some(title[offset + 1..].split_once([')', ']'])?.0))
}
