//! Finds additions that claim the same number or value, as when each side takes the next free migration number.
//!
//! Sharing a number is often harmless, so the file has to show that it identifies something: the nearest lines of the
//! same shape each have a different one.

use std::collections::{HashMap, HashSet};

use super::entries::{Addition, measure_indent};

/// How many of the existing values are compared.
const NEIGHBOURS: usize = 2;
/// In prose, a number only identifies an entry if it's among the first words, as in `ADR 7`.
const LEADING_WORDS: usize = 2;
/// What joins the numbers of a date, a time or a version, as in `2024-05-01`, `12:30` and `1.2`.
const NUMBER_JOINERS: [char; 4] = ['.', '-', '/', ':'];
/// What comes before the version in a requirement such as `flask>=3`.
const VERSION_OPERATORS: [&str; 4] = ["==", ">=", "<=", "~="];
const QUOTES: [char; 2] = ['"', '\''];

/// A number or an assigned word that may identify its line. In `NotFound = 404,` the value is `404`, and the prefix is
/// `NotFound = `.
struct Claim<'a> {
    value: &'a str,
    prefix: &'a str,
    shape: Shape,
}

/// What the prefixes of similar lines have in common. For example, `NotFound = ` and `Gone = ` have the same shape.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Shape {
    indent: usize,
    /// The prefix's punctuation, apart from the underscores in names.
    punctuation: String,
}

/// Returns whether both additions claim the same value.
pub(super) fn clash(main: &Addition<'_, '_>, branch: &Addition<'_, '_>, is_prose: bool) -> bool {
    // The lines above the addition come first, starting with the nearest. Then come those below it.
    let side = main.side;
    let existing_lines = side.lines[..side.start].iter().rev().chain(&side.lines[side.end..]);
    let existing: Vec<_> = existing_lines.flat_map(|line| find_claims(line, is_prose)).collect();

    let main_prefixes: HashMap<_, _> = list_claims(main, is_prose)
        .map(|claim| ((claim.shape, claim.value), claim.prefix))
        .collect();

    list_claims(branch, is_prose).any(|claim| match main_prefixes.get(&(claim.shape.clone(), claim.value)) {
        Some(main_prefix) => is_identifier(&claim, main_prefix, &existing),
        None => false,
    })
}

/// Returns whether the `existing` lines show that a value has to be unique. Main has claimed the same value, after
/// `main_prefix`.
fn is_identifier(claim: &Claim<'_>, main_prefix: &str, existing: &[Claim<'_>]) -> bool {
    // If both sides set the same field, such as `version: `, only that field's other values count.
    let is_same_field = main_prefix == claim.prefix;
    let is_peer = |other: &&Claim<'_>| other.shape == claim.shape && (!is_same_field || other.prefix == claim.prefix);
    let peers: Vec<_> = existing.iter().filter(is_peer).take(NEIGHBOURS).collect();
    if peers.is_empty() {
        return false;
    }

    // If existing lines share a value, or already have this one, then values don't identify anything here.
    let values: HashSet<&str> = peers.iter().map(|peer| peer.value).collect();
    values.len() == peers.len() && !values.contains(claim.value)
}

/// Lists the claims in an addition, except for those in the bodies of its definitions.
fn list_claims<'a>(addition: &Addition<'_, 'a>, is_prose: bool) -> impl Iterator<Item = Claim<'a>> {
    let items = addition.items.iter().flat_map(|item| &item.lines);
    let blocks = addition.blocks.iter().flat_map(|block| &block.lines);
    items
        .chain(blocks.filter(|line| measure_indent(line) == 0))
        .flat_map(move |line| find_claims(line, is_prose))
}

/// Lists the numbers on a line and, outside prose, the words that it assigns.
fn find_claims(line: &str, is_prose: bool) -> Vec<Claim<'_>> {
    let words = split_words(line);
    if is_prose {
        words
            .take(LEADING_WORDS)
            .filter(Word::is_number)
            .map(Word::into_claim)
            .collect()
    } else {
        words
            .filter(|word| word.is_number() || word.is_assigned_string())
            .map(Word::into_claim)
            .collect()
    }
}

/// A run of letters and digits, with the text before and after it on its line.
struct Word<'a> {
    before: &'a str,
    text: &'a str,
    after: &'a str,
}

fn split_words(line: &str) -> impl Iterator<Item = Word<'_>> {
    let is_separator = |letter: char| !letter.is_alphanumeric();
    let mut start = 0;

    // Each part is a word and the separator that follows it. Between two separators, the word is empty.
    let words = line.split_inclusive(is_separator).map(move |part| {
        let text = part.trim_end_matches(is_separator);
        let word = Word {
            before: &line[..start],
            text,
            after: &line[start + text.len()..],
        };
        start += part.len();
        word
    });
    words.filter(|word| !word.text.is_empty())
}

impl<'a> Word<'a> {
    /// Recognizes `3`, `0x04` and `E003`, unless they're part of a date or a version.
    fn is_number(&self) -> bool {
        let is_numeric = self.text.trim_start_matches(char::is_uppercase).starts_with(is_digit);
        is_numeric && !self.is_joined_to_number() && !self.is_version()
    }

    /// Recognizes each part of `2024-05-01` or `1.2`.
    fn is_joined_to_number(&self) -> bool {
        let previous = self.before.strip_suffix(NUMBER_JOINERS);
        let next = self.after.strip_prefix(NUMBER_JOINERS);
        previous.is_some_and(|text| text.ends_with(is_digit)) || next.is_some_and(|text| text.starts_with(is_digit))
    }

    /// Recognizes a version that has only one part, as in `serde = "1"` or `flask>=3`.
    fn is_version(&self) -> bool {
        let ends_string = self.text.starts_with(is_digit) && self.after.starts_with(QUOTES);
        ends_string || VERSION_OPERATORS.iter().any(|operator| self.before.ends_with(operator))
    }

    /// Recognizes the `d` in `DELETE = "d"` or `delete: "d"`.
    fn is_assigned_string(&self) -> bool {
        let Some(before_quote) = self.before.strip_suffix(QUOTES) else {
            return false;
        };
        let is_assigned = before_quote.trim_end().ends_with(['=', ':']);
        is_assigned && self.text.starts_with(char::is_alphabetic) && self.after.starts_with(QUOTES)
    }

    fn into_claim(self) -> Claim<'a> {
        let is_punctuation = |letter: &char| letter.is_ascii_punctuation() && *letter != '_';
        let shape = Shape {
            indent: measure_indent(self.before),
            punctuation: self.before.chars().filter(is_punctuation).collect(),
        };
        Claim {
            value: self.text,
            prefix: self.before,
            shape,
        }
    }
}

fn is_digit(letter: char) -> bool {
    letter.is_ascii_digit()
}
