//! Renders the audit log, newest first.

use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::audit::list::View as Decisions;
use agentcoord_views::output::grid::RowKind;
use maud::{Html, html};

use super::style::render_agent;
use crate::view::{View, ViewParams, details_url};

/// The type of the entry that a task leaves when it fails for good.
pub(crate) const DEAD_LETTER: &str = "dead_letter";
const FILTERS: [&str; 3] = ["approved", "rejected", DEAD_LETTER];

pub(crate) fn render_filters(params: &ViewParams) -> Html {
    let other = Some(params.noun.as_str()).filter(|kind| !kind.is_empty() && !FILTERS.contains(kind));
    html! {
        div.ranges.filters role="group" aria-label="Type of decision" {
            @for kind in [""].into_iter().chain(FILTERS).chain(other) {
                a href=(filter_url(params, kind)) aria-current=[(params.noun == kind).then_some("true")] {
                    @match kind {
                        "" => "decisions",
                        DEAD_LETTER => "failed tasks",
                        _ => (escape_line(kind)),
                    }
                }
            }
        }
    }
}

pub(crate) fn render_decisions(found: &Decisions, params: &ViewParams) -> Html {
    html! {
        @if found.items.is_empty() { p.faint { "no decisions found" } }
        ol.decisions {
            @for entry in found.items.iter().rev() {
                li {
                    div.faint {
                        a.type href=(filter_url(params, entry.display_type())) { (escape_line(entry.display_type())) }
                        (render_agent(&entry.agent)) span { (escape_line(&entry.format_age())) }
                    }
                    @match entry.task() {
                        Some((id, _)) => a.what href=(details_url(RowKind::Task, id)) { (escape_line(&entry.subject())) },
                        None => span.what { (escape_line(&entry.subject())) },
                    }
                    @if entry.reason != entry.display_type() { blockquote { (escape_block(&entry.reason)) } }
                }
            }
        }
        @if let Some(cursor) = found.cursor.clone() {
            p.faint {
                "This stops at entry " (cursor) ". "
                a.link href=(View::Decisions.url_with(&ViewParams { cursor, ..params.clone() })) { "Continue with older ones" }
            }
        }
    }
}

fn filter_url(params: &ViewParams, kind: &str) -> String {
    View::Decisions.url_with(&ViewParams {
        noun: kind.to_owned(),
        cursor: String::new(),
        ..params.clone()
    })
}
