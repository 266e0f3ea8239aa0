//! Renders how each tag's recent runs have ended.

use agentcoord_util::duration::format_short;
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::output::ago;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::tags::{TagView, name_tag};
use maud::{Html, html};

use crate::view::{ViewParams, details_url};

const MIN_SHOWN_RUN_MS: u64 = 1_000;

pub(crate) fn render_unwell_tags(tags: &[&TagView]) -> Html {
    html! {
        @if !tags.is_empty() {
            ul.list.unwell {
                @for tag in tags {
                    li {
                        span.kind { "unwell" } " "
                        a.link href=(ViewParams::for_tag(&tag.tag).tasks_url("")) { (escape_line(name_tag(&tag.tag))) } ": "
                        (escape_line(tag.concern.as_deref().unwrap_or_default()))
                        @if tag.latest_reason.is_some() { div.reason { (render_reason(tag)) } }
                    }
                }
            }
        }
    }
}

pub(crate) fn render_recent_runs(tags: &[TagView]) -> Html {
    let has_run = |tag: &&TagView| tag.running_for_ms >= Some(MIN_SHOWN_RUN_MS) || !tag.describe_runs().is_empty();
    let tags = Vec::from_iter(tags.iter().filter(has_run));

    html! {
        @if !tags.is_empty() {
            h2 { "Recent runs" }
            table.recent-runs {
                thead {
                    tr {
                        @for name in ["tag", "last completed", "how they ended", "longest running", "latest reason"] {
                            th scope="col" { (name) }
                        }
                    }
                }
                tbody { @for tag in tags { (render_row(tag)) } }
            }
        }
    }
}

fn render_row(tag: &TagView) -> Html {
    html! {
        tr {
            td { (escape_line(name_tag(&tag.tag))) }
            td data-label="last completed" { (tag.last_completed.map(ago).unwrap_or_default()) }
            td.warn[tag.concern.is_some()] { (tag.describe_runs()) }
            td data-label="running for" {
                @if let Some((task, millis)) = tag.running_task.as_ref().zip(tag.running_for_ms).filter(|(_, millis)| *millis >= MIN_SHOWN_RUN_MS) {
                    span { a.link href=(details_url(RowKind::Task, task)) { (format_short(millis)) } }
                }
            }
            td.error { (render_reason(tag)) }
        }
    }
}

fn render_reason(tag: &TagView) -> Html {
    html! {
        @if let Some(task) = &tag.latest_task { span { a.link href=(details_url(RowKind::Task, task)) { (task) } } " " }
        (escape_block(tag.latest_reason.as_deref().unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_runs_have_neither_blank_rows_nor_escaped_line_breaks() {
        let tag = |name: &str, failed, reason: Option<&str>| TagView {
            tag: name.to_owned(),
            concern: None,
            last_completed: None,
            recent_runs: [("failed", failed)].into(),
            latest_reason: reason.map(str::to_owned),
            latest_task: None,
            running_task: None,
            running_for_ms: None,
        };

        let page = render_recent_runs(&[tag("idle", 0, None), tag("mail", 1, Some("503\nTry later"))]).into_string();
        assert!(!page.contains("idle") && page.contains("503\nTry later"), "{page}");
    }
}
