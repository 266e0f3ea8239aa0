//! Renders the history of a task or an agent, with the output of its checks.

use agentcoord::core::task::TaskDetail;
use agentcoord::core::time::WallMs;
use agentcoord_history::narration::format_cost;
use agentcoord_history::story::{Entry, Kind, Story};
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::context::Context;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::{Stamp, ago};
use agentcoord_views::story::LogFile;
use maud::{Html, html};
use serde_json::Value;

use super::prose::{render_code_spans, render_prose_block};
use super::style::render_agent_link;
use crate::view::{View, details_url};

/// How much of each log is shown. This is kept small, because the whole page is sent again with every update.
const MAX_LOG_BYTES: u64 = 32 * 1_024;
/// How many failures, counting back from the latest, come with their output.
const MAX_LOGS: usize = 8;
const MAX_QUOTE_CHARS: usize = 2_000;

/// Renders a task's history from its start, as a pull request would. It doesn't repeat `shown_error`.
pub(crate) fn render_task_story(
    context: &Context,
    story: &Story,
    detail: &TaskDetail,
    shown_error: Option<&str>,
) -> Html {
    let oldest_with_output = find_oldest_with_output(story);

    html! {
        h2 { "History" @if let Some(cost) = story.microdollars { " " b { (format_cost(cost)) } } }
        @if story.is_partial { p.note { "Earlier events aren't shown." } }
        ol.story {
            @for entry in &story.entries {
                @let is_recent = oldest_with_output.is_some_and(|oldest| entry.at >= oldest);
                @let quote = entry.quote.as_deref().filter(|quote| Some(*quote) != shown_error.map(str::trim));
                @match &entry.log {
                    Some(name) if is_recent => (render_entry(entry, quote, &render_check_output(context, name))),
                    _ => (render_entry(entry, quote, &Html::default())),
                }
            }
        }
        @if let Some(commit) = find_unlisted_commit(story, detail) { p { (render_changes_link(&commit)) } }
    }
}

/// Returns the time of the oldest entry whose log is shown, or `None` if no entry has a log.
fn find_oldest_with_output(story: &Story) -> Option<WallMs> {
    let with_logs = story.entries.iter().filter(|entry| entry.log.is_some());
    with_logs.rev().take(MAX_LOGS).map(|entry| entry.at).min()
}

/// Returns the commit in the task's result, unless the history already links to its changes.
///
/// The history has no such link if the task was completed by `commit`, or if its landing has been pruned from the log.
fn find_unlisted_commit(story: &Story, detail: &TaskDetail) -> Option<String> {
    if story.entries.iter().any(|entry| entry.commits.is_some()) {
        return None;
    }

    // Workers can return any result, so it may well not name a commit.
    let result: Value = serde_json::from_str(detail.result.as_deref()?).ok()?;
    result["commit"].as_str().map(str::to_owned)
}

/// Renders an agent's history with the latest first, since it has no end.
pub(crate) fn render_agent_story(story: &Story) -> Html {
    html! {
        h2 { "History" }
        ol.story {
            @for entry in story.entries.iter().rev() { (render_entry(entry, entry.quote.as_deref(), &Html::default())) }
        }
    }
}

fn render_entry(entry: &Entry, quote: Option<&str>, output: &Html) -> Html {
    let class = match entry.kind {
        Kind::Routine => "is-routine",
        Kind::Wait => "is-question",
        Kind::Conflict => "is-conflict",
        Kind::Failure => "is-failed",
        Kind::Success => "is-landed",
    };
    let at = Stamp(entry.at);
    let text = render_code_spans(&escape_line(&entry.text));
    let quote = quote.map(|quote| quote.chars().take(MAX_QUOTE_CHARS).collect::<String>());

    html! {
        li class=(class) {
            div.event {
                span {
                    @if !entry.by.is_empty() { (render_agent_link(&entry.by)) " " }
                    @match &entry.task {
                        Some(key) => a href=(details_url(RowKind::Task, key)) { (text) },
                        None => (text),
                    }
                    @if let Some(commits) = &entry.commits { " " (render_changes_link(commits)) }
                }
                time datetime=(at.rfc3339()) title=(at.local()) { (ago(at)) }
            }
            @if let Some(quote) = quote { blockquote { (render_prose_block(&quote)) } }
            (output)
        }
    }
}

fn render_changes_link(commits: &str) -> Html {
    html! { a.link href=(View::Commits(commits.to_owned()).url()) { "View the changes" } }
}

pub(crate) fn render_check_output(context: &Context, log_name: &str) -> Html {
    match LogFile::find_check_log(context, log_name) {
        Some(log) => render_log(&log),
        None => html! { p.faint { "The output has been pruned, or is on another machine." } },
    }
}

fn render_log(log: &LogFile) -> Html {
    let (text, is_cut) = match log.read_end(MAX_LOG_BYTES) {
        Ok(end) => end,
        Err(error) => return html! { p.faint { "The output can't be read: " (error) } },
    };

    html! {
        details.output open {
            summary { "Output" }
            @if is_cut { p.faint { "This is the end of " code { (escape_line(&log.path().to_string_lossy())) } } }
            @if text.trim().is_empty() {
                p.faint { "There's no output." }
            } @else {
                // The wrapper makes the browser start at the end.
                pre tabindex="0" { span { (escape_block(text.trim_end())) } }
            }
        }
    }
}
