//! Draws a task's steps and waits over time.

use agentcoord::core::task::Task;
use agentcoord::core::time::WallMs;
use agentcoord::core::workflow::{SavedStep, StepKind};
use agentcoord_util::duration::format_short;
use maud::{Markup, html};

use super::charts::clip;
use crate::output::Stamp;
use crate::output::text::count;

const MAX_BARS: usize = 40;

struct Bar<'a> {
    name: &'a str,
    class: &'static str,
    start: WallMs,
    end: WallMs,
    /// Replaces the duration.
    state: Option<&'static str>,
}

/// `unsaved` is the step that the task is running, or that it has failed in.
pub(in crate::ui::dashboard) fn render_steps(task: &Task, steps: &[SavedStep], unsaved: Option<&str>) -> Markup {
    let last = task.completed_at.unwrap_or(Stamp::now().0);
    let (earlier, latest) = steps.split_at(steps.len().saturating_sub(MAX_BARS));
    let mut bars: Vec<Bar<'_>> = latest
        .iter()
        .map(|step| Bar {
            name: &step.name,
            class: if step.kind == StepKind::Step {
                "is-task"
            } else {
                "is-wait"
            },
            start: step.saved_at.saturating_sub(step.took),
            end: if step.value.is_some() { step.saved_at } else { last },
            state: None,
        })
        .collect();

    // Nothing has recorded when this one began, so it only gets a mark.
    if let Some(name) = unsaved.filter(|name| steps.iter().all(|step| step.name != *name)) {
        let (class, state) = if task.session.is_some() {
            ("is-task", "running")
        } else {
            ("is-failed", "failed")
        };
        bars.push(Bar {
            name,
            class,
            start: last,
            end: last,
            state: Some(state),
        });
    }
    bars.sort_by_key(|bar| bar.start);

    let Some(first) = bars.first().map(|bar| bar.start) else {
        return Markup::default();
    };
    let span = last.saturating_sub(first).max(1);
    let percent =
        |from: WallMs, to: WallMs| format!("{:.1}", to.min(last).saturating_sub(from) as f64 * 100.0 / span as f64);

    html! {
        h2 { "Steps and waits " b { (format_length(span)) } }
        @if !earlier.is_empty() { p.faint { (count(earlier.len() as u64, "earlier step")) " not shown" } }
        ol.waterfall {
            @for bar in &bars {
                li class=(bar.class) {
                    span { (clip(bar.name)) }
                    div { i data-left=(percent(first, bar.start)) data-width=(percent(bar.start, bar.end)) {} }
                    small {
                        @if let Some(state) = bar.state { (state) }
                        @else if bar.end > bar.start { (format_length(bar.end - bar.start)) }
                    }
                }
            }
        }
    }
}

pub(super) fn format_length(millis: u64) -> String {
    if millis < 1_000 {
        format!("{millis}ms")
    } else {
        format_short(millis)
    }
}
