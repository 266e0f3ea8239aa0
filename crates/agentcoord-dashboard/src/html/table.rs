//! Renders a table. Each row starts with its title, which links to its details.

use agentcoord_util::escape::escape_line;
use agentcoord_views::output::grid::Row;
use agentcoord_views::output::{Grid, Label, Tone};
use maud::{Html, html};

use super::prose::render_prose;
use super::style::{label_class, render_agent, render_agent_link, tone_class};
use crate::view::details_url;

struct Column {
    /// The position of its cell in each row.
    index: usize,
    label: Label,
}

pub(crate) fn render_table(grid: &Grid, rows: &[&Row]) -> Html {
    let columns = choose_columns(grid, rows);
    if columns.is_empty() {
        return Html::default();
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
            tbody { @for row in rows { (render_row(row, &columns)) } }
        }
    }
}

/// Picks the columns that are worth showing, with the title first.
fn choose_columns(grid: &Grid, rows: &[&Row]) -> Vec<Column> {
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
        Label::Priority(_) => has_differing_cells(column, rows),
        _ => rows.iter().any(|row| !row.cells[column.index].is_empty()),
    });
    columns.sort_by_key(|column| Some(column.index) != title_index);
    columns
}

fn has_differing_cells(column: &Column, rows: &[&Row]) -> bool {
    let mut cells = rows.iter().map(|row| &row.cells[column.index]);

    let first = cells.next();
    cells.any(|cell| Some(cell) != first)
}

fn render_row(row: &Row, columns: &[Column]) -> Html {
    // Most rows are plain, and a table may have hundreds.
    let class = (row.tone != Tone::Plain).then(|| tone_class(row.tone));
    let url = row
        .subject
        .as_ref()
        .map(|subject| details_url(subject.row_kind, &subject.id));

    html! {
        tr class=[class] {
            @for (position, column) in columns.iter().enumerate() {
                td class=(label_class(column.label.name())) {
                    @match &url {
                        Some(url) if position == 0 => a href=(url) { (render_cell(row, column)) },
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

fn render_cell(row: &Row, column: &Column) -> Html {
    let text = &row.cells[column.index];

    match column.label {
        Label::Agent(_) if !text.is_empty() => render_agent(text),
        Label::Title(_) | Label::Prose(_) => render_prose(text),
        _ => html! { (escape_line(text)) },
    }
}
