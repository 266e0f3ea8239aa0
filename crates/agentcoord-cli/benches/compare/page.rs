//! Renders results as tables, for the terminal and for docs/performance.md.
//!
//! The page is written by hand, apart from what's between each table's markers.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexSet;
use tabled::builder::Builder;
use tabled::settings::Style;

use crate::Outcome;
use crate::results::{Figures, Results};
use crate::table::{Row, Table};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/performance.md");

type MeasuredRow<'a> = (&'a Row, &'a Figures);

/// Renders every measured row, with its goal.
pub(crate) fn render_for_terminal(rows: &[(String, Row)], results: &Results) -> String {
    let mut text = String::new();
    for (table, rows) in group_by_table(rows, results) {
        if rows.is_empty() {
            continue;
        }

        let mut builder = Builder::new();
        builder.push_record(table.headers.into_iter().chain(["Ratio", "Goal"]));
        for (row, figures) in rows {
            let verdict = if row.misses_goal(figures.ratio()) {
                "missed"
            } else {
                "met"
            };
            let goal = row.describe_goal().map(|goal| format!("{goal}: {verdict}"));
            builder.push_record(render_cells(row, figures).into_iter().chain([goal.unwrap_or_default()]));
        }
        text += &format!("\n{}\n", builder.build().with(Style::markdown()));
    }
    text
}

/// Regenerates the tables on the page.
pub(crate) fn update(rows: &[(String, Row)], results: &Results) -> Outcome<()> {
    let mut page = std::fs::read_to_string(PATH)?;

    for (table, mut rows) in group_by_table(rows, results) {
        rows.retain(|(row, _)| !row.is_minor);

        let begin = format!("<!-- begin {} -->\n", table.name);
        let end = format!("<!-- end {} -->", table.name);
        let missing = || format!("docs/performance.md needs `{}` and then `{end}`", begin.trim());
        let (before, rest) = page.split_once(&begin).ok_or_else(missing)?;
        let (_, after) = rest.split_once(&end).ok_or_else(missing)?;
        page = [before, &begin, &render_for_page(table, &rows), &end, after].concat();
    }

    Ok(std::fs::write(PATH, page)?)
}

/// Returns every table, with only the rows that have figures.
fn group_by_table<'a>(rows: &'a [(String, Row)], results: &'a Results) -> Vec<(Table, Vec<MeasuredRow<'a>>)> {
    let mut tables: Vec<(Table, Vec<MeasuredRow<'a>>)> = Vec::new();
    for (key, row) in rows {
        let measured = results.get(key).map(|figures| (row, figures));
        match tables.iter_mut().find(|(table, _)| *table == row.table) {
            Some((_, rows)) => rows.extend(measured),
            None => tables.push((row.table, Vec::from_iter(measured))),
        }
    }
    tables
}

fn render_cells(row: &Row, figures: &Figures) -> [String; 4] {
    let mut baseline = row.unit.format(figures.baseline);
    if let Some(words) = row.baseline {
        baseline = format!("{baseline} {words}");
    }

    let digits = if figures.ratio() < 0.01 { 3 } else { 2 };
    let ratio = format!(
        "{:.digits$} ({:.digits$}–{:.digits$})",
        figures.ratio(),
        figures.min_ratio,
        figures.max_ratio
    );
    [row.label.clone(), row.unit.format(figures.ours), baseline, ratio]
}

/// Renders a table, its numbered notes, and when and where it was measured.
fn render_for_page(table: Table, rows: &[MeasuredRow<'_>]) -> String {
    if rows.is_empty() {
        return "\nThis hasn't been measured yet.\n\n".to_owned();
    }

    let mut text = format!("\n| {} | Ratio |\n|---|---|---|---|\n", table.headers.join(" | "));
    let mut notes = IndexSet::new();
    for (row, figures) in rows {
        let mut cells = render_cells(row, figures);
        if let Some(note) = row.explain(figures.ratio()) {
            let index = notes.insert_full(note).0;
            cells[0] += &format!(" <sup>{}</sup>", index + 1);
        }
        text += &format!("| {} |\n", cells.join(" | "));
    }

    if !notes.is_empty() {
        text.push('\n');
    }
    for (index, note) in notes.iter().enumerate() {
        text += &format!("{}. {note}\n", index + 1);
    }
    format!("{text}\n*{}*\n\n", describe_conditions(rows))
}

/// Says when and where the rows were measured. If they come from different machines, it says which came from which.
fn describe_conditions(rows: &[MeasuredRow<'_>]) -> String {
    let mut machines: BTreeMap<&str, (Vec<String>, BTreeSet<&str>)> = BTreeMap::new();
    for (index, (_, figures)) in rows.iter().enumerate() {
        let (row_numbers, dates) = machines.entry(&figures.machine).or_default();
        row_numbers.push((index + 1).to_string());
        dates.insert(&figures.date);
    }

    let sentences = machines.iter().map(|(machine, (row_numbers, dates))| {
        let subject = match row_numbers.as_slice() {
            _ if machines.len() == 1 => "Measured".to_owned(),
            [number] => format!("Row {number} was measured"),
            numbers => format!("Rows {} were measured", numbers.join(", ")),
        };
        let dates = dates.iter().copied().collect::<Vec<_>>().join(" and ");
        format!("{subject} on {dates}, using {machine}.")
    });
    sentences.collect::<Vec<_>>().join(" ")
}
