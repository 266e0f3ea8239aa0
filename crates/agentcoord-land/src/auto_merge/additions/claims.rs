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

/// A number or an assigned word, and what comes before it on its line. In `NotFound = 404,` the value is `404`,
/// the prefix is `NotFound = `, and the shape has only the `=`.
struct Claim<'a> {
    value: &'a str,
    prefix: &'a str,
    /// The indentation and punctuation of the prefix.
    shape: (usize, String),
}

/// Returns whether both additions claim the same value.
pub(super) fn clash(main: &Addition<'_, '_>, branch: &Addition<'_, '_>, is_prose: bool) -> bool {
    let side = main.side;
    let nearest_first = side.lines[..side.start].iter().rev().chain(&side.lines[side.end..]);
    let existing: Vec<_> = nearest_first.flat_map(|line| find_claims(line, is_prose)).collect();

    let taken: HashMap<_, _> = list_claims(main, is_prose)
        .map(|claim| ((claim.shape, claim.value), claim.prefix))
        .collect();
    list_claims(branch, is_prose).any(|claim| {
        let Some(main_prefix) = taken.get(&(claim.shape.clone(), claim.value)) else {
            return false;
        };
        // If both sides set the same field, such as `version: `, only that field's other values count.
        let is_peer = |other: &&Claim<'_>| {
            other.shape == claim.shape && (*main_prefix != claim.prefix || other.prefix == *main_prefix)
        };
        let peers: Vec<_> = existing.iter().filter(is_peer).take(NEIGHBOURS).collect();

        // If existing lines share a value, or already have this one, then values don't identify anything here.
        let mut seen = HashSet::from([claim.value]);
        !peers.is_empty() && peers.iter().all(|peer| seen.insert(peer.value))
    })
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
    let mut claims = Vec::new();
    let mut start = 0;
    let mut words = 0;
    for part in line.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        let value = part.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        let prefix = &line[..start];
        let rest = &line[start + value.len()..];
        start += part.len();
        if !value.is_empty() {
            words += 1;
        }

        let is_claim = if is_prose {
            words <= LEADING_WORDS && is_number(prefix, value, rest)
        } else {
            is_number(prefix, value, rest) || is_assigned_word(prefix, value, rest)
        };
        if is_claim {
            let marks = prefix
                .chars()
                .filter(|letter| letter.is_ascii_punctuation() && *letter != '_');
            let shape = (measure_indent(line), marks.collect());
            claims.push(Claim { value, prefix, shape });
        }
    }
    claims
}

/// Recognizes `3`, `0x04` and `E003`, unless they're part of a date or a version.
fn is_number(prefix: &str, word: &str, rest: &str) -> bool {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let joiners = ['.', '-', '/', ':'];
    let is_joined = prefix
        .strip_suffix(joiners)
        .is_some_and(|before| before.ends_with(is_digit))
        || rest
            .strip_prefix(joiners)
            .is_some_and(|after| after.starts_with(is_digit));
    let is_version = (rest.starts_with(['"', '\'']) && word.starts_with(is_digit))
        || ["==", ">=", "<=", "~="]
            .iter()
            .any(|operator| prefix.ends_with(operator));

    word.trim_start_matches(char::is_uppercase).starts_with(is_digit) && !is_joined && !is_version
}

/// Recognizes the string in `DELETE = "d"`.
fn is_assigned_word(prefix: &str, word: &str, rest: &str) -> bool {
    let is_value = prefix
        .strip_suffix(['"', '\''])
        .is_some_and(|before| before.trim_end().ends_with(['=', ':']));
    is_value && word.starts_with(char::is_alphabetic) && rest.starts_with(['"', '\''])
}
