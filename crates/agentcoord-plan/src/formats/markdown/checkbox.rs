//! The marks before the title of an item, and the spellings of items that Markdown does not have.

use pulldown_cmark::HeadingLevel;

/// What the mark of an item says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// `[ ]`: to be done.
    Open,
    /// `[x]`.
    Done,
    /// Another sign between brackets, as of an item that was moved, cancelled or begun.
    Other(String),
}

const OPEN: &[char] = &['☐', '⬜', '◻', '□', '▢', '🔲', '🔳'];
const DONE: &[char] = &['☑', '☒', '✅', '✔', '✓', '🗹'];
/// The word for it, in lists and in Org mode.
const TO_DO: &str = concat!("TO", "DO");
/// Bullets of word processors and chats.
const BULLETS: &[char] = &['•', '◦', '▪', '‣', '●', '○'];
/// Dashes that a word processor makes of a `-`. They begin an item only before a box.
const DASHES: &[char] = &['-', '*', '+', '–', '—', '−', '·'];

/// Returns the mark at the beginning of an item, and its length in bytes.
pub(super) fn of(text: &str) -> Option<(Mark, usize)> {
    let word = |word: &str, mark| {
        let rest = text.strip_prefix(word)?;
        let length = word.len() + usize::from(rest.starts_with(':'));
        rest.starts_with([':', ' ']).then_some((mark, length))
    };
    boxed(text)
        .or_else(|| word(TO_DO, Mark::Open))
        .or_else(|| word("DONE", Mark::Done))
}

/// Returns the box at the beginning of a text, and its length in bytes.
pub(super) fn boxed(text: &str) -> Option<(Mark, usize)> {
    let first = text.chars().next()?;
    if OPEN.contains(&first) || DONE.contains(&first) {
        let mark = if OPEN.contains(&first) { Mark::Open } else { Mark::Done };
        // The selector of the emoji form.
        let selector = text[first.len_utf8()..].chars().next().filter(|c| *c == '\u{fe0f}');
        return Some((mark, first.len_utf8() + selector.map_or(0, char::len_utf8)));
    }
    let (inner, rest) = text.strip_prefix('[')?.split_once(']')?;
    let length = inner.len() + 2;
    let mut signs = inner.chars().filter(|c| !c.is_whitespace());
    let (sign, more) = (signs.next(), signs.next());
    // `[x](address)`, `[x][name]` and `[x]: address` are links.
    if more.is_some() || rest.starts_with(['(', '[', ':']) {
        return None;
    }
    match sign {
        None if inner.chars().count() <= 3 => Some((Mark::Open, length)),
        Some('x' | 'X') => Some((Mark::Done, length)),
        Some(c) if DONE.contains(&c) => Some((Mark::Done, length)),
        // A number refers to a source, and a letter is a label.
        Some(c) if !c.is_alphanumeric() && rest.starts_with(' ') => Some((Mark::Other(c.to_string()), length)),
        _ => None,
    }
}

/// Writes lines as items that a reader takes for items and Markdown does not: `[ ] title`, `-[ ] title`, `• title`. No
/// line is added or removed.
pub(super) fn spelled(text: &str) -> String {
    let mut spelled = String::with_capacity(text.len() + 64);
    for line in text.split_inclusive('\n') {
        let body = line.trim_start_matches([' ', '\t']);
        let bullet = body.chars().next().unwrap_or_default();
        let after = &body[bullet.len_utf8().min(body.len())..];
        let is_item = (BULLETS.contains(&bullet) && after.starts_with(' '))
            || (DASHES.contains(&bullet) && boxed(after.trim_start()).is_some());
        let item = if is_item {
            Some(after.trim_start_matches(' '))
        } else {
            boxed(body).map(|_| body)
        };
        match item {
            Some(item) => {
                spelled.push_str(&line[..line.len() - body.len()]);
                spelled.push_str("- ");
                spelled.push_str(item);
            }
            None => spelled.push_str(line),
        }
    }
    spelled
}

/// Returns the length of the number before the title of a step: a heading such as `Step 2: Add a reader` or `### 2. Add a
/// reader`. Numbers of higher headings are those of chapters.
pub(super) fn step(heading: &str, level: HeadingLevel) -> Option<usize> {
    let is_named = |word: &&&str| {
        heading
            .get(..word.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(word))
    };
    let named = ["step ", "task "].iter().find(is_named).map_or(0, |word| word.len());
    let digits = heading[named..]
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(0);
    let (number, rest) = heading[named..].split_at(digits);
    let title = rest.trim_start_matches([':', ')', '-', '–', '—', ' ']);
    let has_number = number.starts_with(|c: char| c.is_ascii_digit()) && title.len() < rest.len() && !title.is_empty();
    let is_step = named > 0 || (level >= HeadingLevel::H3 && (number.contains('.') || rest.starts_with([')', ':'])));
    (has_number && is_step).then_some(heading.len() - title.len())
}

/// Returns whether a heading says that the plan is below it, beside others about goals and risks.
pub(super) fn is_plan(heading: &str) -> bool {
    const WORDS: &[&str] = &[
        "plan",
        "steps",
        "tasks",
        "todo",
        "backlog",
        "milestones",
        "phase",
        "roadmap",
        "next",
    ];
    heading
        .to_lowercase()
        .split(|c: char| !c.is_alphanumeric())
        .any(|word| WORDS.contains(&word))
}
