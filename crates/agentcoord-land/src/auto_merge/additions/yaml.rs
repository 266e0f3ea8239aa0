//! Joins sequence items and mapping keys in YAML.

use std::collections::HashSet;

use super::entries::{Addition, Side, is_blank, measure_indent};
use super::order::{self, ListStyle, Usual};
use super::scan::unquote;

/// The position and kind of the entries in a collection.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Shape {
    indent: usize,
    is_sequence: bool,
}

impl Shape {
    fn read(line: &str) -> Self {
        Self {
            indent: measure_indent(line),
            is_sequence: strip_dash(line).is_some(),
        }
    }

    /// Returns whether a line is part of the entry above it. A key's sequence doesn't have to be indented.
    fn is_continued_by(self, line: &str) -> bool {
        let other = Self::read(line);
        other.indent > self.indent || (other.indent == self.indent && other.is_sequence && !self.is_sequence)
    }
}

pub(super) fn join<'a>(sides: [Side<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    let (_, first) = sides[0].added_lines().find(|(_, line)| has_content(line))?;
    let shape = Shape::read(first);
    if !is_in_collection(&sides[0].lines[..sides[0].start], shape) {
        return None;
    }

    let style = ListStyle {
        is_item: has_content,
        is_positional: shape.is_sequence,
        is_prose: false,
    };
    order::join([split(sides[0], shape)?, split(sides[1], shape)?], style, usual)
}

/// Returns false inside a string or brackets that span several lines. It walks up through the parents of the addition,
/// which are the lines with less and less indentation, and checks that none of them has started a value.
fn is_in_collection(above: &[&str], shape: Shape) -> bool {
    let mut indent = shape.indent;
    for line in above.iter().rev().filter(|line| has_content(line)) {
        if measure_indent(line) >= indent {
            continue;
        }

        if !is_sibling_key(line, indent) && starts_value(line) {
            return false;
        }
        indent = measure_indent(line);
    }
    true
}

/// Returns whether a line such as `- key: value` has its key at `indent`. That key is a sibling of the lines that are
/// aligned with it, not their parent.
fn is_sibling_key(line: &str, indent: usize) -> bool {
    let text = strip_dash(line).unwrap_or(line.trim());
    let column = line.trim_end().len() - text.len();
    column == indent && split_key(text).is_some()
}

/// Returns whether a line starts a value that the lines below it would continue, as `run: |` and `args: [` do. An
/// anchor, a tag or a comment doesn't count, so `base: &defaults # shared` can still be the parent of a collection.
fn starts_value(line: &str) -> bool {
    let text = strip_dash(line).unwrap_or(line.trim());
    let value = split_key(text).map_or(text, |(_, value)| value);

    let mut words = value.split_whitespace().take_while(|word| !word.starts_with('#'));
    words.any(|word| !word.starts_with(['&', '!']))
}

/// Splits an addition into entries of one shape. Returns `None` unless they're all whole, and their keys are new.
fn split<'s, 'a>(side: Side<'s, 'a>, shape: Shape) -> Option<Addition<'s, 'a>> {
    // Comments are skipped, unless they're indented below an entry. There they may be part of a long string.
    let is_relevant = |line: &str| has_content(line) || (!is_blank(line) && shape.is_continued_by(line));
    let below = &side.lines[side.end..];
    // An existing line that continues the last added entry would end up below whichever side comes last.
    let next_line = below.iter().find(|line| is_relevant(line));
    if next_line.is_some_and(|line| shape.is_continued_by(line)) {
        return None;
    }

    // The range of lines of each added entry.
    let mut spans: Vec<(usize, usize)> = Vec::new();
    for (at, line) in side.added_lines().filter(|(_, line)| is_relevant(line)) {
        if Shape::read(line) == shape {
            spans.push((at, at + 1));
        } else if shape.is_continued_by(line) {
            spans.last_mut()?.1 = at + 1;
        } else {
            return None;
        }
    }

    let mut addition = Addition::new(side);
    for (head, end) in spans {
        addition.push_item(head, end, name_entry(&side.lines[head..end])?)?;
    }

    let mut taken = HashSet::new();
    if !shape.is_sequence {
        taken.extend(list_keys(side.lines[..side.start].iter().rev(), shape));
        taken.extend(list_keys(below.iter(), shape));
    }
    addition.finish(&taken)
}

/// Returns the keys of a mapping, up to where it ends.
fn list_keys<'l>(lines: impl Iterator<Item = &'l &'l str>, shape: Shape) -> Vec<String> {
    let lines = lines.filter(|line| has_content(line));
    let inside = lines.take_while(|line| measure_indent(line) >= shape.indent && !line.starts_with("---"));
    let keys = inside
        .filter(|line| Shape::read(line) == shape)
        .filter_map(|line| split_key(line.trim()));
    keys.map(|(key, _)| key.to_owned()).collect()
}

/// A mapping's entry is known by its key. A sequence item is known by its first line, and by its own `name` or `id`.
fn name_entry(lines: &[&str]) -> Option<Vec<String>> {
    let (head, body) = lines.split_first()?;
    let Some(text) = strip_dash(head) else {
        return split_key(head.trim()).map(|(key, _)| vec![key.to_owned()]);
    };

    // The item's own fields are aligned with the text after its dash. Deeper ones belong to nested values.
    let column = head.trim_end().len() - text.len();
    let fields = body
        .iter()
        .filter(|line| measure_indent(line) == column)
        .map(|line| line.trim());
    let labels = fields
        .chain([text])
        .filter_map(split_key)
        .filter(|(key, _)| matches!(*key, "name" | "id"));
    let mut names: Vec<_> = labels
        .map(|(key, value)| format!("{key}: {}", unquote(value)))
        .collect();

    // `- KEY=value` sets a variable, so it's known by `KEY` alone.
    let variable = text
        .split_once('=')
        .map(|(name, _)| name)
        .filter(|name| !name.contains(' '));
    names.push(unquote(variable.unwrap_or(text)).to_owned());
    Some(names)
}

/// Splits `key: value` or `key:` into the key and the value, which may be empty.
fn split_key(text: &str) -> Option<(&str, &str)> {
    let (key, value) = text.split_once(": ").or_else(|| Some((text.strip_suffix(':')?, "")))?;
    // Flow collections, complex keys and merge keys aren't plain names.
    if key.starts_with(['{', '[', '?', '<']) {
        return None;
    }
    Some((unquote(key.trim()), value.trim()))
}

/// Returns the text after the dash, if a line starts a sequence item.
fn strip_dash(line: &str) -> Option<&str> {
    let rest = line.trim().strip_prefix('-')?;
    (rest.is_empty() || rest.starts_with(' ')).then(|| rest.trim_start())
}

fn has_content(line: &str) -> bool {
    !is_blank(line) && !line.trim_start().starts_with('#')
}
