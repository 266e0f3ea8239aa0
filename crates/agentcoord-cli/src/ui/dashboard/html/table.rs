//! Renders a table. Each row starts with its title, which links to its details.

use agentcoord_util::escape::escape_line;
use maud::{Markup, html};

use super::prose::render_prose;
use super::style::{label_class, render_agent, render_agent_link, tone_class};
use crate::output::grid::Row;
use crate::output::{Grid, Label, Tone};
use crate::ui::dashboard::view::details_url;

/// Consecutive rows under an optional heading.
pub(super) struct RowGroup<'a> {
    pub(super) heading: Option<String>,
    pub(super) rows: &'a [&'a Row],
}

struct Column {
    /// The position of its cell in each row.
    index: usize,
    label: Label,
}

pub(in crate::ui::dashboard) fn render_table(grid: &Grid, rows: &[&Row]) -> Markup {
    render_grouped_table(grid, &[RowGroup { heading: None, rows }])
}

pub(super) fn render_grouped_table(grid: &Grid, groups: &[RowGroup<'_>]) -> Markup {
    let columns = choose_columns(grid, groups);
    if columns.is_empty() {
        return Markup::default();
    }

    html! {
        table {
            thead {
                tr {
                    @for column in &columns {
                        th class=(label_class(column.label.name())) scope="col" { (column.label.name().to_lowercase()) }
                    }
                }
            }
            @for group in groups { (render_group(group, &columns)) }
        }
    }
}

/// Picks the columns that are worth showing, with the title first.
fn choose_columns(grid: &Grid, groups: &[RowGroup<'_>]) -> Vec<Column> {
    let mut columns: Vec<Column> = grid
        .columns(usize::MAX)
        .into_iter()
        .map(|(index, label)| Column { index, label })
        .collect();
    let title_index = columns
        .iter()
        .find(|column| column.label.is_title())
        .map(|column| column.index);

    columns.retain(|column| match column.label {
        // Next to a title, the ID adds nothing.
        Label::Id(_) => title_index.is_none(),
        Label::Priority(_) => has_differing_cells(column, groups),
        _ => groups.iter().any(|group| says_more_than_heading(column, group)),
    });
    columns.sort_by_key(|column| Some(column.index) != title_index);
    columns
}

fn has_differing_cells(column: &Column, groups: &[RowGroup<'_>]) -> bool {
    let mut cells = groups
        .iter()
        .flat_map(|group| group.rows)
        .map(|row| &row.cells[column.index]);

    let first = cells.next();
    cells.any(|cell| Some(cell) != first)
}

/// Whether any of the group's cells in this column has text that the group's heading doesn't already start with.
fn says_more_than_heading(column: &Column, group: &RowGroup<'_>) -> bool {
    let heading = group.heading.as_deref().unwrap_or_default();
    group
        .rows
        .iter()
        .any(|row| !heading.starts_with(&row.cells[column.index]))
}

fn render_group(group: &RowGroup<'_>, columns: &[Column]) -> Markup {
    html! {
        tbody {
            @if let Some(heading) = &group.heading {
                tr.group {
                    th colspan=(columns.len()) scope="rowgroup" { (escape_line(heading)) " " b { (group.rows.len()) } }
                }
            }
            @for row in group.rows { (render_row(row, columns)) }
        }
    }
}

fn render_row(row: &Row, columns: &[Column]) -> Markup {
    // Most rows are plain, and a table may have hundreds.
    let class = (row.tone != Tone::Plain).then(|| tone_class(row.tone));

    html! {
        tr class=[class] {
            @for (position, column) in columns.iter().enumerate() {
                td class=(label_class(column.label.name())) {
                    @match &row.subject {
                        Some(subject) if position == 0 => {
                            a href=(details_url(subject.show_command, &subject.id)) { (render_cell(row, column)) }
                        }
                        _ if matches!(column.label, Label::Agent(_)) && !row.cells[column.index].is_empty() => {
                            (render_agent_link(&row.cells[column.index]))
                        }
                        _ => (render_cell(row, column)),
                    }
                }
            }
        }
    }
}

fn render_cell(row: &Row, column: &Column) -> Markup {
    let text = &row.cells[column.index];

    match column.label {
        Label::Agent(_) if !text.is_empty() => render_agent(text),
        Label::Title(_) | Label::Prose(_) => render_prose(text),
        _ => html! { (escape_line(text)) },
    }
}
