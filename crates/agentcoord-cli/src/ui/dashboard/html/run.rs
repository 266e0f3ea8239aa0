//! Renders the page of a team's run, as a pull request would look, and the list of runs on the overview.

use std::collections::HashMap;

use agentcoord::task_state::TaskState;
use agentcoord_team::{Changes, RunProgress, Stage, TaskName, TaskProgress, TaskSummary, Whereabouts};
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_util::text::shorten_title;
use maud::{Markup, html};

use super::feedback::{MessageForm, render_drop_form, render_land_form};
use super::prose::{render_prose, render_prose_block};
use super::style::{render_agent, tone_class};
use crate::operations::feedback::find_command_to_continue;
use crate::output::text::count;
use crate::output::{Stamp, ago};
use crate::run_report::{Concern, RunReport};
use crate::ui::dashboard::view::{View, details_url};
use crate::ui::panes::actions::Access;
use crate::ui::runner::CommandLine;

pub(in crate::ui::dashboard) struct RunPage<'a> {
    pub(in crate::ui::dashboard) run: &'a RunProgress,
    /// The latest action on each task that an agent is working on, by ID.
    pub(in crate::ui::dashboard) actions: HashMap<&'a str, String>,
    /// The changes of the whole branch.
    pub(in crate::ui::dashboard) diff: Markup,
    pub(in crate::ui::dashboard) access: Access,
}

impl RunPage<'_> {
    /// Renders the page. Every section has an ID, so that a form keeps its text while the run changes around it.
    pub(in crate::ui::dashboard) fn render(&self) -> Markup {
        let run = self.run;
        let report = run.summary.as_ref().map(RunReport);
        let concerns = report.map(RunReport::list_concerns).unwrap_or_default();

        html! {
            article.run {
                p.faint {
                    (render_badge(run)) " " (count_tasks(run)) "."
                    @if let Some(report) = report { " Stopped " (ago(Stamp(report.0.finished_at))) ". " (report.totals()) }
                }
                section #verdict { (self.render_verdict()) }
                section #concerns {
                    @if !concerns.is_empty() {
                        h2 { "Needs attention " b { (concerns.len()) } }
                        ul.list.concerns { @for concern in &concerns { (render_concern(concern)) } }
                    }
                }
                section #tasks {
                    h2 { "Tasks " b { (run.tasks.len()) } }
                    ul.list.results { @for task in &run.tasks { (self.render_task(task)) } }
                    @for remark in report.iter().flat_map(|report| report.list_remarks()) { p.faint { (render_prose(&remark)) } }
                }
                section #changes {
                    @if let Some(changes) = &run.changes {
                        h2 { "Changes " b { (count(changes.files.len() as u64, "file")) } }
                        (self.diff)
                    }
                }
            }
        }
    }

    /// Says where the work is, and offers what can be done with it as a whole.
    fn render_verdict(&self) -> Markup {
        let run = self.run;
        let branch = escape_line(&run.standing.branch);
        let base = run.standing.base.as_deref().unwrap_or_default();
        let has_unmerged_work = run.whereabouts == Whereabouts::Unmerged && run.changes.is_some();
        let can_land = has_unmerged_work && !run.standing.is_running;
        let land_command = CommandLine::with_values("land", &[&run.standing.branch], Vec::new());

        html! {
            div {
                p {
                    @match run.whereabouts {
                        Whereabouts::Unmerged => {
                            strong { "None of this is on " (escape_line(base)) " yet." }
                            " Finished tasks are on the branch " (branch) "."
                        }
                        Whereabouts::Merged => strong { "The finished tasks are on " (escape_line(base)) "." },
                        Whereabouts::Deleted => strong { (branch) " was deleted before it reached " (escape_line(base)) "." },
                        Whereabouts::Direct => strong { "Each task lands straight on " (branch) "." },
                    }
                    @if can_land && self.access == Access::ReadOnly {
                        " To land it: " code.inline { (escape_line(&land_command.to_string())) }
                    }
                }
                (render_how_to_continue(run))
            }
            @if self.access == Access::ReadWrite {
                div.actions {
                    @if let Some(form) = MessageForm::for_run(run) { (form.render_folded()) }
                    @if can_land { (render_land_form(run, base)) }
                }
            }
        }
    }

    fn render_task(&self, task: &TaskProgress) -> Markup {
        let report = find_task_report(self.run, task);
        let (class, state) = describe_stage(self.run, task, report);

        html! {
            li id={ "task-" (escape_line(&task.name.id)) } {
                div.result {
                    (render_task_link(&task.name))
                    span class={ "state " (class) } { (escape_line(&state)) }
                    @if task.effort.fixes > 0 { span.faint { "sent back " (count(task.effort.fixes, "time")) } }
                    @if let Some(dollars) = task.effort.dollars { span.faint { (format!("${dollars:.2}")) } }
                    @if let Some(changes) = &task.changes { (render_changes_link(changes)) }
                    @if let Some(changes) = report.and_then(|report| report.unlanded.as_ref()) {
                        a.link href=(diff_url(changes)) { "View its work" }
                    }
                }
                div.about {
                    (self.render_activity(task))
                    // Once the run has stopped and has a report, these are listed among the concerns instead.
                    @if report.is_none() { (render_question_or_failure(&task.stage)) }
                    @if let Some(text) = task.summary.as_ref().filter(|text| !text.is_empty()) {
                        details.output { summary { "What its agent said" } pre.prose { (render_prose_block(text)) } }
                    }
                }
                @if self.access == Access::ReadWrite {
                    div.actions {
                        @if let Some(form) = MessageForm::for_task(self.run, task) { (form.render_folded()) }
                        (render_drop_form(self.run, task))
                    }
                }
            }
        }
    }

    /// Shows which agent is working on a task and what it did last, or nothing if no agent is.
    fn render_activity(&self, task: &TaskProgress) -> Markup {
        let agent = match &task.stage {
            Stage::Open(Some(queued)) if TaskState::of(queued) == TaskState::Active => queued.name.as_deref(),
            _ => None,
        };

        html! {
            @if let Some(agent) = agent {
                p.doing {
                    (render_agent(agent)) " "
                    @if let Some(action) = self.actions.get(task.name.id.as_str()) { span.faint { (escape_line(action)) } }
                }
            }
        }
    }
}

/// Finds what the run's final report says about a task. There's no report until the run has stopped.
fn find_task_report<'a>(run: &'a RunProgress, task: &TaskProgress) -> Option<&'a TaskSummary> {
    let summary = run.summary.as_ref()?;
    summary.tasks.iter().find(|report| report.task.id == task.name.id)
}

fn render_question_or_failure(stage: &Stage) -> Markup {
    match stage {
        Stage::Asking(question) => html! { pre.prose.question { (render_prose_block(question)) } },
        Stage::Failed(reason) => html! { p.bad { (render_prose(reason)) } },
        _ => Markup::default(),
    }
}

pub(in crate::ui::dashboard) fn render_runs(runs: &[RunProgress]) -> Markup {
    html! {
        @if !runs.is_empty() {
            h2 { "Runs" }
            ul.list.results {
                @for run in runs {
                    li { div.result {
                        a.title.link href=(View::Run(run.standing.branch.clone()).url()) { (escape_line(&run.standing.branch)) }
                        span { (count_tasks(run)) }
                        (render_badge(run))
                        @if let Some(summary) = &run.summary { span.faint { (ago(Stamp(summary.finished_at))) } }
                    } }
                }
            }
        }
    }
}

/// Renders nothing unless the run has work left that no team is doing.
pub(super) fn render_how_to_continue(run: &RunProgress) -> Markup {
    let has_work = run.tasks.iter().any(|task| matches!(task.stage, Stage::Open(_)));

    html! {
        @if has_work && run.tip.is_some() {
            @if let Some(command) = find_command_to_continue(&run.standing) {
                p.warn { "The team isn't running. To continue: " code.inline { (escape_line(command)) } }
            }
        }
    }
}

pub(super) fn render_changes_link(changes: &Changes) -> Markup {
    let (added, removed) = changes.count_lines();
    html! { a.link href=(diff_url(changes)) { code { (changes.to.short()) " +" (added) " -" (removed) } } }
}

fn render_badge(run: &RunProgress) -> Markup {
    let base = escape_line(run.standing.base.as_deref().unwrap_or(&run.standing.branch));
    let (class, text) = match run.whereabouts {
        _ if run.standing.is_running => ("running", "Running".to_owned()),
        Whereabouts::Unmerged if run.changes.is_none() => ("waiting", "Stopped".to_owned()),
        Whereabouts::Unmerged => ("waiting", format!("Not on {base} yet")),
        Whereabouts::Merged | Whereabouts::Direct => ("merged", format!("On {base}")),
        Whereabouts::Deleted => ("deleted", "Deleted".to_owned()),
    };
    html! { span class={ "badge " (class) } { (text) } }
}

/// Counts the tasks, as in `2 done, 1 failed, 3 to do`.
fn count_tasks(run: &RunProgress) -> String {
    let classify = |task: &TaskProgress| match task.stage {
        Stage::Landed | Stage::Unchanged => "done",
        Stage::Failed(_) => "failed",
        Stage::Asking(_) => "waiting for an answer",
        Stage::Open(_) => "to do",
        Stage::Cancelled => "cancelled",
        Stage::Dropped => "dropped",
    };

    // "done" always comes first, even at zero. The other words follow in the order in which they first occur.
    let mut counts: Vec<(&str, usize)> = vec![("done", 0)];
    for word in run.tasks.iter().map(classify) {
        match counts.iter_mut().find(|(known, _)| *known == word) {
            Some((_, number)) => *number += 1,
            None => counts.push((word, 1)),
        }
    }
    let phrases: Vec<String> = counts.iter().map(|(word, number)| format!("{number} {word}")).collect();
    phrases.join(", ")
}

/// Returns the CSS class and the text for a task's stage, such as `working`, or `on main` once it has landed.
fn describe_stage(run: &RunProgress, task: &TaskProgress, report: Option<&TaskSummary>) -> (&'static str, String) {
    let branch = &run.standing.branch;
    let is_missing = report.is_some_and(|report| matches!(report.state, agentcoord_team::TaskState::Missing { .. }));

    let (class, words) = match (&task.stage, run.whereabouts) {
        (Stage::Landed, _) if is_missing => ("bad", "missing from the branch"),
        (Stage::Landed, Whereabouts::Deleted) => ("faint", "deleted with the branch"),
        (Stage::Landed, Whereabouts::Merged) => {
            return ("added", format!("on {}", run.standing.base.as_ref().unwrap_or(branch)));
        }
        (Stage::Landed, _) => return ("added", format!("on {branch}")),
        (Stage::Unchanged, _) => ("added", "no change"),
        (Stage::Failed(_), _) => ("bad", "failed"),
        (Stage::Asking(_), _) => ("warn", "waiting for an answer"),
        (Stage::Cancelled, _) => ("faint", "cancelled"),
        (Stage::Dropped, _) => ("faint", "dropped"),
        (Stage::Open(queued), _) => match queued.as_ref().map(|task| TaskState::of(task)) {
            Some(TaskState::Active) => ("active", "working"),
            Some(TaskState::Landing) => ("active", "being checked"),
            Some(TaskState::Blocked) => ("faint", "waiting for other tasks"),
            _ => ("faint", "waiting for an agent"),
        },
    };
    (class, words.to_owned())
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

fn render_task_link(task: &TaskName) -> Markup {
    html! { a.title href=(details_url("tasks show", &task.id)) { (render_prose(shorten_title(&task.title))) } }
}

fn diff_url(changes: &Changes) -> String {
    View::Commits(format!("{}..{}", changes.from, changes.to)).url()
}
