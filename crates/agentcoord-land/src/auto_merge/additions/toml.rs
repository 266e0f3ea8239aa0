//! Joins keys and whole tables in TOML.
//!
//! An addition may first add keys to the table that it starts in, and then add tables of its own.

use std::collections::HashSet;

use super::entries::{Addition, Side};
use super::order::{self, ListStyle, Usual};
use super::scan::{Scan, unquote};

const STYLE: ListStyle = ListStyle {
    is_item: |line| line.contains('=') && !line.trim_start().starts_with('#'),
    is_positional: false,
    is_prose: false,
};

/// A table header with the keys below it. The keys at the top of the file form a table without a header.
#[derive(Default)]
struct Table {
    /// The table's lines are `start..end`, from its header to its last key.
    start: usize,
    end: usize,
    /// The header without its brackets and quotes, such as `profile.release`.
    path: String,
    /// Whether the header is `[[path]]`, which may be repeated.
    is_repeated: bool,
    /// The value of the `name` key, which tells repeated tables apart.
    label: String,
    keys: Vec<Key>,
}

/// A key with its value, on the lines `start..end`.
struct Key {
    start: usize,
    end: usize,
    /// The table's path and the first part of the key. Under `[dependencies]`, both `serde = "1"` and
    /// `serde.workspace = true` have the path `dependencies.serde`.
    path: String,
}

impl Table {
    /// Starts a table from the tokens of a header such as `[a.b]` or `[[a]]`, which is on the lines `start..end`.
    fn from_header(tokens: &[&str], start: usize, end: usize) -> Self {
        let parts = tokens.iter().filter(|token| !matches!(**token, "[" | "]"));
        Self {
            start,
            end,
            path: parts.map(|part| unquote(part)).collect(),
            is_repeated: tokens.starts_with(&["[", "["]),
            ..Self::default()
        }
    }

    /// Adds a key that's on the lines `start..end`.
    fn push_key(&mut self, key: &str, value: &[&str], start: usize, end: usize) {
        // At the top of the file, there's no table's path to put in front of the key.
        let path = format!("{}.{}", self.path, unquote(key))
            .trim_start_matches('.')
            .to_owned();
        self.keys.push(Key { start, end, path });
        self.end = end;

        if key == "name" {
            self.label = unquote(&value.concat()).to_owned();
        }
    }

    /// Returns whether this is a subtable of one of the `parents`, as `[a.b]` and `[a.b.c]` are of `a`.
    fn is_inside_any(&self, parents: &HashSet<&str>) -> bool {
        let mut ancestors = self.path.match_indices('.').map(|(dot, _)| &self.path[..dot]);
        ancestors.any(|ancestor| parents.contains(ancestor))
    }

    /// Returns the name that the other side's tables mustn't have.
    fn name(&self) -> String {
        if self.is_repeated {
            format!("{} {}", self.path, self.label)
        } else {
            self.path.clone()
        }
    }
}

pub(super) fn join<'a>(sides: [Side<'_, 'a>; 2], scans: &[Scan<'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    order::join([split(sides[0], &scans[0])?, split(sides[1], &scans[1])?], STYLE, usual)
}

/// Splits an addition into keys and tables. Returns `None` if it cuts through one, or reuses a name.
fn split<'s, 'a>(side: Side<'s, 'a>, scan: &Scan<'a>) -> Option<Addition<'s, 'a>> {
    let tables = list_tables(scan)?;

    // The first table has no header, so it's above any addition.
    let headers_above = tables[1..].partition_point(|table| table.start < side.start);
    let (above, rest) = tables.split_at(1 + headers_above);
    let (added, below) = rest.split_at(rest.partition_point(|table| table.start < side.end));
    if may_change_parent(&tables, added, below.first()) {
        return None;
    }

    // A repeated table doesn't take its name, because the file may have any number of them.
    let existing = above.iter().chain(below);
    let mut taken: HashSet<_> = existing.filter(|table| !table.is_repeated).map(Table::name).collect();

    let mut addition = Addition::new(side);
    let current_table = above.last()?;
    for key in &current_table.keys {
        let is_existing = key.end <= side.start || key.start >= side.end;
        if is_existing {
            taken.insert(key.path.clone());
        } else {
            addition.push_item(key.start, key.end, vec![key.path.clone()])?;
        }
    }
    for table in added {
        addition.push_block(table.start, table.end, vec![table.name()])?;
    }
    addition.finish(&taken)
}

/// Returns whether one of the `added` tables, or the `next` one below them, could end up under a different parent.
/// `[a.b]` belongs to the last `[[a]]` above it, and after the merge that could be one from the other side.
fn may_change_parent(all: &[Table], added: &[Table], next: Option<&Table>) -> bool {
    if added.is_empty() {
        return false;
    }

    let repeated: HashSet<&str> = all
        .iter()
        .filter(|table| table.is_repeated)
        .map(|table| table.path.as_str())
        .collect();
    added.iter().chain(next).any(|table| table.is_inside_any(&repeated))
}

/// Lists a file's tables, starting with the one that has no header. Returns `None` for syntax that we don't know.
fn list_tables(scan: &Scan<'_>) -> Option<Vec<Table>> {
    // A header or a key runs from one top-level line to the next, since an array or a string can span several lines.
    let boundaries: Vec<_> = (0..scan.lines.len())
        .filter(|at| scan.lines[*at].is_top_level())
        .collect();
    let mut tables = vec![Table::default()];

    for pair in boundaries.windows(2) {
        let start = pair[0];
        let end = pair[1];
        let tokens = scan.tokens_in(start, end);
        match tokens {
            // A blank line or a comment.
            [] => {}
            ["[", ..] => tables.push(Table::from_header(tokens, start, end)),
            [key, "=" | ".", value @ ..] => tables.last_mut()?.push_key(key, value, start, end),
            _ => return None,
        }
    }
    Some(tables)
}
