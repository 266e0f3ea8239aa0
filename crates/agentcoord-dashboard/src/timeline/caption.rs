//! Puts spans into words.

use std::cmp::Reverse;

use agentcoord::core::limits::OUTCOME_REPEATS;
use agentcoord::monitoring::outcome::{Landing, LandingResult, Refusal};
use agentcoord_history::narration::describe_landing_result;
use agentcoord_history::{Holdup, Span, SpanKind, TaskResult, Wait};
use agentcoord_util::escape::shorten_principal;
use agentcoord_views::output::text::{brief, count};

use super::marks::Mark;
use crate::range::SECOND;

/// What a mark says. The text comes from agents, and hasn't been escaped.
pub(crate) struct Caption {
    /// Written on the mark, if there's room.
    pub(crate) label: String,
    /// The lines of its tooltip, starting with a headline.
    pub(crate) lines: Vec<String>,
}

impl Caption {
    fn new(label: impl Into<String>, lines: impl IntoIterator<Item = String>) -> Self {
        Self {
            label: label.into(),
            lines: lines.into_iter().collect(),
        }
    }

    pub(crate) fn from_mark(mark: &Mark<'_>) -> Self {
        if let [span] = mark.spans[..] {
            return Self::from_span(span);
        }

        let mut counts = Vec::from_iter(mark.count_kinds());
        counts.sort_by_key(|(_, number)| Reverse(*number));
        let counts: Vec<String> = counts
            .into_iter()
            .map(|(kind, number)| count(number as u64, kind.noun()))
            .collect();

        let summary = counts.join(", ");
        Self::new(
            summary.clone(),
            [summary, "Too close together to draw separately".to_owned()],
        )
    }

    pub(super) fn from_span(span: &Span) -> Self {
        match &span.kind {
            SpanKind::Task { id, title, result } => {
                let state = describe_task_result(result.as_ref(), span.is_open);
                Self::new(title, [title.clone(), format!("Task {id}: {state}")])
            }
            SpanKind::Active => Self::new("", ["Working".to_owned()]),
            SpanKind::Idle => Self::new("", ["Idle".to_owned()]),
            SpanKind::Lock(paths) => Self::new("", [format!("Lock on {}", paths.join(", "))]),
            SpanKind::Wait(wait) => describe_wait(wait),
            SpanKind::Blocked { refusal, attempts } => describe_refusal(refusal, *attempts),
            SpanKind::Fix(id) => Self::new("fix", [format!("Fixing task {id}")]),
            SpanKind::Build(command) => Self::new(command, ["Build".to_owned(), command.clone()]),
            SpanKind::Check { failure: None } => Self::new("check", ["Check passed".to_owned()]),
            SpanKind::Check { failure: Some(reason) } => Self::new("check", [format!("Check failed: {reason}")]),
            SpanKind::Landing { landing, result } => describe_landing(landing, result.as_ref(), span.is_open),
        }
    }
}

fn describe_task_result(result: Option<&TaskResult>, is_open: bool) -> String {
    match result {
        None if is_open => "in progress".to_owned(),
        None => "returned to the queue".to_owned(),
        Some(TaskResult::Completed) => "done".to_owned(),
        Some(TaskResult::Failed {
            reason,
            will_retry: true,
        }) => format!("queued for a retry ({reason})"),
        Some(TaskResult::Failed { reason, .. }) => format!("failed ({reason})"),
        Some(TaskResult::Cancelled { .. }) => "cancelled".to_owned(),
    }
}

fn describe_wait(wait: &Wait) -> Caption {
    let (awaited, detail) = match wait {
        Wait::Lock(paths, None) => ("a lock", Some(paths.join(", "))),
        Wait::Lock(paths, Some(holder)) => {
            let lines = [format!("Waiting for a lock, behind {holder}"), paths.join(", ")];
            return Caption::new(format!("{holder} · {}", brief(paths)), lines);
        }
        Wait::Task(None) => ("a task", None),
        Wait::Task(Some((holdup, title))) => {
            let awaited = match holdup {
                Holdup::Answer => "an answer",
                Holdup::Approval => "approval",
                Holdup::OtherTasks => "a dependency",
            };
            (awaited, Some(format!("It's holding up {title}")))
        }
        Wait::BuildSlot(command) => ("a build slot", Some(command.clone())),
        Wait::Landing(branch) => ("a landing", Some(branch.clone())),
        Wait::Approval(description) => ("approval", Some(description.clone())),
        Wait::Prompt(prompt) => ("an answer", Some(prompt.clone())),
    };

    let headline = format!("Waiting for {awaited}");
    let label = awaited.split_once(' ').map_or(awaited, |(_article, noun)| noun);
    Caption::new(label, [headline].into_iter().chain(detail))
}

fn describe_refusal(refusal: &Refusal, attempts: u32) -> Caption {
    let holder = shorten_principal(&refusal.holder);
    let (times, badge) = match attempts {
        1 => ("once".to_owned(), String::new()),
        // The log stops counting there.
        OUTCOME_REPEATS.. => (format!("at least {attempts} times"), format!(" ×{attempts}+")),
        _ => (format!("{attempts} times"), format!(" ×{attempts}")),
    };

    let label = format!("{holder}{badge} · {}", brief(&refusal.paths));
    let lines = [
        format!("Refused {times}, blocked by {holder}"),
        refusal.paths.join(", "),
    ];
    Caption::new(label, lines.into_iter().chain(refusal.command.clone()))
}

fn describe_landing(landing: &Landing, result: Option<&LandingResult>, is_open: bool) -> Caption {
    let headline = match result {
        Some(result) => caption_landing_result(result),
        None if is_open => "In the merge queue".to_owned(),
        None => "The landing was interrupted".to_owned(),
    };

    let route = format!("{} → {}", landing.branch, landing.target);
    Caption::new(&landing.branch, [headline, route])
}

pub(crate) fn caption_landing_result(result: &LandingResult) -> String {
    let mut caption = describe_landing_result(result);
    if let Some(initial) = caption.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    caption
}

/// Formats milliseconds in up to two units, such as `1m 50s`, since bars of `1m` and `1m 50s` look very different.
pub(crate) fn format_length(millis: u64) -> String {
    let seconds = millis / SECOND;

    match (seconds / 3_600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds}s"),
        (0, minutes, seconds) => format!("{minutes}m {seconds}s"),
        (hours, minutes, _) => format!("{hours}h {minutes}m"),
    }
}
