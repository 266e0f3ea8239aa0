//! Renders the list of agents, with the most urgent rows first.

use agentcoord_views::output::Grid;
use agentcoord_views::output::grid::Row;
use maud::Html;

use super::table::render_table;

/// The states of an agent that has a session, most urgent first.
pub(crate) const AGENT_STATES: [&str; 6] = ["silent", "stuck", "waiting", "active", "busy", "idle"];

/// Renders the `max_rows` most urgent agents.
pub(crate) fn render_agents(grid: &Grid, mut rows: Vec<&Row>, max_rows: usize) -> Html {
    rows.sort_by_key(|row| match row.group.state {
        "blocked" => rank(&AGENT_STATES, "waiting"),
        state => rank(&AGENT_STATES, state),
    });
    rows.truncate(max_rows);
    render_table(grid, &rows)
}

/// The position of a state in `order`. Unknown states come last.
fn rank(order: &[&str], state: &str) -> usize {
    order.iter().position(|known| *known == state).unwrap_or(order.len())
}
