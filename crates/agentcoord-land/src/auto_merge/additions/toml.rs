//! Joins keys and whole tables in TOML.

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
    start: usize,
    end: usize,
    path: String,
    /// Whether the header is `[[path]]`, which may be repeated.
    is_repeated: bool,
    /// The value of the `name` key, which tells repeated tables apart.
    label: String,
    keys: Vec<Key>,
}

struct Key {
    start: usize,
    end: usize,
    /// The table's path and the first part of the key.
    path: String,
}

impl Table {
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

fn split<'s, 'a>(side: Side<'s, 'a>, scan: &Scan<'a>) -> Option<Addition<'s, 'a>> {
    let tables = list_tables(scan)?;
    // The first table has no header, so it's above any addition.
    let (above, rest) = tables.split_at(1 + tables[1..].partition_point(|table| table.start < side.start));
    let (added, below) = rest.split_at(rest.partition_point(|table| table.start < side.end));
    let current = above.last()?;

    // `[a.b]` belongs to the last `[[a]]` above it, and that could change.
    let repeated: HashSet<_> = tables
        .iter()
        .filter(|table| table.is_repeated)
        .map(|table| table.path.as_str())
        .collect();
    let is_nested = |table: &Table| {
        table
            .path
            .match_indices('.')
            .any(|(dot, _)| repeated.contains(&table.path[..dot]))
    };
    if !added.is_empty() && added.iter().chain(below.first()).any(is_nested) {
        return None;
    }

    let mut addition = Addition::new(side);
    let mut taken: HashSet<_> = above
        .iter()
        .chain(below)
        .filter(|table| !table.is_repeated)
        .map(Table::name)
        .collect();
    for key in &current.keys {
        if key.end <= side.start || key.start >= side.end {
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

fn list_tables(scan: &Scan<'_>) -> Option<Vec<Table>> {
    let boundaries: Vec<_> = (0..scan.lines.len())
        .filter(|at| scan.lines[*at].is_top_level())
        .collect();
    let mut tables = vec![Table::default()];

    for pair in boundaries.windows(2) {
        let start = pair[0];
        let end = pair[1];
        let tokens = scan.tokens_in(start, end);
        match tokens {
            [] => {}
            ["[", ..] => {
                let parts = tokens.iter().filter(|token| !matches!(**token, "[" | "]"));
                let path = parts.map(|part| unquote(part)).collect();
                tables.push(Table {
                    start,
                    end,
                    path,
                    is_repeated: tokens.starts_with(&["[", "["]),
                    ..Table::default()
                });
            }
            [key, "=" | ".", value @ ..] => {
                let table = tables.last_mut()?;
                let path = format!("{}.{}", table.path, unquote(key))
                    .trim_start_matches('.')
                    .to_owned();
                table.keys.push(Key { start, end, path });
                table.end = end;
                if *key == "name" {
                    table.label = unquote(&value.concat()).to_owned();
                }
            }
            _ => return None,
        }
    }
    Some(tables)
}
