//! Finds the headings, list items and code blocks of a text file.

use std::collections::{HashMap, HashSet};

use super::entries::{is_blank, measure_indent};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Html {
    AsciiDoc,
    Markdown,
    Org,
    Rst,
    /// Plain text, which may borrow the headings of Markdown and reStructuredText.
    Plain,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Text,
    /// The first line of a heading.
    Heading(Heading),
    /// A line that can't be separated from the one above: it continues a heading, code block, comment or front matter.
    Attached,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Heading {
    pub(super) level: usize,
    /// The character that marks or underlines the heading.
    pub(super) mark: char,
    /// The indexes of the line with the title, and of the first line below the heading.
    pub(super) title: usize,
    pub(super) body: usize,
}

/// Returns the role of each line, and one more for the end of the file.
pub(super) fn assign_roles(markup: Html, lines: &[&str]) -> Vec<Role> {
    let mut roles = Vec::with_capacity(lines.len() + 1);
    let mut underline_styles = Vec::new();

    while roles.len() < lines.len() {
        let at = roles.len();
        let (role, end) = if let Some(end) = find_verbatim_end(markup, lines, at) {
            (Role::Text, end)
        } else if let Some(heading) = parse_heading(markup, lines, at, &mut underline_styles) {
            (Role::Heading(heading), heading.body)
        } else {
            (Role::Text, at + 1)
        };
        roles.push(role);
        roles.resize(end, Role::Attached);
    }
    roles.resize(lines.len() + 1, Role::Text);
    roles
}

/// Returns the end of the code block, comment or front matter that starts at a line. An unclosed one includes the end
/// of the file.
fn find_verbatim_end(markup: Html, lines: &[&str], at: usize) -> Option<usize> {
    let text = lines[at].trim_start_matches('\u{feff}').trim();
    let find_end = |is_last: &dyn Fn(&str) -> bool| {
        let last = (at + 1..lines.len()).find(|below| is_last(lines[*below].trim()));
        Some(last.unwrap_or(lines.len()) + 1)
    };

    let is_front_matter = at == 0 && matches!(text, "---" | "+++") && markup != Html::Rst;
    let is_delimiter = markup == Html::AsciiDoc && text.len() >= 4 && parse_rule(text).is_some();
    if is_front_matter || is_delimiter {
        return find_end(&|line| line == text);
    }
    if markup == Html::Org && text.to_lowercase().starts_with("#+begin_") {
        return find_end(&|line| line.to_lowercase().starts_with("#+end_"));
    }
    for (open, close) in [("<!--", "-->"), ("<pre", "</pre>")] {
        if text.starts_with(open) && !text.contains(close) {
            return find_end(&|line| line.contains(close));
        }
    }

    // What's left is a fenced code block, which may start a list item.
    let marks: &[char] = match markup {
        Html::Markdown => &['`', '~'],
        Html::Rst => &[],
        _ => &['`'],
    };
    let text = strip_bullet(text).unwrap_or(text);
    let mark = text.chars().next().filter(|mark| marks.contains(mark))?;
    let info = text.trim_start_matches(mark);
    let width = text.len() - info.len();
    if width < 3 || info.contains('`') {
        return None;
    }
    find_end(&|line| line.len() >= width && line.chars().all(|letter| letter == mark))
}

/// How a title is underlined. Outside Markdown, the first style in a file is level 1, the second is level 2, and so on.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Underline {
    mark: char,
    has_overline: bool,
}

/// Reads the heading that starts at a line. `styles` lists the underlines seen so far, and a new one is added to it.
fn parse_heading(markup: Html, lines: &[&str], at: usize, styles: &mut Vec<Underline>) -> Option<Heading> {
    let line = lines[at].trim_start_matches('\u{feff}');
    if let Some(heading) = parse_prefixed_heading(markup, line, at) {
        return Some(heading);
    }

    // Otherwise it has to be a title with a line below it, and perhaps one above.
    let has_overline = markup != Html::Markdown && parse_rule(line).is_some();
    let title = if has_overline { at + 1 } else { at };
    let mark = parse_rule(lines.get(title + 1)?)?;
    if is_blank(lines[title]) || is_item(lines[title]) {
        return None;
    }
    // A title may only be indented if it's between two lines.
    if measure_indent(lines[title]) > 0 && !has_overline {
        return None;
    }

    let level = match (markup, mark) {
        (Html::Markdown, '=') => 1,
        (Html::Markdown, '-') => 2,
        // In plain text, a line of backticks is a code fence.
        (Html::Markdown | Html::AsciiDoc | Html::Org, _) | (Html::Plain, '`') => return None,
        (Html::Rst | Html::Plain, _) => assign_level(Underline { mark, has_overline }, styles),
    };
    Some(Heading {
        level,
        mark,
        title,
        body: title + 2,
    })
}

/// Reads a heading such as `## Title`, `== Title` or `** Title`, depending on the markup.
fn parse_prefixed_heading(markup: Html, line: &str, at: usize) -> Option<Heading> {
    let mark = match markup {
        Html::AsciiDoc => '=',
        Html::Org => '*',
        Html::Markdown | Html::Plain => '#',
        Html::Rst => return None,
    };
    let text = line.trim_start_matches(mark);
    let level = line.len() - text.len();
    let is_heading = (1..=6).contains(&level) && text.starts_with([' ', '\t']);
    is_heading.then_some(Heading {
        level,
        mark,
        title: at,
        body: at + 1,
    })
}

/// Returns the level of an underline. One that's new to the file gets the next deeper level.
fn assign_level(underline: Underline, styles: &mut Vec<Underline>) -> usize {
    if let Some(index) = styles.iter().position(|known| *known == underline) {
        return index + 1;
    }
    styles.push(underline);
    styles.len()
}

/// Returns the character that a line such as `=====` repeats.
fn parse_rule(line: &str) -> Option<char> {
    let text = line.trim_end();
    let mark = text.chars().next().filter(|mark| "=-~^\"'`*+#_./".contains(*mark))?;
    (text.len() >= 3 && text.chars().all(|letter| letter == mark)).then_some(mark)
}

/// Returns whether a line starts a list item, a table row or a link definition.
pub(super) fn is_item(line: &str) -> bool {
    strip_bullet(line).is_some() || parse_label(line).is_some()
}

/// Returns the text of a list item, without its bullet or number.
pub(super) fn strip_bullet(line: &str) -> Option<&str> {
    let text = line.trim_start();
    let rest = match parse_ordinal(text) {
        Some(number) => &text[number.len() + 1..],
        None => text.strip_prefix(['-', '*', '+', '•'])?,
    };
    rest.starts_with([' ', '\t']).then(|| rest.trim())
}

/// Returns the number of a text that starts with `3.` or `3)`.
pub(super) fn parse_ordinal(text: &str) -> Option<&str> {
    let (number, _) = text.trim_start().split_once(['.', ')'])?;
    is_number(number).then_some(number)
}

/// Returns the first cell of a table row, or the label of a link definition.
pub(super) fn parse_label(line: &str) -> Option<&str> {
    let text = line.trim_start();
    if let Some(cells) = text.strip_prefix('|') {
        return Some(cells.split_once('|')?.0);
    }
    if let Some(target) = text.strip_prefix(".. _") {
        return target.split_once(": ").map(|(label, _)| label);
    }
    let (label, rest) = text.strip_prefix('[')?.split_once(']')?;
    rest.starts_with(':').then_some(label)
}

/// Returns whether a heading's title names a version or a date.
///
/// Outside a changelog, a short number after other words is part of a name, as in "OAuth 2.0".
pub(super) fn mentions_release(title: &str, is_in_changelog: bool) -> bool {
    let words = split_words(title);
    if matches!(words.as_slice(), [word] if is_number(word)) {
        return true;
    }

    words.iter().enumerate().any(|(at, word)| {
        // Only a version or a date has three parts.
        let may_be_release = is_in_changelog || at == 0 || word.split(['.', '-']).count() > 2;
        may_be_release && is_release(&words[at..])
    })
}

/// Returns whether a line begins with a version number or a date, as releases do in changelogs without markup.
pub(super) fn starts_with_release(line: &str) -> bool {
    is_release(&split_words(line))
}

fn split_words(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !".-".contains(letter));
    words
        .map(|word| word.trim_matches(['.', '-']).to_lowercase())
        .filter(|word| !word.is_empty())
        .collect()
}

/// Returns whether words start with a release, such as `version 2`, `v2.1` or `2024-05-01`.
fn is_release(words: &[String]) -> bool {
    match words {
        [word, number, ..] if word == "version" || word == "release" => number
            .trim_start_matches('v')
            .starts_with(|letter: char| letter.is_ascii_digit()),
        [word, ..] => is_version_or_date(word),
        [] => false,
    }
}

fn is_version_or_date(word: &str) -> bool {
    let parts = word.trim_start_matches('v').split(['.', '-']);
    let leading_numbers: Vec<_> = parts.take_while(|part| is_number(part)).collect();

    match leading_numbers.as_slice() {
        [] => false,
        // A version such as `v2`.
        [_] if word.starts_with('v') => true,
        // `1.0rc1` counts, but the `2.5x` of "2.5x faster" doesn't.
        [_] => word.contains('.') && word.ends_with(|letter: char| letter.is_ascii_digit()),
        // `1.2` and `2024-05` count, but a range such as `10-20` doesn't.
        [first, ..] => {
            let starts_with_year = first.len() == 4;
            word.contains('.') || starts_with_year
        }
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Finds a list item that `new` adds to `old`, and that is under a different heading in `merged`. Returns the two
/// headings.
///
/// Git reports no conflict when main has meanwhile turned "Unreleased" into a version, so this is worth a warning.
pub(crate) fn find_moved_entry<'a>(old: &str, new: &'a str, merged: &'a str) -> Option<[&'a str; 2]> {
    let known: HashSet<_> = old.lines().collect();
    let mut landed: HashMap<&str, Vec<_>> = HashMap::new();
    for (item, headings) in list_items(merged) {
        landed.entry(item).or_default().push(headings);
    }

    let mut added = list_items(new).into_iter().filter(|(item, _)| !known.contains(item));
    added.find_map(|(item, before)| {
        let places = landed.get(item).filter(|places| !places.contains(&before))?;
        let after = places.first()?;
        // A release changes an outer heading, while the nearest one still says "Fixed".
        let changed = before.iter().zip(after).find(|(one, other)| one != other);
        changed.map(|(one, other)| [*one, *other])
    })
}

/// Returns each list item with the headings that it's under, outermost first and without the document's
/// own title.
fn list_items(text: &str) -> Vec<(&str, Vec<&str>)> {
    let lines: Vec<_> = text.lines().collect();
    let mut open: Vec<Heading> = Vec::new();
    let mut items = Vec::new();

    for (line, role) in lines.iter().zip(assign_roles(Html::Plain, &lines)) {
        if let Role::Heading(heading) = role {
            open.retain(|outer| outer.level < heading.level);
            open.push(heading);
        } else if role == Role::Text && strip_bullet(line).is_some() {
            let has_title = open.len() > 1 && open[0].level == 1 && !is_changelog_section(lines[open[0].title]);
            let headings = if has_title { &open[1..] } else { &open[..] };
            items.push((*line, headings.iter().map(|heading| lines[heading.title]).collect()));
        }
    }
    items
}

pub(super) fn is_changelog_section(title: &str) -> bool {
    mentions_release(title, true) || title.to_lowercase().contains("unreleased")
}
