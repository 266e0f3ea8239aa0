//! Renders the report on a team's run, and the list of runs on the overview.

use agentcoord_team::{Changes, Summary, TaskName, TaskState, TaskSummary};
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_util::text::shorten_title;
use maud::{Markup, html};

use super::prose::{render_prose, render_prose_block};
use super::style::tone_class;
use crate::output::{Stamp, ago};
use crate::run_report::{Concern, RunReport, TaskFacts};
use crate::ui::dashboard::view::{View, details_url};

/// How many runs the overview lists.
const MAX_RUNS: usize = 5;

/// `diff` shows the whole branch. `is_waiting` is whether it still has to be landed.
pub(in crate::ui::dashboard) fn render_run(summary: &Summary, is_waiting: bool, diff: &Markup) -> Markup {
    let report = RunReport(summary);
    let concerns = report.list_concerns();

    html! {
        article.run {
            p.faint { "Stopped " (ago(Stamp(summary.finished_at))) ". " (report.totals()) }
            @if let Some((command, base)) = report.land_command().zip(summary.base.as_ref()).filter(|_| is_waiting) {
                p.land { "None of this is on " (escape_line(base)) " yet. To land it: " code.inline { (escape_line(&command)) } }
            }
            @if !concerns.is_empty() {
                h2 { "Needs attention " b { (concerns.len()) } }
                ul.list.concerns { @for concern in &concerns { (render_concern(concern)) } }
            }

            h2 { "Tasks " b { (summary.tasks.len()) } }
            ul.list.results { @for task in &summary.tasks { (render_task(task)) } }
            @for remark in report.list_remarks() {
                p.faint { (render_prose(&remark)) }
            }
            @if let Some(changes) = &summary.changes {
                h2 #changes { "Files changed " b { (changes.files.len()) } }
                (diff)
            }
        }
    }
}

pub(in crate::ui::dashboard) fn render_runs(summaries: &[Summary]) -> Markup {
    html! {
        @if !summaries.is_empty() {
            h2 { "Runs" }
            ul.list.results {
                @for summary in summaries.iter().take(MAX_RUNS) {
                    li { div.result {
                        a.title.link href=(View::Run(summary.target.clone()).url()) { (escape_line(&RunReport(summary).headline())) }
                        span.faint { (ago(Stamp(summary.finished_at))) }
                    } }
                }
            }
        }
    }
}

fn render_concern(concern: &Concern<'_>) -> Markup {
    html! {
        li class=(tone_class(concern.tone)) {
            @if let Some(task) = concern.task { (render_task_link(task)) }
            @for point in &concern.points { p { (render_prose(point)) } }
            @if !concern.quote.is_empty() { pre tabindex="0" { (escape_block(concern.quote)) } }
            @if let Some(log) = concern.log { p.faint { "Log: " code { (escape_line(&log.to_string_lossy())) } } }
            @if let Some(next) = &concern.next { p.faint { "Next: " (render_prose(next)) } }
        }
    }
}

fn render_task(task: &TaskSummary) -> Markup {
    let TaskFacts {
        state,
        commit,
        size,
        cost,
    } = task.into();
    let class = match task.state {
        TaskState::Landed { .. } | TaskState::Unchanged { .. } => "added",
        TaskState::Failed { .. } => "bad",
        _ => "warn",
    };

    html! {
        li {
            div.result {
                (render_task_link(&task.task))
                span class={ "state " (class) } { (state) }
                @if !cost.is_empty() { span.faint { (cost) } }
                @if let Some(changes) = &task.changes { a.link href=(diff_url(changes)) { code { (commit) " " (size) } } }
                @if let Some(changes) = &task.unlanded { a.link href=(diff_url(changes)) { "View its work" } }
            }
            @if let Some(text) = task.summary.as_ref().filter(|text| !text.is_empty()) {
                details.output { summary { "What its agent said" } pre.prose { (render_prose_block(text)) } }
            }
        }
    }
}

fn render_task_link(task: &TaskName) -> Markup {
    html! { a.title href=(details_url("tasks show", &task.id)) { (render_prose(shorten_title(&task.title))) } }
}

fn diff_url(changes: &Changes) -> String {
    View::Commits(format!("{}..{}", changes.from, changes.to)).url()
}
