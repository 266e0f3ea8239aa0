//! Renders the merge queue.

use agentcoord::monitoring::outcome::LandingResult;
use agentcoord_util::duration;
use agentcoord_util::escape::escape_line;
use agentcoord_views::clock::Stamp;
use agentcoord_views::merge_queue::listing::format_estimate;
use agentcoord_views::output::grid::RowKind;
use maud::{Html, html};

use super::charts::{clip, kind_class, render_empty_state, render_range_picker};
use super::prose::{render_code_spans, render_prose};
use super::style::render_agent_link;
use crate::merge_queue::{Attempt, Listing, MergeQueue, State};
use crate::range::TimeRange;
use crate::timeline::{Kind, caption_landing_result, format_length};
use crate::view::{View, ViewParams, details_url};

const MAX_SUMMARY_ROWS: usize = 6;
const RANGES: [TimeRange; 3] = [TimeRange::Hour, TimeRange::EightHours, TimeRange::Day];

pub(crate) fn render_merge_queue(queue: &MergeQueue, params: &ViewParams) -> Html {
    let range = match params.range {
        TimeRange::Auto => TimeRange::Hour,
        range => range,
    };

    html! {
        section #queued {
            @if !queue.queued.is_empty() {
                ol.list.attempts { @for (place, attempt) in &queue.queued { (render_attempt(attempt, Some(*place))) } }
            } @else if params.search.is_empty() {
                (render_empty_state(
                    "The queue is empty",
                    &html! { "A branch joins it when its agent runs " code { "agentcoord land" } "." },
                ))
            } @else {
                p.faint { "nothing found in the queue" }
            }
        }

        @if !queue.failed.attempts.is_empty() {
            section #failed {
                h2 { "Waiting for a fix " b { (queue.failed.attempts.len() + queue.failed.hidden) } }
                (render_listing(&queue.failed))
            }
        }

        section #recent {
            div.section-head {
                h2 { "Recent landings" }
                (render_range_picker(&View::MergeQueue, params, &RANGES, range))
            }
            @if queue.is_pruned { p.note { "Some of this range's events are no longer in the log." } }
            @if queue.recent.attempts.is_empty() {
                p.faint { @if params.search.is_empty() { "none in " (range.describe()) } @else { "nothing found" } }
            } @else {
                (render_listing(&queue.recent))
            }
        }
    }
}

/// Renders what the overview shows of the queue.
pub(crate) fn render_queue_summary(queue: &MergeQueue) -> Html {
    let url = View::MergeQueue.url();
    let failed = &queue.failed.attempts;

    html! {
        @if !queue.queued.is_empty() || !failed.is_empty() {
            h2 { a href=(url) { "Merge queue" } " " b { (queue.queued.len() + failed.len() + queue.failed.hidden) } }
            ul.list.attempts {
                @for (_, attempt) in queue.queued.iter().take(MAX_SUMMARY_ROWS) { (render_attempt(attempt, None)) }
                @for attempt in failed.iter().take(MAX_SUMMARY_ROWS) { (render_attempt(attempt, None)) }
            }
        }
        @if !queue.recent.attempts.is_empty() {
            h2 { a href=(url) { "Latest landings" } }
            ul.list.attempts {
                @for attempt in queue.recent.attempts.iter().take(MAX_SUMMARY_ROWS) { (render_attempt(attempt, None)) }
            }
        }
    }
}

fn render_listing(listing: &Listing) -> Html {
    html! {
        ul.list.attempts { @for attempt in &listing.attempts { (render_attempt(attempt, None)) } }
        @if listing.hidden > 0 { p.more { (listing.hidden) " earlier, not shown" } }
    }
}

fn render_attempt(attempt: &Attempt, place: Option<usize>) -> Html {
    let (kind, state) = match &attempt.state {
        State::Waiting => (Kind::Queued, "Waiting".to_owned()),
        State::WaitingForSlot => (Kind::Wait, "Waiting for a build slot".to_owned()),
        State::Checking(elapsed) => {
            let length = format_length(duration::millis(*elapsed));
            (Kind::Build, format!("Checking for {length}"))
        }
        State::Interrupted => (Kind::Wait, "Interrupted. Run land again to resume.".to_owned()),
        State::Finished(result) => (Kind::from_landing(result), caption_landing_result(result)),
    };
    let time = match attempt.state {
        State::Interrupted | State::Finished(_) => duration::format_ago(attempt.at),
        _ => format!(
            "queued for {}",
            format_length(Stamp::now().0.saturating_sub(attempt.at))
        ),
    };

    let landing = &attempt.landing;
    let task = landing.task.as_ref().zip(attempt.task_title.as_ref());

    let commits = match (&attempt.state, &attempt.base) {
        (State::Finished(LandingResult::Landed { commit }), Some(base)) => Some(format!("{base}..{commit}")),
        (State::Finished(LandingResult::Landed { commit }), None) => Some(commit.clone()),
        _ => None,
    };

    html! {
        li class=(kind_class(kind)) {
            @if let Some(place) = place { b.rank { (place) } }
            div.subject {
                @if let Some((id, title)) = task { a href=(details_url(RowKind::Task, id)) { (render_code_spans(&clip(title))) } }
                code { (clip(&landing.branch)) " → " (clip(&landing.target)) }
            }
            div.who { @if let Some(who) = &attempt.who { (render_agent_link(who)) } }
            div.outcome {
                // The reason quotes the check's command. In a conflict's paths, a backtick is only a backtick.
                @if kind == Kind::FailedCheck {
                    (render_prose(&state))
                } @else if let Some(commits) = commits {
                    a href=(View::Commits(commits).url()) { (clip(&state)) }
                } @else if kind == Kind::Failed {
                    (escape_line(&state))
                } @else {
                    (clip(&state))
                }
                @if let Some(log) = &attempt.log { " " a.link href=(View::Output(log.clone()).url()) { "View the output" } }
                @if let Some(wait) = attempt.estimated_wait { ", about " (format_estimate(wait.as_secs())) " left" }
            }
            div.when { (time) }
        }
    }
}
