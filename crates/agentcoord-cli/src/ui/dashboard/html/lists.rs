//! Renders the lists of agents and tasks, with the most urgent rows first.

use agentcoord::task_state::TaskState;
use maud::Markup;

use super::table::{RowGroup, render_grouped_table, render_table};
use crate::output::Grid;
use crate::output::grid::Row;

/// The states of an agent that has a session, most urgent first.
pub(in crate::ui::dashboard) const AGENT_STATES: [&str; 6] = ["silent", "stuck", "waiting", "active", "busy", "idle"];

/// The states of a task, in the order of their groups.
const TASK_STATES: [TaskState; 11] = [
    TaskState::Failed,
    TaskState::Dead,
    TaskState::Waiting,
    TaskState::Active,
    TaskState::Landing,
    TaskState::Ready,
    TaskState::Paused,
    TaskState::Blocked,
    TaskState::Scheduled,
    TaskState::Done,
    TaskState::Cancelled,
];

/// Renders the `max_rows` most urgent agents.
pub(in crate::ui::dashboard) fn render_agents(grid: &Grid, mut rows: Vec<&Row>, max_rows: usize) -> Markup {
    rows.sort_by_key(|row| match row.group.state {
        "blocked" => rank(&AGENT_STATES, "waiting"),
        state => rank(&AGENT_STATES, state),
    });
    rows.truncate(max_rows);
    render_table(grid, &rows)
}

/// Renders tasks grouped by state. Scheduled tasks are grouped by when they start.
pub(in crate::ui::dashboard) fn render_tasks(grid: &Grid, mut rows: Vec<&Row>) -> Markup {
    let heading = |row: &Row| match row.group.starts_at {
        Some(start) => format!("scheduled, starts {}", start.ahead()),
        None => row.group.state.to_owned(),
    };
    rows.sort_by_key(|row| {
        (
            rank(&TASK_STATES.map(TaskState::word), row.group.state),
            row.group.starts_at,
        )
    });

    let groups: Vec<RowGroup<'_>> = rows
        .chunk_by(|a, b| heading(a) == heading(b))
        .map(|rows| RowGroup {
            heading: Some(heading(rows[0])),
            rows,
        })
        .collect();
    render_grouped_table(grid, &groups)
}

/// The position of a state in `order`. Unknown states come last.
fn rank(order: &[&str], state: &str) -> usize {
    order.iter().position(|known| *known == state).unwrap_or(order.len())
}
