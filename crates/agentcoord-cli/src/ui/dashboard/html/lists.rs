//! Renders the lists of agents and tasks, with the most urgent rows first.

use std::collections::HashMap;

use agentcoord::task_state::TaskState;
use maud::Markup;
use serde_json::Value;

use super::table::{RowGroup, render_grouped_table, render_table};
use crate::clock::moment;
use crate::output::grid::Row;
use crate::output::{Answer, Grid, Stamp};

/// The states of an agent that has a session, most urgent first.
pub(in crate::ui::dashboard) const AGENT_STATES: [&str; 6] = ["silent", "stuck", "waiting", "active", "busy", "idle"];

/// The states of a task, in the order of their groups.
const TASK_STATES: [TaskState; 10] = [
    TaskState::Failed,
    TaskState::Dead,
    TaskState::Waiting,
    TaskState::Active,
    TaskState::Landing,
    TaskState::Ready,
    TaskState::Blocked,
    TaskState::Scheduled,
    TaskState::Done,
    TaskState::Cancelled,
];

/// Renders the `max_rows` most urgent agents.
pub(in crate::ui::dashboard) fn render_agents(grid: &Grid, mut rows: Vec<&Row>, max_rows: usize) -> Markup {
    let state_column = column_index(grid, "STATE");

    rows.sort_by_key(|row| match row.cells[state_column].as_str() {
        "blocked" => rank(&AGENT_STATES, "waiting"),
        state => rank(&AGENT_STATES, state),
    });
    rows.truncate(max_rows);
    render_table(grid, &rows)
}

/// Renders tasks grouped by state. Scheduled tasks are grouped by when they start, which `tasks` supplies.
pub(in crate::ui::dashboard) fn render_tasks(tasks: &dyn Answer, grid: &Grid, mut rows: Vec<&Row>) -> Markup {
    let grouping = TaskGrouping {
        status_column: column_index(grid, "STATUS"),
        start_times: read_start_times(tasks),
    };
    rows.sort_by_key(|row| {
        (
            rank(&TASK_STATES.map(TaskState::word), grouping.state(row)),
            grouping.start_time(row),
        )
    });

    let groups: Vec<RowGroup<'_>> = rows
        .chunk_by(|a, b| grouping.heading(a) == grouping.heading(b))
        .map(|rows| RowGroup {
            heading: Some(grouping.heading(rows[0])),
            rows,
        })
        .collect();
    render_grouped_table(grid, &groups)
}

/// Determines which group a task's row belongs to.
struct TaskGrouping {
    status_column: usize,
    /// When each task can start, by ID.
    start_times: HashMap<String, Stamp>,
}

impl TaskGrouping {
    fn state<'a>(&self, row: &'a Row) -> &'a str {
        // Details may follow the state, as in `blocked, 1 lost`.
        row.cells[self.status_column].split(',').next().unwrap_or_default()
    }

    fn start_time(&self, row: &Row) -> Option<Stamp> {
        if self.state(row) != "scheduled" {
            return None;
        }

        let id = &row.cells[0];
        self.start_times.get(id).copied()
    }

    fn heading(&self, row: &Row) -> String {
        match self.start_time(row) {
            Some(start) => format!("scheduled, starts {}", start.ahead()),
            None => self.state(row).to_owned(),
        }
    }
}

/// Reads start times from the JSON output, because the table only has relative times such as `in 5m`.
fn read_start_times(tasks: &dyn Answer) -> HashMap<String, Stamp> {
    // A task whose start time can't be read is still shown, under the plain heading.
    let lines = tasks.lines().and_then(Result::ok).unwrap_or_default();

    lines
        .iter()
        .filter_map(|line| {
            let task: Value = serde_json::from_str(line).ok()?;
            let id = task["id"].as_str()?;
            let start = task["retry_at"].as_str().or(task["not_before"].as_str())?;
            Some((id.to_owned(), moment::parse_rfc3339(start).ok()?))
        })
        .collect()
}

/// The position of a state in `order`. Unknown states come last.
fn rank(order: &[&str], state: &str) -> usize {
    order.iter().position(|known| *known == state).unwrap_or(order.len())
}

/// Finds a column by name. An empty table has no columns, but then it has no rows to index either.
fn column_index(grid: &Grid, name: &str) -> usize {
    let columns = grid.columns(usize::MAX);
    columns
        .iter()
        .find(|(_, column)| *column == name)
        .map_or(0, |(index, _)| *index)
}
