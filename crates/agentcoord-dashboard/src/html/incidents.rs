//! Renders the list of what's wrong. Expanding a row shows what to do about it.

use agentcoord::monitoring::attention::FailureGroup;
use agentcoord_util::escape::escape_line;
use agentcoord_views::output::ago;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::inbox::{IncidentRow, Topic};
use agentcoord_views::output::text::count;
use agentcoord_views::panes::Pane;
use agentcoord_views::panes::actions::Access;
use maud::{Html, html};

use super::prose::render_code_spans;
use crate::view::{View, ViewParams, details_url};

// The actions that the forms of a group submit.
pub(crate) const RETRY_ALL: &str = "retry all";
pub(crate) const CANCEL_ALL: &str = "cancel all";

const MAX_EXAMPLES: usize = 5;
const MAX_LINKED_CHATS: usize = 100;

/// `details` belong to the agent or task of the expanded row.
pub(crate) fn render_incidents(
    rows: &[&IncidentRow],
    view: &View,
    params: &ViewParams,
    details: &Html,
    access: Access,
) -> Html {
    html! {
        ul.list.needs.incidents {
            @for row in rows {
                @let is_expanded = row.id == params.expanded_id;
                @let toggled = if is_expanded { params.collapsed() } else { params.with_expanded(&row.id) };
                li id={ "need-" (escape_line(&row.id)) } {
                    a.line href=(view.url_with(&toggled)) aria-expanded=(is_expanded) {
                        span.kind { (row.label) }
                        span { (escape_line(&row.subject)) }
                        span.what { (render_code_spans(&escape_line(&row.what))) }
                        span.when { (row.since.map(ago).unwrap_or_default()) }
                    }
                    @if is_expanded { div.opened { (render_remedy(row, details, access)) } }
                }
            }
        }
    }
}

fn render_remedy(row: &IncidentRow, details: &Html, access: Access) -> Html {
    html! {
        @match &row.topic {
            Topic::One(_) => (details),
            Topic::Failures(group) => {
                (render_examples(group))
                @if access == Access::ReadWrite { (render_group_forms(group)) }
            }
            Topic::Agents => p { a.link href=(View::Pane(Pane::Agents).url()) { "See the agents" } },
            Topic::Tags { task: Some(task), .. } | Topic::Schedule { task } => {
                p.culprit { a.link href=(details_url(RowKind::Task, task)) { "See task " (task) } }
            }
            Topic::UnreadMessages { tasks } => p.culprit {
                "See the messages of"
                @for id in tasks.iter().take(MAX_LINKED_CHATS) { " " a.link href=(details_url(RowKind::Task, id)) { (id) } }
            },
            Topic::Tags { .. } | Topic::Workspace => {},
        }
        @if access == Access::ReadOnly || !matches!(row.topic, Topic::One(_) | Topic::Failures(_) | Topic::Agents) {
            p { "What to do: " (render_code_spans(&escape_line(&row.advice))) }
        }
    }
}

fn render_examples(group: &FailureGroup) -> Html {
    html! {
        @if let Some(location) = &group.site.location { p { "Raised at " code.inline { (escape_line(location)) } } }
        p {
            "Latest:"
            @for (id, _) in group.tasks.iter().take(MAX_EXAMPLES) {
                " " a.link href=(details_url(RowKind::Task, id)) { (id) }
            }
        }
    }
}

/// The forms send the time of the latest failure, so that they don't act on any that happen afterwards.
fn render_group_forms(group: &FailureGroup) -> Html {
    let tasks = count(group.tasks.len() as u64, "task");
    let latest = group.tasks[0].1;
    html! {
        div.actions {
            @for (action, verb) in [(RETRY_ALL, "retry"), (CANCEL_ALL, "cancel")] {
                details {
                    summary { (action) "…" }
                    form action=(View::INBOX.url()) data-action=(action) data-title=(group.cause) data-digest=(latest)
                        data-busy="This may take a moment…"
                    {
                        @if action == CANCEL_ALL {
                            textarea name="text" required placeholder="Reason" aria-label="Reason" {}
                        } @else {
                            p { "Each task resumes where it failed. Those whose steps may have been undone are skipped." }
                        }
                        button.danger[action == CANCEL_ALL] { (verb) " " (tasks) } " " button type="reset" { "go back" }
                    }
                }
            }
        }
    }
}
