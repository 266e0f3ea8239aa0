//! Renders what decides when tasks run: pauses, groups, schedules and rate limiters.

use agentcoord::flow::TaskScope;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_history::queue::{QueueStats, StateCounts};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::escape_line;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::pause::{PauseView, resume_command};
use agentcoord_views::output::text::count;
use agentcoord_views::output::{Page, Stamp, ago};
use agentcoord_views::panes::actions::Access;
use agentcoord_views::tasks::limiters::View as Limiters;
use agentcoord_views::tasks::schedules::{ScheduleView, View as Schedules};
use maud::{Html, html};

use super::output::render_part;
use super::service::{choose_states, render_count_cells};
use super::style::render_agent;
use super::tasks::format_count;
use crate::view::{View, ViewParams, details_url};

// The actions that this page's forms submit.
pub(crate) const PAUSE: &str = "pause";
pub(crate) const RESUME: &str = "resume";

/// The scope of a form that resumes a limiter.
pub(crate) const LIMITER: &str = "limiter";

/// A pause holds every task that has yet to run, but only those that could otherwise start are `paused`.
const HELD_STATES: [TaskState; 5] = [
    TaskState::Paused,
    TaskState::Blocked,
    TaskState::Scheduled,
    TaskState::Waiting,
    TaskState::Ready,
];

const MAX_PAUSES: usize = 50;
const MAX_SCHEDULES: usize = 100;

pub(crate) struct GroupRow {
    pub(crate) name: String,
    pub(crate) states: StateCounts,
    /// `None` while none of its tasks has a place.
    pub(crate) limit: Option<u32>,
}

/// Renders the form that pauses any tasks, folded away behind its label.
pub(crate) fn render_pause_form(names: &[String]) -> Html {
    html! {
        div.actions.add-task {
            details {
                summary { "pause tasks…" }
                form action=(View::Flow.url()) data-action=(PAUSE) {
                    div.scope {
                        select name="scope" aria-label="Which tasks" {
                            option value="tag" { "With the tag" }
                            option value="group" { "In the group" }
                            option value="all" { "All tasks" }
                        }
                        input name="name" list="scopes" placeholder="Name" aria-label="Name" autocomplete="off" autocapitalize="off";
                        datalist #scopes { @for name in names { option value=(name) {} } }
                    }
                    input name="text" placeholder="Reason (optional)" aria-label="Reason" autocomplete="off";
                    button { "pause" } " " button type="reset" { "go back" }
                    p.faint { "Running tasks finish. The others keep their order until you resume them." }
                    code { "agentcoord tasks pause …" }
                }
            }
        }
    }
}

/// Renders a button that pauses or resumes one scope at once.
fn render_switch(action: &str, scope: &TaskScope) -> Html {
    let (kind, name) = match scope {
        TaskScope::Tag(tag) => ("tag", tag.as_str()),
        TaskScope::Group(name) => ("group", name.as_str()),
        _ => ("all", ""),
    };
    render_switch_form(action, kind, name, &resume_command(scope).replacen(RESUME, action, 1))
}

fn render_switch_form(action: &str, kind: &str, name: &str, command: &str) -> Html {
    html! {
        // The ID tells `page.js` when another button takes this one's place.
        form.switch id={ (action) "-" (kind) "-" (name) } action=(View::Flow.url()) data-action=(action)
            data-scope=(kind) data-name=(name)
        {
            button title=(escape_line(command)) { (action) }
        }
    }
}

fn filter_for(scope: &TaskScope) -> ViewParams {
    match scope {
        TaskScope::Tag(tag) => ViewParams::for_tag(tag),
        TaskScope::Group(name) => ViewParams::for_group(name),
        _ => ViewParams::default(),
    }
}

/// Renders up to `max_rows` pauses, each with a button that ends it.
pub(crate) fn render_pause_list(pauses: &[PauseView], max_rows: usize, access: Access) -> Html {
    html! {
        ul.list.pauses { @for pause in pauses.iter().take(max_rows) { (render_pause(pause, None, access)) } }
        (render_hidden_pauses(pauses, max_rows))
    }
}

pub(crate) fn render_pauses(pauses: &[PauseView], limiters: &Limiters, queue: &QueueStats, access: Access) -> Html {
    let has_paused_limiter = limiters.items.iter().any(|limiter| limiter.paused_until.is_some());

    html! {
        h2 { "Pauses" }
        @if pauses.is_empty() && !has_paused_limiter {
            p.vacant { "Nothing is paused." }
        } @else {
            ul.list.pauses {
                @for pause in pauses.iter().take(MAX_PAUSES) {
                    (render_pause(pause, Some(queue.in_scope(&pause.scope).sum(&HELD_STATES)), access))
                }
                @for limiter in &limiters.items {
                    @if let Some(until) = limiter.paused_until { (render_limiter_pause(&limiter.name, until, access)) }
                }
            }
            (render_hidden_pauses(pauses, MAX_PAUSES))
        }
    }
}

fn render_hidden_pauses(pauses: &[PauseView], max_rows: usize) -> Html {
    let hidden = pauses.len().saturating_sub(max_rows);
    html! { @if hidden > 0 { p.more { (count(hidden as u64, "other pause")) " not shown" } } }
}

/// `held` is the number of tasks that it keeps from running, if they've been counted.
fn render_pause(pause: &PauseView, held: Option<usize>, access: Access) -> Html {
    let url = filter_for(&pause.scope).tasks_url(&HELD_STATES.map(TaskState::word).join(","));

    html! {
        li {
            span.pill.task-paused { "paused" }
            div {
                a.what href=(url) { (escape_line(&pause.scope.to_string())) }
                small {
                    @if let Some(held) = held { a.held href=(url) { "Holds " (count(held as u64, "task")) } " · " }
                    (render_agent(&pause.by)) ", " (ago(pause.since))
                    @if let Some(reason) = &pause.reason { ": " (escape_line(reason)) }
                }
                @if access == Access::ReadOnly { code { (escape_line(&resume_command(&pause.scope))) } }
            }
            @if access == Access::ReadWrite { (render_switch(RESUME, &pause.scope)) }
        }
    }
}

fn render_limiter_pause(name: &str, until: Stamp, access: Access) -> Html {
    let command = format!("agentcoord tasks resume --limiter {}", shell_quote(name));

    html! {
        li {
            span.pill.task-paused { "paused" }
            div {
                span.what { "calls through the limiter " (escape_line(name)) }
                small { "Resumes " (until.ahead()) }
                @if access == Access::ReadOnly { code { (escape_line(&command)) } }
            }
            @if access == Access::ReadWrite { (render_switch_form(RESUME, LIMITER, name, &command)) }
        }
    }
}

pub(crate) fn render_groups(groups: &[GroupRow], total: usize, pauses: &[PauseView], access: Access) -> Html {
    let states = choose_states(groups.iter().map(|group| &group.states));

    html! {
        h2 {
            "Busiest groups"
            @if total > groups.len() { small { (groups.len()) " of " (format_count(total)) } }
        }
        @if groups.is_empty() {
            p.vacant { "No group has unfinished tasks." }
        } @else {
            table.by-tag.groups {
                thead {
                    tr {
                        th scope="col" { "group" }
                        @for name in states.iter().map(|state| state.word()).chain(["limit"]) {
                            th.number scope="col" { (name) }
                        }
                        @if access == Access::ReadWrite { td {} }
                    }
                }
                tbody { @for group in groups { (render_group(group, &states, pauses, access)) } }
            }
        }
    }
}

fn render_group(group: &GroupRow, states: &[TaskState], pauses: &[PauseView], access: Access) -> Html {
    let scope = TaskScope::group(&group.name);
    let filter = filter_for(&scope);
    let is_paused = pauses.iter().any(|pause| pause.scope == scope);

    html! {
        tr {
            td { a href=(filter.tasks_url("")) { (escape_line(&group.name)) } }
            (render_count_cells(&group.states, states, &filter))
            td.number data-label="limit" { @if let Some(limit) = group.limit { (limit) } }
            @if access == Access::ReadWrite {
                td.control { (render_switch(if is_paused { RESUME } else { PAUSE }, &scope)) }
            }
        }
    }
}

pub(crate) fn render_schedules(schedules: &Schedules) -> Html {
    let items = &schedules.items;

    html! {
        h2 { "Schedules" @if items.len() > MAX_SCHEDULES { small { (MAX_SCHEDULES) " of " (items.len()) } } }
        @if items.is_empty() {
            p.vacant { "There are no schedules." }
        } @else {
            table.schedules {
                thead {
                    tr { @for name in ["name", "cron", "zone", "last run", "next run"] { th scope="col" { (name) } } }
                }
                tbody { @for schedule in items.iter().take(MAX_SCHEDULES) { (render_schedule(schedule)) } }
            }
        }
        @if items.iter().any(|schedule| schedule.overdue) {
            p.faint {
                "An overdue schedule runs as soon as its program starts again. To remove one, run "
                code.inline { "agentcoord tasks unschedule NAME" } "."
            }
        }
    }
}

fn render_schedule(schedule: &ScheduleView) -> Html {
    let last_run = schedule.last_run.map_or_else(|| "never".to_owned(), ago);

    html! {
        tr {
            td { (escape_line(&schedule.name)) }
            td { code { (escape_line(&schedule.cron)) } }
            td { (escape_line(&schedule.zone)) }
            td data-label="last run" {
                @if let Some(id) = &schedule.last_task { a.link href=(details_url(RowKind::Task, id)) { (last_run) } }
                @else { (last_run) }
            }
            td data-label="next run" title=(schedule.next_run.local()) {
                @if schedule.overdue { span.pill.task-dead { "overdue" } " was due " (ago(schedule.next_run)) }
                @else { (schedule.next_run.ahead()) }
            }
        }
    }
}

/// `page` is the output of `tasks limiters`.
pub(crate) fn render_limiters(page: &Page) -> Html {
    html! {
        h2 { "Rate limiters" }
        div.limiters { @for part in page.parts() { (render_part(part)) } }
    }
}
