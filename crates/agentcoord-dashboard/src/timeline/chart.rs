//! Decides what a timeline shows, within a fixed budget of lanes and marks.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use agentcoord::core::time::WallMs;
use agentcoord_history::{BackendSwitch, Lane, Span, TaskResult, Timeline};
use agentcoord_util::escape::shorten_principal;
use jiff::tz::TimeZone;

use super::caption::Caption;
use super::kind::{Kind, Track};
use super::marks::{Row, pack_lane};
use super::window::Window;
use crate::range::{SECOND, TimeRange};
use crate::view::ViewParams;

const MAX_LANES: usize = 100;
const MAX_MARKS: usize = 1_500;
const MAX_SWITCHES: usize = 20;
/// Spans are merged if they're shorter than the window divided by this, or more eagerly if there are too many.
const FINEST_DIVISION: u64 = 140;
/// The automatic range doesn't zoom in any further than this.
const MIN_WINDOW: u64 = 30 * SECOND;

/// The part of a timeline that's drawn.
pub(crate) struct Chart<'a> {
    pub(crate) window: Window,
    pub(crate) lanes: Vec<ChartLane<'a>>,
    /// How many agents were left out, because others were active more recently.
    pub(crate) hidden_lanes: usize,
    /// The latest failovers and failbacks, newest first.
    pub(crate) switches: Vec<&'a BackendSwitch>,
    /// Set if the window's events before this time are no longer in the log.
    pub(crate) pruned_until: Option<WallMs>,
    pub(crate) completed_tasks: usize,
    /// The tasks that became failed or dead.
    pub(crate) failed_tasks: usize,
    span_counts: BTreeMap<Kind, usize>,
}

pub(crate) struct ChartLane<'a> {
    pub(crate) who: &'a str,
    pub(crate) rows: Vec<Row<'a>>,
}

/// A lane's spans that are in the window and match the search.
struct Selection<'a> {
    who: &'a str,
    spans: Vec<&'a Span>,
}

impl<'a> Chart<'a> {
    pub(crate) fn new(timeline: &'a Timeline, params: &ViewParams, zone: TimeZone) -> Self {
        let window = choose_window(timeline, params.range, zone);

        let mut selections: Vec<_> = timeline
            .lanes
            .iter()
            .map(|lane| select_spans(lane, &window, params))
            .filter(|selection| !selection.spans.is_empty())
            .collect();

        // Keep the agents that were active most recently, and show them by name.
        let hidden_lanes = selections.len().saturating_sub(MAX_LANES);
        selections.sort_by_cached_key(|selection| Reverse(selection.spans.iter().map(|span| span.end).max()));
        selections.truncate(MAX_LANES);
        selections.sort_by_key(|selection| selection.who);

        // The totals are for the whole window, whatever is searched for or left out.
        let mut span_counts = BTreeMap::new();
        for span in drawn_spans(timeline).filter(|span| window.shows(span)) {
            *span_counts.entry(Kind::from_span(&span.kind)).or_default() += 1;
        }
        let tasks = timeline.tasks.iter().filter(|task| task.at >= window.since);
        let switches = timeline.switches.iter().filter(|switch| switch.at >= window.since);

        Self {
            lanes: pack_within_budget(&selections, &window),
            hidden_lanes,
            switches: switches.rev().take(MAX_SWITCHES).collect(),
            pruned_until: timeline.complete_since.filter(|at| *at > window.since),
            completed_tasks: tasks
                .clone()
                .filter(|task| task.result == TaskResult::Completed)
                .count(),
            failed_tasks: tasks
                .filter(|task| matches!(task.result, TaskResult::Failed { will_retry: false, .. }))
                .count(),
            span_counts,
            window,
        }
    }

    /// Counts the window's spans of one kind.
    pub(crate) fn count(&self, kind: Kind) -> usize {
        self.span_counts.get(&kind).copied().unwrap_or_default()
    }
}

fn drawn_spans(timeline: &Timeline) -> impl Iterator<Item = &Span> {
    let spans = timeline.spans().map(|(_, span)| span);
    spans.filter(|span| Track::from_span(&span.kind).is_some())
}

fn choose_window(timeline: &Timeline, range: TimeRange, zone: TimeZone) -> Window {
    let until = timeline.until;
    let mut window = Window {
        since: until.saturating_sub(range.millis()),
        until,
        zone,
    };

    if range == TimeRange::Auto
        && let Some(first) = find_first_activity(timeline, &window)
    {
        // A 2% margin keeps the first mark off the edge, and shows where pruned events would have been.
        let active_length = until - first;
        let margin = active_length / 50;
        let length = (active_length + margin).max(MIN_WINDOW);

        // The automatic range only ever zooms in, even if the first span started before the window.
        window.since = window.since.max(until.saturating_sub(length));
    }
    window
}

/// Returns when the earliest span or backend switch that's visible in the window began.
fn find_first_activity(timeline: &Timeline, window: &Window) -> Option<WallMs> {
    let spans = drawn_spans(timeline).filter(|span| window.shows(span));
    let switches = timeline.switches.iter().filter(|switch| switch.at >= window.since);

    spans
        .map(|span| span.start)
        .chain(switches.map(|switch| switch.at))
        .min()
}

fn select_spans<'a>(lane: &'a Lane, window: &Window, params: &ViewParams) -> Selection<'a> {
    let matches_search = |span: &Span| {
        let mut texts = Caption::from_span(span).lines;
        texts.push(shorten_principal(&lane.who).to_owned());
        params.matches(&texts)
    };

    let spans = lane
        .spans
        .iter()
        .filter(|span| window.shows(span) && Track::from_span(&span.kind).is_some())
        .filter(|span| params.search.is_empty() || matches_search(span));
    Selection {
        who: &lane.who,
        spans: spans.collect(),
    }
}

/// Packs the lanes at the finest resolution that needs no more than [`MAX_MARKS`].
fn pack_within_budget<'a>(selections: &[Selection<'a>], window: &Window) -> Vec<ChartLane<'a>> {
    // With a power of two, marks don't regroup on every refresh while the automatic range grows.
    let mut resolution = (window.length() / FINEST_DIVISION).next_power_of_two();

    // This ends, because a coarse enough resolution leaves one mark for each track of each lane.
    loop {
        let lanes: Vec<_> = selections
            .iter()
            .map(|selection| ChartLane {
                who: selection.who,
                rows: pack_lane(&selection.spans, resolution),
            })
            .collect();

        let rows = lanes.iter().flat_map(|lane| &lane.rows);
        if rows.map(|row| row.marks.len()).sum::<usize>() <= MAX_MARKS {
            return lanes;
        }
        resolution *= 2;
    }
}
