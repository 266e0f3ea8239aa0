//! Renders results as tables, for the terminal and for docs/performance.md.
//!
//! The page is written by hand, apart from what's between each table's markers.

use std::cmp::Reverse;

use indexmap::{IndexMap, IndexSet};
use tabled::builder::Builder;
use tabled::settings::Style;

use crate::Outcome;
use crate::results::{Figures, Results};
use crate::table::{Row, Table};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/performance.md");

/// The rows that the page shows, in its order.
pub(crate) const PUBLISHED: [&str; 25] = [
    "workflows-durable/sqlite-callers",
    "workflows-durable/redis-callers",
    "workflows/resume",
    "workflows-models/small",
    "workflows-models/large",
    "workflows-turns/pydantic-ai",
    "celery/enqueue",
    "celery/work",
    "celery/both",
    "queue-redis",
    "queue-bullmq-sqlite",
    "queue-one-slot",
    "library-python/50",
    "library-wake/redis",
    "team-3/by-hand",
    "team-10/by-hand",
    "flow-3/waiting",
    "flow-10/waiting",
    "flow-land/median",
    "program-hook",
    "snapshots-38000/command",
    "program-status-sqlite",
    "prune-memory/completed",
    "outage-killed",
    "outage-hangs",
];

type MeasuredRow<'a> = (&'a Row, &'a Figures);

/// Each machine, with the mark that its rows get.
type Machines<'a> = IndexMap<&'a str, String>;

/// Renders every measured row, with its goal.
pub(crate) fn render_for_terminal(rows: &[(String, Row)], results: &Results) -> String {
    let mut text = String::new();
    for (table, rows) in group_by_table(rows, results) {
        if rows.is_empty() {
            continue;
        }

        let mut builder = Builder::new();
        builder.push_record(table.headers.into_iter().chain(["Ratio", "Goal"]));
        let mut notes = IndexSet::new();
        for (row, figures) in rows {
            notes.extend(row.explain(figures.ratio()));
            let verdict = if row.misses_goal(figures.ratio()) {
                "missed"
            } else {
                "met"
            };
            let goal = row.describe_goal().map(|goal| format!("{goal}: {verdict}"));
            builder.push_record(render_cells(row, figures).into_iter().chain([goal.unwrap_or_default()]));
        }
        text += &format!("\n{}\n", builder.build().with(Style::markdown()));
        for note in notes {
            text += &format!("- {note}\n");
        }
    }
    text
}

/// Regenerates the page's tables, and its list of machines.
pub(crate) fn update(rows: &[(String, Row)], results: &Results) -> Outcome<()> {
    let published = PUBLISHED
        .iter()
        .filter_map(|key| rows.iter().find(|(other, _)| other == key));
    let tables = group_by_table(published, results);
    let machines = list_machines(&tables);

    let mut page = std::fs::read_to_string(PATH)?;
    page = replace_block(&page, "machines", &render_machines(&machines))?;
    for (table, rows) in &tables {
        page = replace_block(&page, table.name, &render_for_page(*table, rows, &machines))?;
    }
    Ok(std::fs::write(PATH, page)?)
}

/// Replaces what's between the markers called `name`.
fn replace_block(page: &str, name: &str, text: &str) -> Outcome<String> {
    let begin = format!("<!-- begin {name} -->");
    let end = format!("<!-- end {name} -->");
    let missing = || format!("docs/performance.md needs `{begin}` and then `{end}`");

    let (before, rest) = page.split_once(&begin).ok_or_else(missing)?;
    let (_, after) = rest.split_once(&end).ok_or_else(missing)?;
    Ok(format!("{before}{begin}\n\n{text}\n{end}{after}"))
}

/// Returns every table, with only the rows that have figures.
fn group_by_table<'a>(
    rows: impl IntoIterator<Item = &'a (String, Row)>,
    results: &'a Results,
) -> Vec<(Table, Vec<MeasuredRow<'a>>)> {
    let mut tables: Vec<(Table, Vec<MeasuredRow<'a>>)> = Vec::new();
    for (key, row) in rows {
        let measured = results.get(key).map(|figures| (row, figures));
        match tables.iter_mut().find(|(table, _)| table.name == row.table.name) {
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
    let mut ratio = format!("{:.digits$}", figures.ratio());
    let [lowest, highest] = [figures.min_ratio, figures.max_ratio].map(|ratio| format!("{ratio:.digits$}"));
    if lowest != highest {
        ratio += &format!(" ({lowest}–{highest})");
    }
    [row.label.clone(), row.unit.format(figures.ours), baseline, ratio]
}

/// Renders a table and its numbered notes.
fn render_for_page(table: Table, rows: &[MeasuredRow<'_>], machines: &Machines<'_>) -> String {
    if rows.is_empty() {
        return "This hasn't been measured yet.\n".to_owned();
    }

    let mut text = format!(
        "| {} | Ratio | Commit |\n|---|---|---|---|---|\n",
        table.headers.join(" | ")
    );
    let mut notes = IndexSet::new();
    for (row, figures) in rows {
        let mut cells = render_cells(row, figures);
        cells[0].push_str(&machines[figures.machine.as_str()]);
        if let Some(note) = row.explain(figures.ratio()) {
            let index = notes.insert_full(note).0;
            cells[0] += &format!(" <sup>{}</sup>", index + 1);
        }
        text += &format!("| {} | `{}` |\n", cells.join(" | "), figures.commit);
    }

    if !notes.is_empty() {
        text.push('\n');
    }
    for (index, note) in notes.iter().enumerate() {
        text += &format!("{}. {note}\n", index + 1);
    }
    text
}

/// Lists the machines that measured the rows. The one with the most rows comes first, and needs no mark.
fn list_machines<'a>(tables: &[(Table, Vec<MeasuredRow<'a>>)]) -> Machines<'a> {
    let mut counts: IndexMap<&'a str, usize> = IndexMap::new();
    for &(_, figures) in tables.iter().flat_map(|(_, rows)| rows) {
        *counts.entry(figures.machine.as_str()).or_default() += 1;
    }
    counts.sort_by_cached_key(|_, count| Reverse(*count));

    let ranked = counts.into_keys().enumerate();
    ranked.map(|(rank, machine)| (machine, "†".repeat(rank))).collect()
}

fn render_machines(machines: &Machines<'_>) -> String {
    let lines = machines.iter().map(|(machine, mark)| {
        if mark.is_empty() {
            format!("- Unmarked rows: {machine}\n")
        } else {
            format!("- Rows marked {mark}: {machine}\n")
        }
    });
    lines.collect()
}
