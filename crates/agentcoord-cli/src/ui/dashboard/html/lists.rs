//! Lists of agents and tasks, the most urgent rows first.

use std::collections::HashMap;

use maud::Markup;
use serde_json::Value;

use super::table;
use crate::clock::moment;
use crate::output::grid::Row;
use crate::output::{Answer, Grid, Stamp};

/// The states of an agent with a session, the most urgent first.
pub(super) const STATES: [&str; 6] = ["silent", "stuck", "waiting", "active", "busy", "idle"];
/// The states of tasks, in the order of their groups.
const GROUPS: [&str; 9] = [
    "failed",
    "dead",
    "in progress",
    "claimed",
    "pending",
    "blocked",
    "scheduled",
    "completed",
    "cancelled",
];

pub(super) fn agents(grid: &Grid, mut rows: Vec<&Row>, most: usize) -> Markup {
    let state = place(grid, "STATE");
    rows.sort_by_key(|row| {
        STATES
            .iter()
            .position(|known| *known == row.cells[state])
            .unwrap_or(STATES.len())
    });
    table::of(grid, &rows[..rows.len().min(most)])
}

/// Returns tasks, grouped by state, and those that are scheduled by their start.
pub(super) fn tasks(answer: &dyn Answer, grid: &Grid, mut rows: Vec<&Row>) -> Markup {
    let (starts, status) = (starts(answer), place(grid, "STATUS"));
    // A state may be followed by details, as in `blocked, 1 lost`.
    let state = |row: &Row| row.cells[status].split(',').next().unwrap_or_default().to_owned();
    let rank = |row: &Row| {
        GROUPS
            .iter()
            .position(|known| *known == state(row))
            .unwrap_or(GROUPS.len())
    };
    let start = |row: &Row| starts.get(&row.cells[0]).filter(|_| state(row) == "scheduled").copied();
    let name =
        |row: &Row| start(row).map_or_else(|| state(row), |start| format!("scheduled, starts {}", start.ahead()));
    rows.sort_by_key(|row| (rank(row), start(row)));
    let groups = rows
        .chunk_by(|a, b| name(a) == name(b))
        .map(|rows| (name(rows[0]), rows))
        .collect::<Vec<_>>();
    table::grouped(
        grid,
        &groups
            .iter()
            .map(|(name, rows)| (Some(name.as_str()), *rows))
            .collect::<Vec<_>>(),
    )
}

/// Returns when tasks can start, by id.
fn starts(answer: &dyn Answer) -> HashMap<String, Stamp> {
    let start = |line: String| {
        let task: Value = serde_json::from_str(&line).ok()?;
        // The table has only times for people, such as `in 5m`, which cannot be sorted.
        let at = task["retry_at"].as_str().or(task["not_before"].as_str())?;
        Some((task["id"].as_str()?.to_owned(), moment::exact(at).ok()?))
    };
    answer
        .lines()
        .and_then(Result::ok)
        .unwrap_or_default()
        .into_iter()
        .filter_map(start)
        .collect()
}

fn place(grid: &Grid, column: &str) -> usize {
    grid.columns(usize::MAX)
        .iter()
        .find(|(_, name)| *name == column)
        .map_or(0, |(i, _)| *i)
}
