//! Renders the list of what needs a person. One of its rows can be expanded.

use agentcoord_util::escape::escape_line;
use maud::{Markup, html};

use super::prose::render_row_text;
use super::style::{label_class, render_agent};
use crate::output::grid::Row;
use crate::ui::dashboard::view::{View, ViewParams};

/// The cells of a row from `inbox`.
struct NeedRow<'a> {
    id: &'a str,
    show_command: &'a str,
    kind: &'a str,
    agent: &'a str,
    description: &'a str,
    since: &'a str,
    expires: &'a str,
    location: &'a str,
}

impl<'a> NeedRow<'a> {
    fn new(row: &'a Row) -> Self {
        Self {
            // The ID column is blank for agents, but the subject always has an ID.
            id: row.subject.as_ref().map_or("", |subject| &subject.id),
            show_command: row.subject.as_ref().map_or("", |subject| subject.show_command),
            kind: &row.cells[1],
            agent: &row.cells[2],
            description: &row.cells[3],
            since: &row.cells[4],
            expires: &row.cells[5],
            location: &row.cells[6],
        }
    }
}

/// Renders rows from `inbox`, with `details` below the expanded one. Clicking a row expands or collapses it.
pub(in crate::ui::dashboard) fn render_needs(
    rows: &[&Row],
    view: &View,
    params: &ViewParams,
    details: &Markup,
) -> Markup {
    html! {
        ul.list.needs {
            @for need in rows.iter().map(|row| NeedRow::new(row)) {
                @let is_expanded = need.id == params.expanded_id;
                @let toggled = if is_expanded { params.collapsed() } else { params.with_expanded(need.id) };

                // The ID lets `page.js` recognize the row when others are inserted above it.
                li id={ "need-" (escape_line(need.id)) } class=(label_class(need.kind)) {
                    a.line href=(view.url_with(&toggled)) aria-expanded=(is_expanded) { (render_summary(&need)) }
                    @if is_expanded { div.opened { (details) } }
                }
            }
        }
    }
}

fn render_summary(need: &NeedRow<'_>) -> Markup {
    html! {
        span.kind { (need.kind) }
        span.what {
            (render_row_text(need.show_command, strip_repeated_prefix(need.description)))
            @if !need.location.is_empty() { small { (escape_line(need.location)) } }
        }
        span { @if !need.agent.is_empty() { (render_agent(need.agent)) } }
        span.when {
            (need.since)
            @if !need.expires.is_empty() { span { (describe_time_left(need.expires)) } }
        }
    }
}

/// Turns `in 5m` into `5m left`.
fn describe_time_left(expires: &str) -> String {
    match expires.strip_prefix("in ") {
        Some(time) => format!("{time} left"),
        None => format!("expires {expires}"),
    }
}

/// Turns `deploy: Deploy the shop` into `Deploy the shop`.
fn strip_repeated_prefix(description: &str) -> &str {
    match description.split_once(": ") {
        Some((prefix, rest)) if rest.to_lowercase().starts_with(&prefix.to_lowercase()) => rest,
        _ => description,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_is_only_stripped_if_the_rest_repeats_it() {
        for (description, expected) in [
            ("deploy: Deploy shop 2.0.0", "Deploy shop 2.0.0"),
            ("migration: Run 42", "migration: Run 42"),
            (
                "Which key?: Which key may I delete?",
                "Which key?: Which key may I delete?",
            ),
        ] {
            assert_eq!(strip_repeated_prefix(description), expected);
        }
    }
}
