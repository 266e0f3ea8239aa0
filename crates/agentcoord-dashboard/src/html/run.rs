//! Renders the page of a team's run, as a pull request would look, and the list of runs on the overview.

use std::collections::HashMap;

use agentcoord::monitoring::task_state::TaskState;
use agentcoord_team::{Changes, Delivery, Fate, NextStep, RunState, RunTask, TaskName};
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_util::text::shorten_title;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::text::count;
use agentcoord_views::output::{Stamp, ago};
use agentcoord_views::panes::actions::Access;
use agentcoord_views::run_report::{Concern, RunReport, describe_fate};
use maud::{Html, html};

use super::feedback::{MessageForm, render_drop_form, render_land_form};
use super::prose::{render_prose, render_prose_block};
use super::style::{render_agent, tone_class};
use crate::view::{View, details_url};

pub(crate) struct RunPage<'a> {
    pub(crate) run: &'a RunState,
    /// The latest action on each task that an agent is working on, by ID.
    pub(crate) actions: HashMap<&'a str, String>,
    /// The changes of the whole branch.
    pub(crate) diff: Html,
    pub(crate) access: Access,
}

impl RunPage<'_> {
    /// Renders the page. Every section has an ID, so that a form keeps its text while the run changes around it.
    pub(crate) fn render(&self) -> Html {
        let run = self.run;
        let report = RunReport(run);
        let concerns = report.list_concerns();

        html! {
            article.run {
                p.faint {
                    (render_badge(run)) " " (report.count_tasks()) "."
                    @match run.finished_at {
                        Some(_) if run.standing.leave_command.is_some() => " The team can't work while its branch is checked out.",
                        Some(_) if run.standing.is_listening => " The team is waiting for your feedback.",
                        Some(time) => { " Stopped " (ago(Stamp(time))) "." }
                        None => {}
                    }
                    " " (report.totals())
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
                    ul.list.results { @for (task, is_nested) in report.list_nested() { (self.render_task(task, is_nested)) } }
                    @for remark in report.list_remarks() { p.faint { (render_prose(&remark)) } }
                }
                section #changes data-from=[run.changes.as_ref().map(|all| &all.from)] data-to=[run.changes.as_ref().map(|all| &all.to)] {
                    @if run.changes.is_some() {
                        h2 { "Changes" }
                        (self.diff)
                    }
                }
            }
        }
    }

    /// Says where the work is, and offers what can be done with it as a whole.
    fn render_verdict(&self) -> Html {
        let run = self.run;
        let base = run.base.as_deref().unwrap_or_default();
        let can_land = run.land_command.is_some() && !run.needs_pull_request;
        let sentence = match (RunReport(run).describe_delivery(), run.delivery) {
            (Some(sentence), _) => sentence,
            (None, Delivery::Direct) => format!("Each task lands straight on {}.", run.target),
            (None, _) => format!("{} has no work for {base}.", run.target),
        };

        html! {
            div {
                p { strong { (escape_line(&sentence)) } }
                (self.render_next_steps())
            }
            @if self.access == Access::ReadWrite {
                div.actions {
                    @if let Some(form) = MessageForm::for_run(run) { (form.render_folded()) }
                    @if can_land { (render_land_form(run, base)) }
                }
            }
        }
    }

    /// Lists the steps that the page has no button for.
    fn render_next_steps(&self) -> Html {
        let run = self.run;
        let mut steps = RunReport(run).list_next_steps();
        if self.access == Access::ReadWrite && !run.needs_pull_request {
            steps.retain(|(_, command)| Some(command) != run.land_command.as_ref());
        }

        html! {
            @match run.next {
                Some(NextStep::Wait) => {}
                Some(NextStep::Continue(_)) => (render_how_to_continue(run)),
                _ => @for (purpose, command) in steps { p { (purpose) ": " code.inline { (escape_line(&command)) } } },
            }
        }
    }

    fn render_task(&self, task: &RunTask, is_nested: bool) -> Html {
        let (class, state) = label_task(self.run, task);

        html! {
            li.nested[is_nested] id={ "task-" (escape_line(&task.name.id)) } {
                div.result {
                    (render_task_link(&task.name))
                    span class={ "state " (class) } { (escape_line(&state)) }
                    @if task.effort.fixes > 0 { span.faint { "sent back " (count(task.effort.fixes, "time")) } }
                    @if let Some(dollars) = task.effort.dollars { span.faint { (format!("${dollars:.2}")) } }
                    @if let Some(changes) = &task.changes { (render_changes_link(changes)) }
                    @if let Some(changes) = &task.unlanded {
                        a.link href=(diff_url(changes)) { "View its work" }
                    }
                }
                div.about {
                    (self.render_activity(task))
                    @for text in &task.decisions { pre.prose.decision { (render_prose_block(text)) } }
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
    fn render_activity(&self, task: &RunTask) -> Html {
        let active = task
            .queued
            .as_ref()
            .filter(|queued| TaskState::of(queued) == TaskState::Active);
        let agent = active.and_then(|queued| queued.name.as_deref());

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

pub(crate) fn render_runs(runs: &[RunState]) -> Html {
    html! {
        @if !runs.is_empty() {
            h2 { "Runs" }
            ul.list.results {
                @for run in runs {
                    li { div.result {
                        a.title.link href=(View::Run(run.target.clone()).url()) { (escape_line(&run.target)) }
                        span { (RunReport(run).count_tasks()) }
                        (render_badge(run))
                        @if let Some(time) = run.finished_at { span.faint { (ago(Stamp(time))) } }
                    } }
                }
            }
        }
    }
}

/// Renders nothing unless the run has work left that no team is doing.
pub(super) fn render_how_to_continue(run: &RunState) -> Html {
    html! {
        @if let Some(NextStep::Continue(command)) = &run.next {
            p.warn { "The team isn't running. To continue: " code.inline { (escape_line(command)) } }
        }
    }
}

pub(super) fn render_changes_link(changes: &Changes) -> Html {
    let (added, removed) = changes.count_lines();
    html! { a.link href=(diff_url(changes)) { code { (changes.to.short()) " +" (added) " -" (removed) } } }
}

fn render_badge(run: &RunState) -> Html {
    let base = escape_line(run.base.as_deref().unwrap_or(&run.target));
    let (class, text) = match run.delivery {
        _ if run.standing.is_running => ("running", "Running".to_owned()),
        Delivery::Empty => ("waiting", "Stopped".to_owned()),
        Delivery::Unmerged => ("waiting", format!("Not on {base} yet")),
        Delivery::Unpulled if RunReport(run).has_left_work_behind() => {
            ("waiting", "Partly merged on the remote".to_owned())
        }
        Delivery::Unpulled => ("waiting", "Merged on the remote".to_owned()),
        Delivery::Unclear => ("waiting", format!("Partly on {base}")),
        Delivery::Merged | Delivery::Direct => ("merged", format!("On {base}")),
        Delivery::Deleted => ("deleted", "Deleted".to_owned()),
    };
    html! { span class={ "badge " (class) } { (text) } }
}

/// Returns the CSS class and the text for a task, such as `working`, or `on main` once it's merged.
fn label_task(run: &RunState, task: &RunTask) -> (&'static str, String) {
    let (class, words) = match (&task.fate, &run.base) {
        (Fate::Landed { .. }, Some(base)) if task.is_merged => return ("added", format!("on {base}")),
        (Fate::Landed { .. }, _) => return ("added", format!("on {}", run.target)),
        (Fate::Unchanged { .. }, _) => ("added", "no change"),
        (Fate::Failed { .. } | Fate::Lost, _) => ("bad", describe_fate(&task.fate)),
        (Fate::Asking { .. } | Fate::Missing { .. }, _) => ("warn", describe_fate(&task.fate)),
        (Fate::Cancelled { .. }, _) => ("faint", describe_fate(&task.fate)),
        (Fate::Blocked, _) => ("faint", "waiting for other tasks"),
        (Fate::Unfinished, _) => match task.queued.as_ref().map(|task| TaskState::of(task)) {
            Some(TaskState::Active) => ("active", "working"),
            Some(TaskState::Landing) => ("active", "being checked"),
            _ => ("faint", "waiting for an agent"),
        },
    };
    (class, words.to_owned())
}

fn render_concern(concern: &Concern<'_>) -> Html {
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

fn render_task_link(task: &TaskName) -> Html {
    html! { a.title href=(details_url(RowKind::Task, &task.id)) { (render_prose(shorten_title(&task.title))) } }
}

fn diff_url(changes: &Changes) -> String {
    View::Commits(format!("{}..{}", changes.from, changes.to)).url()
}
