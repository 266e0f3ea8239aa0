//! Draws a task's steps and waits over time.

use agentcoord::core::task::Task;
use agentcoord::core::time::WallMs;
use agentcoord_util::duration::format_short;
use agentcoord_views::output::Stamp;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::text::count;
use agentcoord_views::tasks::view::highlights::{Highlights, StepRow};
use maud::{Html, html};

use super::charts::clip;
use super::prose::render_prose;
use crate::view::{details_url, step_url};

/// Any earlier steps are folded away.
const MAX_UNFOLDED_STEPS: usize = 20;

/// The stretch of time that the bars are drawn on.
struct Scale {
    first: WallMs,
    last: WallMs,
}

impl Scale {
    /// Renders a bar and its length. Without an end, it lasts as long as the task.
    fn render_bar(&self, start: WallMs, end: Option<WallMs>) -> Html {
        let span = self.last.saturating_sub(self.first).max(1);
        let percent = |millis: u64| format!("{:.1}", millis as f64 * 100.0 / span as f64);
        let start = start.min(self.last);
        let length = end.unwrap_or(self.last).min(self.last).saturating_sub(start);

        html! {
            div { i data-left=(percent(start.saturating_sub(self.first))) data-width=(percent(length)) {} }
            small { @if length > 0 { (format_length(length)) } }
        }
    }
}

/// `running_since` is when the running step began, if its worker has said so.
pub(crate) fn render_steps(task: &Task, view: &Highlights, running_since: Option<WallMs>) -> Html {
    let unsaved = match task.session {
        Some(_) => view.running_step.as_ref().map(|name| (name, "is-task", "running")),
        None => view.error_step.as_ref().map(|name| (name, "is-failed", "failed")),
    };
    let unsaved = unsaved.filter(|(name, ..)| view.steps.iter().all(|step| step.name != **name));
    if view.steps.is_empty() && unsaved.is_none() {
        return Html::default();
    }

    let last = task.completed_at.unwrap_or(Stamp::now().0);
    let starts = view.steps.iter().map(|step| step.start).chain(running_since);
    let scale = Scale {
        first: starts.min().unwrap_or(last),
        last,
    };
    let mut steps = Vec::from_iter(&view.steps);
    steps.sort_by_key(|step| step.start);
    let recent = steps.split_off(steps.len().saturating_sub(MAX_UNFOLDED_STEPS));
    // An open wait is never folded away.
    let (mut latest, earlier): (Vec<_>, Vec<_>) = steps.into_iter().partition(|step| step.end.is_none());
    latest.extend(recent);

    html! {
        h2 { "Steps and waits " @if last > scale.first { b { (format_length(last - scale.first)) } } }
        div {
            @if !earlier.is_empty() {
                details.folded {
                    summary { (count(earlier.len() as u64, "earlier step")) }
                    ol.waterfall { @for step in earlier { (render_step(task, step, &scale)) } }
                }
            }
        }
        ol.waterfall {
            @for step in latest { (render_step(task, step, &scale)) }
            @if let Some((name, class, state)) = unsaved {
                li class=(class) {
                    span { (clip(name)) }
                    // Nothing records when a failed step began, so it only gets a mark.
                    (scale.render_bar(running_since.unwrap_or(last), None))
                    p { (state) }
                }
            }
        }
    }
}

fn render_step(task: &Task, step: &StepRow, scale: &Scale) -> Html {
    let url = match &step.approval {
        Some(id) => Some(details_url(RowKind::Approval, id)),
        None => step.has_result.then(|| step_url(&task.key, &step.name)),
    };

    html! {
        li class=(if step.is_wait { "is-wait" } else { "is-task" }) {
            span { @if let Some(url) = url { a href=(url) { (clip(&step.name)) } } @else { (clip(&step.name)) } }
            (scale.render_bar(step.start, step.end))
            p { @if let Some(tokens) = &step.tokens { (tokens) " · " } (render_prose(&step.summary)) }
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
