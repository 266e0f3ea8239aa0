//! Recognises checkboxes and list items in all the ways that people and their editors write them.

use std::ops::Range;

const OPEN_SYMBOLS: &[char] = &['☐', '⬜', '◻', '□', '▢', '🔲', '🔳'];
const DONE_SYMBOLS: &[char] = &['☑', '☒', '✅', '✔', '✓', '🗹'];
/// Follows a symbol to select its emoji form.
const EMOJI_SELECTOR: char = '\u{fe0f}';

/// The keywords that Org mode and some lists use instead of checkboxes.
const OPEN_KEYWORD: &str = concat!("TO", "DO");
const DONE_KEYWORD: &str = "DONE";

/// The bullets of word processors and chat apps.
const BULLETS: &[char] = &['•', '◦', '▪', '‣', '●', '○'];
/// Markdown's bullets, and the dashes that word processors turn `-` into. These only count before a checkbox.
const DASHES: &[char] = &['-', '*', '+', '–', '—', '−', '·'];

/// What an item's checkbox says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// `[ ]`
    Open,
    /// `[x]`
    Done,
    /// Another symbol in brackets, such as for an item that was moved, cancelled or started.
    Other(char),
}

/// A text that starts with a mark.
#[derive(Clone, Copy, Debug)]
pub(super) struct Marked<'a> {
    pub(super) mark: Mark,
    /// What follows the mark.
    pub(super) rest: &'a str,
}

/// Parses the checkbox or keyword at the start of an item.
pub(super) fn parse_mark(text: &str) -> Option<Marked<'_>> {
    parse_checkbox(text)
        .or_else(|| parse_keyword(text, OPEN_KEYWORD, Mark::Open))
        .or_else(|| parse_keyword(text, DONE_KEYWORD, Mark::Done))
}

/// Parses the checkbox at the start of a text.
pub(super) fn parse_checkbox(text: &str) -> Option<Marked<'_>> {
    parse_symbol(text).or_else(|| parse_brackets(text))
}

fn parse_keyword<'a>(text: &'a str, keyword: &str, mark: Mark) -> Option<Marked<'a>> {
    let rest = text.strip_prefix(keyword)?;
    if !rest.starts_with([':', ' ']) {
        return None;
    }

    let rest = rest.strip_prefix(':').unwrap_or(rest);
    Some(Marked { mark, rest })
}

fn parse_symbol(text: &str) -> Option<Marked<'_>> {
    let (mark, rest) = match text.strip_prefix(OPEN_SYMBOLS) {
        Some(rest) => (Mark::Open, rest),
        None => (Mark::Done, text.strip_prefix(DONE_SYMBOLS)?),
    };

    let rest = rest.strip_prefix(EMOJI_SELECTOR).unwrap_or(rest);
    Some(Marked { mark, rest })
}

fn parse_brackets(text: &str) -> Option<Marked<'_>> {
    let (inside, rest) = text.strip_prefix('[')?.split_once(']')?;

    let mut symbols = inside.chars().filter(|c| !c.is_whitespace());
    let symbol = symbols.next();

    // `[x](address)`, `[x][name]` and `[x]: address` are links.
    if symbols.next().is_some() || rest.starts_with(['(', '[', ':']) {
        return None;
    }

    let mark = match symbol {
        None if inside.chars().count() <= 3 => Mark::Open,
        Some('x' | 'X') => Mark::Done,
        Some(symbol) if DONE_SYMBOLS.contains(&symbol) => Mark::Done,
        // A digit is a citation, and a letter is a label.
        Some(symbol) if !symbol.is_alphanumeric() && rest.starts_with(' ') => Mark::Other(symbol),
        _ => return None,
    };
    Some(Marked { mark, rest })
}

/// Finds the mark on an item's line, as it is in the file. Returns the part to replace, and what ticks it in the same
/// style.
pub(super) fn tick_checkbox(line: &str) -> Option<(Range<usize>, &'static str)> {
    // Only indentation, list markers and terminal colors can come before the mark.
    let (start, first) = line.char_indices().find(|&(offset, c)| match c {
        '[' => !line[..offset].ends_with('\u{1b}'),
        c => OPEN_SYMBOLS.contains(&c) || line[offset..].starts_with(OPEN_KEYWORD),
    })?;
    let after_first = start + first.len_utf8();

    Some(match first {
        '[' => (after_first..start + line[start..].find(']')?, "x"),
        '⬜' | '🔲' | '🔳' => (start..after_first, "✅"),
        c if OPEN_SYMBOLS.contains(&c) => (start..after_first, "☑"),
        _ => (start..start + OPEN_KEYWORD.len(), DONE_KEYWORD),
    })
}

/// Like [`tick_checkbox`], but opens a ticked one.
pub(super) fn untick_checkbox(line: &str) -> Option<(Range<usize>, &'static str)> {
    let (start, first) = line.char_indices().find(|&(offset, c)| match c {
        '[' => !line[..offset].ends_with('\u{1b}'),
        c => DONE_SYMBOLS.contains(&c) || line[offset..].starts_with(DONE_KEYWORD),
    })?;
    let after_first = start + first.len_utf8();

    Some(match first {
        '[' => (after_first..start + line[start..].find(']')?, " "),
        '✅' => (start..after_first, "⬜"),
        c if DONE_SYMBOLS.contains(&c) => (start..after_first, "☐"),
        _ => (start..start + DONE_KEYWORD.len(), OPEN_KEYWORD),
    })
}

/// Rewrites lines that a person would read as list items but Markdown doesn't, such as `[ ] title`, `-[ ] title` and
/// `• title`. Line numbers stay the same.
pub(super) fn normalize_list_items(text: &str) -> String {
    let mut normalized = String::with_capacity(text.len());

    for line in text.split_inclusive('\n') {
        let content = line.trim_start_matches([' ', '\t']);
        let indent = &line[..line.len() - content.len()];

        match list_item_text(content) {
            Some(item) => normalized.extend([indent, "- ", item]),
            None => normalized.push_str(line),
        }
    }
    normalized
}

/// Returns what follows the bullet, if the unindented line reads as a list item.
fn list_item_text(line: &str) -> Option<&str> {
    if let Some(rest) = line.strip_prefix(BULLETS)
        && rest.starts_with(' ')
    {
        return Some(rest.trim_start_matches(' '));
    }

    if let Some(rest) = line.strip_prefix(DASHES)
        && parse_checkbox(rest.trim_start()).is_some()
    {
        return Some(rest.trim_start_matches(' '));
    }

    parse_checkbox(line).is_some().then_some(line)
}
