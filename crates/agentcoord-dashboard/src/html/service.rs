//! Renders how a service is doing: its throughput, its failures, its oldest wait, and the load on each tag.

use std::slice;

use agentcoord::core::agent::LiveWorker;
use agentcoord::core::task::facts::run::is_plan_tag;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_history::queue::{Minute, StateCounts, TagLoad};
use agentcoord_util::duration::format_short;
use agentcoord_util::escape::escape_line;
use agentcoord_views::output::Stamp;
use agentcoord_views::output::reply::group_digits;
use agentcoord_views::output::text::count;
use agentcoord_views::panes::Pane;
use maud::{Html, html};

use super::tasks::{format_count, state_class};
use crate::view::{View, ViewParams};

const MAX_TAGS: usize = 20;
/// How many of the latest minutes the current rate is averaged over.
const RATE_MINUTES: usize = 5;

fn format_wait(since: WallMs) -> String {
    format_short(Stamp::now().0.saturating_sub(since))
}

/// Renders the figures that say whether a service is keeping up. Each links to what it counts.
pub(crate) fn render_vitals(
    minutes: &[Minute],
    counts: &StateCounts,
    loads: &[TagLoad],
    workers: usize,
    trend: Option<String>,
) -> Html {
    let done: u64 = minutes.iter().map(|minute| minute.completed).sum();
    let failed: u64 = minutes.iter().map(|minute| minute.failed).sum();
    let recent: u64 = minutes
        .iter()
        .rev()
        .take(RATE_MINUTES)
        .map(|minute| minute.completed)
        .sum();
    let oldest = loads.iter().filter_map(|load| load.oldest_ready_since).min();
    let ready = counts.get(TaskState::Ready);
    let last_hour = ViewParams {
        since: "1h".to_owned(),
        ..ViewParams::default()
    };

    html! {
        div.vitals {
            a href=(last_hour.tasks_url("done")) {
                span { "Done, last hour" }
                b { (group_digits(done)) }
                small { (group_digits(recent)) " in the last " (RATE_MINUTES) " minutes" }
            }
            a.alarming[failed > 0] href=(last_hour.tasks_url("failed,dead")) {
                span { "Failed or dead, last hour" }
                b { (group_digits(failed)) }
                small { @if failed > 0 { (format_share(failed, done + failed)) " of the tasks that ended" } }
            }
            a href=(ViewParams::default().tasks_url("ready")) {
                span { "Oldest wait" }
                b { (oldest.map_or_else(|| "0s".to_owned(), format_wait)) }
                small { (format_count(ready)) " ready" @if let Some(trend) = trend { ", " (trend) } @else { " for a worker" } }
            }
            a.alarming[workers == 0 && ready > 0] href=(View::Pane(Pane::Agents).url()) {
                span { "Workers" }
                b { (workers) }
                small { (count(counts.get(TaskState::Active) as u64, "task")) " active" }
            }
        }
    }
}

fn format_share(part: u64, whole: u64) -> String {
    match part * 100 / whole {
        0 => "under 1%".to_owned(),
        percent => format!("{percent}%"),
    }
}

/// Picks the states that get a column, in a table with these rows.
pub(super) fn choose_states<'a>(rows: impl Iterator<Item = &'a StateCounts> + Clone) -> Vec<TaskState> {
    let is_shown = |state: &TaskState| {
        matches!(state, TaskState::Active | TaskState::Ready) || rows.clone().any(|counts| counts.get(*state) > 0)
    };
    TaskState::ALL.into_iter().filter(is_shown).collect()
}

/// Renders a cell for each state, which links to the tasks that pass the filter and are in that state.
pub(super) fn render_count_cells(counts: &StateCounts, states: &[TaskState], filter: &ViewParams) -> Html {
    html! {
        @for &state in states {
            @let number = counts.get(state);
            td class={ "number " @if number == 0 { "none" } @else { (state_class(state)) } } data-label=(state.word()) {
                @if number == 0 { "0" } @else { a href=(filter.tasks_url(state.word())) { (format_count(number)) } }
            }
        }
    }
}

pub(crate) fn render_tags(mut loads: Vec<TagLoad>, workers: &[LiveWorker]) -> Html {
    // A tag whose workers are keeping up may have no open task.
    for tag in workers.iter().flat_map(|worker| &worker.tags) {
        if !tag.is_empty() && !loads.iter().any(|load| load.tag == *tag) && !is_plan_tag(tag) {
            let mut idle = TagLoad::default();
            idle.tag.clone_from(tag);
            loads.push(idle);
        }
    }
    if loads.is_empty() || (workers.is_empty() && loads.iter().all(|load| load.tag.is_empty())) {
        return Html::default();
    }

    let (shown, hidden) = loads.split_at(loads.len().min(MAX_TAGS));
    let states = choose_states(shown.iter().map(|load| &load.states));
    html! {
        table.by-tag {
            thead {
                tr {
                    th scope="col" { "tag" }
                    @for name in states.iter().map(|state| state.word()).chain(["oldest wait", "workers"]) {
                        th.number scope="col" { (name) }
                    }
                }
            }
            tbody { @for load in shown { (render_tag(load, &states, workers)) } }
        }
        @if !hidden.is_empty() { p.more { (count(hidden.len() as u64, "quieter tag")) " not shown" } }
    }
}

fn render_tag(load: &TagLoad, states: &[TaskState], workers: &[LiveWorker]) -> Html {
    let workers = workers
        .iter()
        .filter(|worker| worker.takes(slice::from_ref(&load.tag), &[]))
        .count();
    let filter = ViewParams::for_tag(&load.tag);

    html! {
        tr {
            td {
                a href=(filter.tasks_url("")) { @if load.tag.is_empty() { "(no tag)" } @else { (escape_line(&load.tag)) } }
            }
            (render_count_cells(&load.states, states, &filter))
            td.number data-label="oldest wait" { (load.oldest_ready_since.map(format_wait).unwrap_or_default()) }
            td.number.unserved[workers == 0 && load.ready > 0] data-label="workers" { (workers) }
        }
    }
}

pub(crate) fn render_throughput(minutes: &[Minute]) -> Html {
    let peak = minutes
        .iter()
        .map(|minute| minute.completed + minute.failed)
        .max()
        .unwrap_or(0);
    let completed: u64 = minutes.iter().map(|minute| minute.completed).sum();
    let failed: u64 = minutes.iter().map(|minute| minute.failed).sum();
    // One failure among thousands still has to be visible.
    let height = |number: u64| (number * 30).div_ceil(peak);

    html! {
        @if peak > 0 {
            figure.throughput {
                figcaption.faint {
                    "Last hour: " span.node-done { (group_digits(completed)) " done" } ", "
                    span.node-failed { (group_digits(failed)) " failed or dead" }
                    ", at most " (group_digits(peak)) " a minute"
                }
                svg viewBox={ "0 0 " (minutes.len()) " 31" } preserveAspectRatio="none" aria-hidden="true" {
                    @for (x, minute) in minutes.iter().enumerate().filter(|(_, minute)| **minute != Minute::default()) {
                        @let (done, failed) = (height(minute.completed), height(minute.failed));
                        g {
                            title { (minute.completed) " done, " (minute.failed) " failed or dead" }
                            rect.node-done x=(x) y=(31 - done) width="0.8" height=(done) {}
                            rect.node-failed x=(x) y=(31 - done - failed) width="0.8" height=(failed) {}
                        }
                    }
                }
                div.ticks aria-hidden="true" { small { "1h ago" } small { "30m ago" } small { "now" } }
            }
        }
    }
}
