//! Renders the load on each tag, and the chart of recent completions and failures.

use std::slice;

use agentcoord::core::agent::LiveWorker;
use agentcoord::core::task::facts::run::is_plan_tag;
use agentcoord_history::queue::{Minute, TagLoad};
use agentcoord_util::duration::format_short;
use agentcoord_util::escape::escape_line;
use maud::{Markup, html};

use crate::output::Stamp;
use crate::output::text::count;
use crate::ui::dashboard::view::{View, ViewParams};
use crate::ui::panes::Pane;

const MAX_TAGS: usize = 20;

pub(in crate::ui::dashboard) fn render_tags(mut loads: Vec<TagLoad>, workers: &[LiveWorker]) -> Markup {
    // A tag whose workers are keeping up may have no open task.
    for tag in workers.iter().flat_map(|worker| &worker.tags) {
        if !tag.is_empty() && !loads.iter().any(|load| load.tag == *tag) && !is_plan_tag(tag) {
            let mut idle = TagLoad::default();
            idle.tag.clone_from(tag);
            loads.push(idle);
        }
    }
    if loads.is_empty() || (workers.is_empty() && loads.iter().all(|load| load.tag.is_empty())) {
        return Markup::default();
    }

    html! {
        table.by-tag {
            thead {
                tr {
                    @for name in ["tag", "ready", "running", "waiting", "failed", "oldest wait", "workers"] {
                        th scope="col" { (name) }
                    }
                }
            }
            tbody { @for load in loads.iter().take(MAX_TAGS) { (render_tag(load, workers)) } }
        }
        @if loads.len() > MAX_TAGS { p.more { (count((loads.len() - MAX_TAGS) as u64, "quieter tag")) " not shown" } }
    }
}

fn render_tag(load: &TagLoad, workers: &[LiveWorker]) -> Markup {
    let workers = workers
        .iter()
        .filter(|worker| worker.takes(slice::from_ref(&load.tag), &[]))
        .count();
    let wait = load
        .oldest_ready_since
        .map(|since| format_short(Stamp::now().0.saturating_sub(since) / 1_000 * 1_000));
    let tasks = View::Pane(Pane::Tasks).url_with(&ViewParams {
        tag: load.tag.clone(),
        ..ViewParams::default()
    });
    let numbers = [
        ("ready", load.ready),
        ("running", load.running),
        ("waiting", load.waiting),
        ("failed", load.failed),
    ];

    html! {
        tr {
            td { a href=(tasks) { @if load.tag.is_empty() { "(no tag)" } @else { (escape_line(&load.tag)) } } }
            @for (name, number) in numbers { td.none[number == 0] data-label=(name) { (number) } }
            td data-label="oldest wait" { (wait.unwrap_or_default()) }
            td.unserved[workers == 0 && load.ready > 0] data-label="workers" { (workers) }
        }
    }
}

pub(in crate::ui::dashboard) fn render_throughput(minutes: &[Minute]) -> Markup {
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
                    "Last hour: " span.node-done { (completed) " completed" } ", " span.node-failed { (failed) " failed" }
                    ", at most " (peak) " a minute"
                }
                svg viewBox={ "0 0 " (minutes.len()) " 31" } preserveAspectRatio="none" aria-hidden="true" {
                    @for (x, minute) in minutes.iter().enumerate().filter(|(_, minute)| **minute != Minute::default()) {
                        @let (done, failed) = (height(minute.completed), height(minute.failed));
                        rect.node-done x=(x) y=(31 - done) width="0.8" height=(done) {}
                        rect.node-failed x=(x) y=(31 - done - failed) width="0.8" height=(failed) {}
                    }
                }
            }
        }
    }
}
