//! Renders the history of a task or an agent, with the output of its checks.

use agentcoord::core::task::TaskDetail;
use agentcoord_history::narration::format_cost;
use agentcoord_history::story::{Entry, Kind, Story};
use agentcoord_util::escape::{escape_block, escape_line};
use maud::{Markup, html};
use serde_json::Value;

use super::prose::{render_code_spans, render_prose_block};
use super::style::render_agent_link;
use crate::context::Context;
use crate::output::{Stamp, ago};
use crate::story::LogFile;
use crate::ui::dashboard::view::{View, details_url};

/// How much of a log a page has. It's sent again with every update.
const MAX_LOG_BYTES: u64 = 32 * 1_024;
/// How many failures, counting back from the latest, come with their output.
const MAX_LOGS: usize = 8;
const MAX_QUOTE_CHARS: usize = 2_000;

/// Renders a task's history from its start, as a pull request would.
pub(in crate::ui::dashboard) fn render_task_story(context: &Context, story: &Story, detail: &TaskDetail) -> Markup {
    // A task can also be completed by `commit`, and its landing may have been pruned from the log.
    let result: Value = serde_json::from_str(detail.result.as_deref().unwrap_or_default()).unwrap_or_default();
    let has_landing = story.entries.iter().any(|entry| entry.commits.is_some());
    let commit = result["commit"].as_str().filter(|_| !has_landing);

    let with_logs = story.entries.iter().filter(|entry| entry.log.is_some());
    let oldest_with_output = with_logs.rev().take(MAX_LOGS).map(|entry| entry.at).min();

    html! {
        h2 { "History" @if let Some(cost) = story.microdollars { " " b { (format_cost(cost)) } } }
        @if story.is_partial { p.note { "Earlier events aren't shown." } }
        ol.story {
            @for entry in &story.entries {
                (render_entry(entry, &html! {
                    @if let Some(name) = entry.log.as_ref().filter(|_| Some(entry.at) >= oldest_with_output) {
                        @match LogFile::find_check_log(context, name) {
                            Some(log) => (render_log(&log)),
                            None => p.faint { "The output has been pruned, or is on another machine." },
                        }
                    }
                }))
            }
        }
        @if let Some(commit) = commit { p { (render_changes_link(commit)) } }
    }
}

/// Renders an agent's history with the latest first, since it has no end.
pub(in crate::ui::dashboard) fn render_agent_story(story: &Story) -> Markup {
    html! {
        h2 { "History" }
        ol.story {
            @for entry in story.entries.iter().rev() { (render_entry(entry, &Markup::default())) }
        }
    }
}

fn render_entry(entry: &Entry, output: &Markup) -> Markup {
    let class = match entry.kind {
        Kind::Routine => "is-routine",
        Kind::Wait => "is-question",
        Kind::Conflict => "is-conflict",
        Kind::Failure => "is-failed",
        Kind::Success => "is-landed",
    };
    let at = Stamp(entry.at);
    let text = render_code_spans(&escape_line(&entry.text));
    let quote = entry
        .quote
        .as_ref()
        .map(|quote| quote.chars().take(MAX_QUOTE_CHARS).collect::<String>());

    html! {
        li class=(class) {
            div.event {
                span {
                    @if !entry.by.is_empty() { (render_agent_link(&entry.by)) " " }
                    @match &entry.task {
                        Some(key) => a href=(details_url("tasks show", key)) { (text) },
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

fn render_changes_link(commits: &str) -> Markup {
    html! { a.link href=(View::Commits(commits.to_owned()).url()) { "View the changes" } }
}

fn render_log(log: &LogFile) -> Markup {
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
