//! Parses lists of references, such as `T1, T3-T5 and the login page`.

use super::label::{Label, parse_label};

/// The most labels that a range such as `T001-T020` can stand for.
const MAX_RANGE_LABELS: u32 = 256;

/// Ways of saying that there are no dependencies.
const NOTHING: &[&str] = &["", "none", "nothing", "no", "n/a", "na", "nil", "null"];
/// Words that can surround a reference without changing its meaning.
const FILLERS: &[&str] = &[
    "the",
    "only",
    "both",
    "all",
    "and",
    "completion",
    "of",
    "completing",
    "finishing",
    "complete",
    "completed",
    "done",
    "finished",
    "is",
    "are",
    "being",
    "first",
];
/// Words that start a remark, which ends a list of references.
const REMARK_WORDS: &[&str] = &["which", "but", "so", "as", "because", "since", "then", "not", "can"];

/// What can come between the ends of a range, as in `T1-T5` and `T1 to T5`.
const RANGE_SIGNS: &[&str] = &["-", "–", "...", "..", "…", "to ", "through "];

/// One entry of a list.
#[derive(Debug)]
pub(crate) struct Reference<'a> {
    pub(crate) text: &'a str,
    /// The labels that it starts with. If there are none, it may be a title.
    pub(crate) labels: Vec<Label>,
    /// Whether other words follow the labels, as in `3 retries`.
    pub(crate) has_other_words: bool,
}

/// Splits a list of references into its entries.
pub(crate) fn parse_references(list: &str) -> Vec<Reference<'_>> {
    let mut references = Vec::new();
    let mut kind = String::new();

    for (position, entry) in split_list(list).into_iter().enumerate() {
        let text = trim_fillers(entry);
        let first_word = text.split(' ').next().unwrap_or_default().to_ascii_lowercase();
        if position > 0 && REMARK_WORDS.contains(&first_word.as_str()) {
            break;
        }
        if NOTHING.contains(&first_word.as_str()) {
            continue;
        }

        let (labels, rest) = parse_labels(text, &mut kind);
        references.push(Reference {
            text,
            labels,
            has_other_words: rest.trim_start().starts_with(char::is_alphanumeric),
        });
    }
    references
}

/// Splits a list at its commas and conjunctions, except those in parentheses.
fn split_list(list: &str) -> Vec<&str> {
    let mut entries = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;

    for (offset, c) in list.char_indices() {
        match c {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            // This character is in parentheses, or is part of the separator that was just found.
            _ if depth > 0 || offset < start => {}
            _ => {
                let separators = [",", ";", "&", " + ", " and ", " or "];
                if let Some(separator) = separators.iter().find(|s| list[offset..].starts_with(**s)) {
                    entries.push(&list[start..offset]);
                    start = offset + separator.len();
                }
            }
        }
    }

    entries.push(&list[start..]);
    entries
}

fn trim_fillers(entry: &str) -> &str {
    let is_filler = |word: &str| FILLERS.iter().any(|filler| filler.eq_ignore_ascii_case(word));
    let mut text = entry
        .trim_start_matches(|c: char| !c.is_alphanumeric() && c != '#')
        .trim_end_matches(|c: char| !c.is_alphanumeric() && c != ')');

    while let Some((_, rest)) = text.split_once(' ').filter(|(word, _)| is_filler(word)) {
        text = rest;
    }
    while let Some((rest, _)) = text.rsplit_once(' ').filter(|(_, word)| is_filler(word)) {
        text = rest;
    }
    text
}

/// Parses the labels and ranges at the start of a text. A bare number takes the `kind` of the label before it, as in
/// `Phases 1, 2`.
fn parse_labels<'a>(text: &'a str, kind: &mut String) -> (Vec<Label>, &'a str) {
    let mut labels: Vec<Label> = Vec::new();
    let mut rest = text;

    loop {
        let next = rest.trim_start_matches([' ', '/', '+']);
        // A sign only continues a range if there's a label before it.
        let range_end = if labels.is_empty() {
            None
        } else {
            RANGE_SIGNS.iter().find_map(|&sign| next.strip_prefix(sign))
        };
        let Some((mut label, after)) = parse_label(range_end.unwrap_or(next).trim_start()) else {
            return (labels, rest);
        };

        if label.is_bare() {
            label.kind.clone_from(kind);
        }
        kind.clone_from(&label.kind);

        if range_end.is_some()
            && let Some(first) = labels.last()
        {
            let Some(between) = labels_between(first, &label) else {
                // Half a range would be a misreading, so the caller gets to report all of it.
                return (Vec::new(), text);
            };
            labels.extend(between);
        }
        labels.push(label);
        rest = after;
    }
}

/// The labels strictly between two others that only differ in their last component.
fn labels_between(first: &Label, last: &Label) -> Option<Vec<Label>> {
    let (&from, stem) = first.number.split_last()?;
    let (&to, last_stem) = last.number.split_last()?;

    let is_same_series = first.kind == last.kind && stem == last_stem;
    let is_plausible = from < to && to - from < MAX_RANGE_LABELS;
    if !is_same_series || !is_plausible {
        return None;
    }

    let label = |component| Label {
        kind: first.kind.clone(),
        number: [stem, &[component]].concat(),
    };
    Some((from + 1..to).map(label).collect())
}
