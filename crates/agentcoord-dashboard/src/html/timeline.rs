//! Renders the timeline.
//!
//! The content security policy forbids inline styles, so positions are written as `data-left` and `data-width`, and
//! `charts.js` applies them.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use agentcoord::backend::EngineKind;
use agentcoord::core::time::WallMs;
use agentcoord_history::BackendSwitch;
use agentcoord_views::output::text::count;
use maud::{Html, html};

use super::charts::{clip, kind_class, render_empty_state, render_range_picker};
use super::style::render_agent_link;
use crate::range::TimeRange;
use crate::timeline::{Caption, Chart, ChartLane, Kind, Mark, Row, Window, format_length};
use crate::view::{View, ViewParams};

/// With more lanes than this, they're drawn thinner.
const MAX_ROOMY_LANES: usize = 12;

pub(crate) fn render_timeline(chart: &Chart<'_>, params: &ViewParams) -> Html {
    html! {
        div.toolbar {
            span.faint { (chart.window.describe()) }
            (render_range_picker(&View::Timeline, params, &TimeRange::ALL, params.range))
        }
        (render_totals(chart))
        div.notes { (render_notes(chart)) }

        @if !chart.lanes.is_empty() || !chart.switches.is_empty() {
            (render_chart(chart))
        } @else if params.search.is_empty() {
            (render_empty_state(
                &format!("No activity in {}", params.range.describe()),
                &html! { "Tasks, builds, waits, refusals and landings appear here as they happen." },
            ))
        } @else {
            p.faint { "nothing found" }
        }
    }
}

fn render_totals(chart: &Chart<'_>) -> Html {
    let totals = [
        (Kind::Task, chart.completed_tasks, "Task done", "Tasks done"),
        (Kind::Failed, chart.failed_tasks, "Task failed", "Tasks failed"),
        (Kind::Landed, chart.count(Kind::Landed), "Landing", "Landings"),
        (Kind::Refused, chart.count(Kind::Refused), "Refusal", "Refusals"),
        (Kind::Conflict, chart.count(Kind::Conflict), "Conflict", "Conflicts"),
        (
            Kind::FailedCheck,
            chart.count(Kind::FailedCheck),
            "Failed check",
            "Failed checks",
        ),
    ];
    // The others are about coding agents, so a service never has any.
    let shown = totals
        .into_iter()
        .filter(|(kind, total, ..)| matches!(kind, Kind::Task | Kind::Failed) || *total > 0);

    html! {
        ul.totals {
            @for (kind, total, singular, plural) in shown {
                li class=(kind_class(kind)) { b { (total) } " " span { (if total == 1 { singular } else { plural }) } }
            }
        }
    }
}

fn render_notes(chart: &Chart<'_>) -> Html {
    html! {
        @if let Some(at) = chart.pruned_until {
            p.note {
                "Some events before " (chart.window.time_of_day(at))
                " are no longer in the log, so the shaded part is incomplete."
            }
        }
        @if chart.hidden_lanes > 0 {
            p.note {
                "Not shown: " (count(chart.hidden_lanes as u64, "agent"))
                " with less recent activity. Search for one to see its lane."
            }
        }
    }
}

fn render_chart(chart: &Chart<'_>) -> Html {
    let window = &chart.window;
    let ticks = window.ticks();

    html! {
        figure #timeline .crowded[chart.lanes.len() > MAX_ROOMY_LANES] {
            div.axis {
                @for tick in &ticks {
                    // A label at the very edge would be cut off.
                    @if (6.0..94.0).contains(&window.percent(tick.at)) {
                        time.minor[tick.is_minor] data-left=(left(window, tick.at)) { (tick.label) }
                    }
                }
            }
            div.plot {
                div.backdrop aria-hidden="true" {
                    @for tick in &ticks { i data-left=(left(window, tick.at)) {} }
                    @for switch in &chart.switches { i.switch data-left=(left(window, switch.at)) {} }
                    @if let Some(at) = chart.pruned_until { i.pruned data-left="0" data-width=(left(window, at)) {} }
                }
                @if !chart.switches.is_empty() { (render_switches(&chart.switches, window)) }
                @for lane in &chart.lanes { (render_lane(lane, window)) }
            }
            figcaption {
                ul.legend {
                    @for kind in Kind::LEGEND.into_iter().filter(|kind| chart.count(*kind) > 0) {
                        li { i class={ "swatch " (kind_class(kind)) } {} (kind.legend()) }
                    }
                    @if !chart.switches.is_empty() { li { i.swatch.is-switch {} "Backend switch" } }
                }
            }
        }
    }
}

fn render_switches(switches: &[&BackendSwitch], window: &Window) -> Html {
    html! {
        div #lane-backend .lane role="group" aria-label="Backend" {
            div.who.faint { "Backend" }
            div.rows {
                div.row.steps {
                    @for switch in switches.iter().rev() {
                        @let time = window.time_of_day(switch.at);
                        div.mark.is-switch role="img" tabindex="0" data-left=(left(window, switch.at))
                            aria-label={ (describe_switch(switch)) "\n" (clip(&switch.reason)) "\n" (time) } {}
                    }
                }
            }
        }
    }
}

fn describe_switch(switch: &BackendSwitch) -> &'static str {
    match switch.to {
        Some(EngineKind::Redis) => "Switched to Redis",
        Some(_) => "Switched to SQLite",
        None => "The backend changed",
    }
}

fn render_lane(lane: &ChartLane<'_>, window: &Window) -> Html {
    // IDs let `page.js` recognize a lane or a mark after an update, so that it keeps the focus.
    let id = format!(
        "lane-{:x}",
        BuildHasherDefault::<DefaultHasher>::new().hash_one(lane.who)
    );

    html! {
        div.lane id=(id) role="group" aria-label=(clip(lane.who)) {
            div.who { (render_agent_link(lane.who)) }
            div.rows {
                @for (index, row) in lane.rows.iter().enumerate() {
                    (render_row(row, &format!("{id}-{}{}", row.track.name(), count_same_track(lane, index)), window))
                }
            }
        }
    }
}

/// Counts the rows above this one that belong to the same track. Unlike the row's index, this doesn't change when another
/// track gains a row, so it makes for a stable ID.
fn count_same_track(lane: &ChartLane<'_>, index: usize) -> usize {
    let track = lane.rows[index].track;
    lane.rows[..index].iter().filter(|row| row.track == track).count()
}

fn render_row(row: &Row<'_>, id: &str, window: &Window) -> Html {
    html! {
        div id=(id) class={ "row " (row.track.name()) } {
            @for (index, mark) in row.marks.iter().enumerate() {
                // Tab stops once in each row, and the arrow keys move along it.
                @let is_tab_stop = index + 1 == row.marks.len();
                // A mark's ID is based on its start. An instant can share its start with the span that follows it, so the
                // second of the two gets a suffix.
                @let shares_start = index > 0 && row.marks[index - 1].start == mark.start;
                @let mark_id = format!("{id}-{}{}", mark.start, if shares_start { "b" } else { "" });
                (render_mark(mark, &mark_id, is_tab_stop, window))
            }
        }
    }
}

fn render_mark(mark: &Mark<'_>, id: &str, is_tab_stop: bool, window: &Window) -> Html {
    let caption = Caption::from_mark(mark);
    let mut lines: Vec<String> = caption.lines.iter().map(|line| clip(line)).collect();
    lines.push(describe_times(mark, window));

    let width = window.percent(mark.end) - window.percent(mark.start);

    html! {
        div id=(id) class={ "mark " (kind_class(mark.kind())) @if mark.is_open() { " ongoing" } }
            role="img" aria-label=(lines.join("\n")) tabindex=(if is_tab_stop { 0 } else { -1 })
            data-left=(left(window, mark.start)) data-width=(format!("{width:.2}")) {
            span { (clip(&caption.label)) }
            @if let Some(kind) = mark.flag() { i class={ "flag " (kind_class(kind)) } {} }
        }
    }
}

fn describe_times(mark: &Mark<'_>, window: &Window) -> String {
    let start = window.time_of_day(mark.start);
    let length = format_length(mark.end - mark.start);

    if mark.is_open() {
        format!("Since {start} ({length})")
    } else if mark.start == mark.end {
        start
    } else {
        format!("{start} to {} ({length})", window.time_of_day(mark.end))
    }
}

/// Formats a time as the value of `data-left`, which is a percentage of the chart's width.
fn left(window: &Window, at: WallMs) -> String {
    format!("{:.2}", window.percent(at))
}

#[cfg(test)]
mod tests {
    use agentcoord::monitoring::outcome::{Landing, LandingResult};
    use agentcoord_history::{Lane, Span, SpanKind, Timeline, Wait};
    use jiff::tz::TimeZone;

    use super::*;
    use crate::range::{HOUR, MINUTE};

    const NOW: WallMs = 1_000 * HOUR;

    /// A span between two points, given as how long ago they were.
    fn span(start: u64, end: u64, kind: SpanKind) -> Span {
        Span {
            start: NOW - start,
            end: NOW - end,
            is_open: false,
            kind,
        }
    }

    fn task(title: &str) -> SpanKind {
        SpanKind::Task {
            id: "3f".to_owned(),
            title: title.to_owned(),
            result: None,
        }
    }

    fn timeline(lanes: impl IntoIterator<Item = Vec<Span>>) -> Timeline {
        let to_lane = |(index, spans)| Lane {
            who: format!("agent:a{index:03}"),
            spans,
        };

        Timeline {
            since: NOW - 48 * HOUR,
            until: NOW,
            complete_since: None,
            lanes: lanes.into_iter().enumerate().map(to_lane).collect(),
            tasks: Vec::new(),
            delegations: Vec::new(),
            switches: Vec::new(),
        }
    }

    fn render(timeline: &Timeline, range: TimeRange) -> String {
        let params = ViewParams {
            range,
            ..ViewParams::default()
        };
        render_timeline(&Chart::new(timeline, &params, TimeZone::UTC), &params).into_string()
    }

    #[test]
    fn automatic_range_fits_the_last_hours_activity() {
        let timeline = timeline([vec![
            span(3 * HOUR, 2 * HOUR, task("Earlier")),
            span(3 * MINUTE, 0, task("Demo")),
        ]]);

        let fitted = render(&timeline, TimeRange::Auto);
        assert!(
            fitted.contains(r#"data-width="98.04""#) && !fitted.contains("Earlier"),
            "{fitted}"
        );
        assert!(render(&timeline, TimeRange::Hour).contains(r#"data-left="95.00" data-width="5.00""#));
        assert!(render(&timeline, TimeRange::EightHours).contains("Earlier"));
    }

    #[test]
    fn overlapping_tasks_get_their_own_rows_and_consecutive_ones_share() {
        let rows = |second_start| {
            let spans = vec![
                span(9 * MINUTE, 5 * MINUTE, task("A")),
                span(second_start, 0, task("B")),
            ];
            render(&timeline([spans]), TimeRange::Auto).matches("row tasks").count()
        };

        assert_eq!(rows(6 * MINUTE), 2);
        assert_eq!(rows(5 * MINUTE), 1);
    }

    #[test]
    fn pruning_is_only_mentioned_if_it_reaches_into_the_range() {
        let timeline = Timeline {
            complete_since: Some(NOW - 30 * MINUTE),
            ..timeline([vec![span(MINUTE, 0, task("A"))]])
        };

        assert!(render(&timeline, TimeRange::Hour).contains("before 15:30:00 are no longer in the log"));
        assert!(!render(&timeline, TimeRange::FiveMinutes).contains("no longer in the log"));
    }

    #[test]
    fn page_stays_small_with_a_full_log_and_still_shows_the_one_conflict() {
        let landing = |result| SpanKind::Landing {
            landing: Landing {
                branch: "topic".to_owned(),
                target: "main".to_owned(),
                task: None,
            },
            result: Some(result),
        };
        let landed = landing(LandingResult::Landed {
            commit: "1a2b3c4".to_owned(),
        });
        let kinds = [
            task("Task"),
            SpanKind::Build("make".to_owned()),
            SpanKind::Wait(Wait::Task(None)),
            landed,
        ];

        let lane = (1..=1_700).rev().zip(kinds.iter().cycle());
        let lane: Vec<Span> = lane
            .map(|(n, kind)| span(n * 50_000, n * 50_000 - 40_000, kind.clone()))
            .collect();
        let mut timeline = timeline(vec![lane; 60]);
        timeline.lanes[7].spans[803].kind = landing(LandingResult::Conflict { paths: Vec::new() });

        let page = render(&timeline, TimeRange::Day);
        assert!(page.len() < 500_000, "{} bytes", page.len());
        assert_eq!(page.matches("class=\"lane\"").count(), 60);
        assert_eq!(page.matches("flag is-conflict").count(), 1);
        assert!(page.contains("<b>25499</b> <span>Landings"));
    }

    #[test]
    fn agents_that_were_active_least_recently_are_left_out_and_counted() {
        let lanes = (0..103).map(|index| vec![span(9 * MINUTE, index * 1_000, task("A"))]);

        let page = render(&timeline(lanes), TimeRange::Auto);
        assert!(page.contains("Not shown: 3 agents") && page.contains("a099") && !page.contains("a100"));
    }
}
