//! Tables. A row is a link, and its title comes first.

use agentcoord::escape::escape_line;
use maud::{Markup, html};

use super::html;
use super::view::address;
use crate::output::Grid;
use crate::output::grid::Row;

/// Columns with names of agents.
const AGENTS: [&str; 5] = ["NAME", "HOLDER", "AGENT", "CLAIMED BY", "BY"];
/// Columns that say what a row is about. Beside one, the id says nothing.
const TITLES: [&str; 2] = ["TITLE", "WHAT"];

pub(super) fn of(grid: &Grid, rows: &[&Row]) -> Markup {
    grouped(grid, &[(None, rows)])
}

/// Returns rows of a table in groups, each below its name. Columns that say nothing are left out.
pub(super) fn grouped(grid: &Grid, groups: &[(Option<&str>, &[&Row])]) -> Markup {
    let mut columns = grid.columns(usize::MAX);
    let title = columns.iter().find(|(_, name)| TITLES.contains(name)).map(|(i, _)| *i);
    let rows = || {
        groups
            .iter()
            .flat_map(|(name, rows)| rows.iter().map(|row| (*name, *row)))
    };
    let says_something = |i: usize, name: &str| match name {
        "ID" => title.is_none(),
        "PRIO" => rows().any(|(_, row)| row.cells[i] != rows().next().map_or("", |(_, first)| &first.cells[i])),
        // The name of a group says what this column would repeat in each row.
        _ => {
            rows().any(|(group, row)| !row.cells[i].is_empty() && !group.unwrap_or_default().starts_with(&row.cells[i]))
        }
    };
    columns.retain(|(i, name)| says_something(*i, name));
    columns.sort_by_key(|(i, _)| Some(*i) != title);
    html! {
        @if !columns.is_empty() {
            table {
                thead { tr { @for (_, name) in &columns { th class=(html::name(name)) scope="col" { (name.to_lowercase()) } } } }
                @for (name, rows) in groups {
                    tbody {
                        @if let Some(name) = name {
                            tr.group { th colspan=(columns.len()) scope="rowgroup" { (escape_line(name)) " " b { (rows.len()) } } }
                        }
                        @for row in *rows {
                            tr class=(html::class(row.tone)) {
                                @for (place, (i, name)) in columns.iter().enumerate() {
                                    td class=(html::name(name)) { (cell(row, &row.cells[*i], name, place == 0)) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn cell(row: &Row, cell: &str, column: &str, is_first: bool) -> Markup {
    let shown = html! {
        @if cell.is_empty() {} @else if AGENTS.contains(&column) { (html::agent(cell)) } @else { (escape_line(cell)) }
    };
    match &row.subject {
        Some(about) if is_first => html! { a href=(address(about.opens, &about.id)) { (shown) } },
        _ => shown,
    }
}
