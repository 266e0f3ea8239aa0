//! Puts the report into words. A terminal only shows the top of each list, so the most relevant rows come first.

use std::cmp::Reverse;
use std::collections::HashSet;

use agentcoord::backend::EngineKind;
use agentcoord::core::principal::Principal;
use agentcoord::core::redact;
use agentcoord_history::BackendSwitch;
use agentcoord_history::report::{
    AgentTime, Collision, CollisionKind, FailureKind, Report, ReportedFailure, TaskName, WaitCause,
};
use agentcoord_util::escape::{excerpt, shorten_principal};
use agentcoord_views::output::text::{brief, count};
use agentcoord_views::output::{Stamp, Tone};

use super::layout::Layout;

/// How many digits of a commit's ID are shown.
const SHORT_COMMIT: usize = 7;

pub(super) fn write(layout: &mut Layout<'_>, report: &Report) {
    let (report, dropped) = &take_out_dropped(report.clone());
    layout.paragraph(Tone::Strong, &summarize(report, dropped.len()));
    if let Some(at) = report.complete_since {
        let warning = format!(
            "This report is only complete since {}. Earlier events have been pruned, or aren't on this machine.",
            Stamp(at).local()
        );
        layout.paragraph(Tone::Warn, &warning);
    }

    let finished = report.finished.iter().rev().map(|task| {
        [
            task.id.clone(),
            task.who.as_deref().map(name).unwrap_or_default(),
            task.millis.map(format_duration).unwrap_or_default(),
            task.title.clone(),
        ]
    });
    layout.section("Finished", ["ID", "AGENT", "TOOK", "TITLE"], finished);
    layout.section("Dropped", ["ID", "TITLE"], dropped.iter().cloned());

    let landed = report.landed.iter().rev().map(|landed| {
        [
            landed.commit.chars().take(SHORT_COMMIT).collect(),
            name(&landed.who),
            landed.branch.clone(),
            landed.target.clone(),
            landed.task.as_ref().map(describe_task).unwrap_or_default(),
        ]
    });
    layout.section("Landed", ["COMMIT", "AGENT", "BRANCH", "ONTO", "TASK"], landed);

    let (fixed, mut failures): (Vec<_>, Vec<_>) = report.failures.iter().rev().partition(|one| one.succeeded_later);
    failures.sort_by_key(|failure| !is_unresolved(failure));
    layout.section(
        "Failed",
        ["AGENT", "WORK", "STATUS", "WHY"],
        failures.into_iter().map(failure_row),
    );

    let fixed = fixed
        .into_iter()
        .map(failure_row)
        .map(|[who, work, _, why]| [who, work, why]);
    layout.section("Fixed along the way", ["AGENT", "WORK", "WHAT HAPPENED"], fixed);

    let collisions = report.collisions.iter().rev().map(collision_row);
    layout.section("Collisions prevented", ["AGENT", "FILES", "WHAT HAPPENED"], collisions);

    let mut agents: Vec<_> = report.agents.iter().collect();
    // Whole seconds, so that agents whose times look the same stay in alphabetical order.
    agents.sort_by_key(|time| Reverse((time.working + time.waiting()) / 1_000));
    let agents = agents.into_iter().map(time_row);
    layout.section("Time", ["AGENT", "WORKING", "WAITING", "WAITED FOR"], agents);

    let files = report.contested_files.iter().map(|file| {
        let [refusals, waits, conflicts] = [file.refusals, file.waits, file.conflicts].map(|times| times.to_string());
        [refusals, waits, conflicts, file.path.clone()]
    });
    layout.section(
        "Most contested files",
        ["REFUSALS", "WAITS", "CONFLICTS", "FILE"],
        files,
    );

    let switches = report.switches.iter().rev().map(switch_row);
    layout.section("Backend", ["WHEN", "WHAT", "WHY"], switches);
}

/// The log has a dropped task as finished, and its stand-in as cancelled. Returns the rest, and a row for each.
fn take_out_dropped(mut report: Report) -> (Report, Vec<[String; 2]>) {
    let mut rows = Vec::new();
    report.failures.retain(|failure| {
        let (Some(original), Some(task)) = (&failure.stands_in_for, &failure.task) else {
            return true;
        };
        rows.push([original.clone(), task.title.clone().unwrap_or_default()]);
        false
    });
    report.finished.retain(|task| rows.iter().all(|[id, _]| *id != task.id));
    (report, rows)
}

fn summarize(report: &Report, dropped: usize) -> String {
    // A task that has failed three tries is one failure.
    let unresolved = report.failures.iter().filter(|failure| is_unresolved(failure));
    let unresolved: HashSet<_> = unresolved.filter_map(ReportedFailure::subject).collect();
    let fixed = report.failures.iter().filter(|failure| failure.succeeded_later).count();
    let is_cancelled =
        |failure: &&ReportedFailure| matches!(failure.kind, FailureKind::Cancelled(_)) && !failure.succeeded_later;
    let cancelled = report.failures.iter().filter(is_cancelled).count();
    let fallbacks = report
        .switches
        .iter()
        .filter(|switch| switch.to == Some(EngineKind::Sqlite));
    let branches = if report.landed.len() == 1 { "branch" } else { "branches" };

    let counted = |number: usize, noun, rest| (number > 0).then(|| count(number as u64, noun) + rest);
    let facts: Vec<String> = [
        counted(report.finished.len(), "task", " finished"),
        (!report.landed.is_empty()).then(|| format!("{} {branches} landed", report.landed.len())),
        counted(unresolved.len(), "failure", ""),
        counted(fixed, "problem", " fixed"),
        counted(cancelled, "task", " cancelled"),
        counted(dropped, "task", " dropped"),
        counted(report.collisions.len(), "collision", " prevented"),
        counted(fallbacks.count(), "fallback", " to SQLite"),
    ]
    .into_iter()
    .flatten()
    .collect();

    let range = format_range(report.until - report.since);
    if !facts.is_empty() {
        format!("Last {range}: {}.", facts.join(", "))
    } else if report.agents.is_empty() {
        format!("Last {range}: no recorded work.")
    } else {
        let agents = count(report.agents.len() as u64, "agent");
        format!("Last {range}: {agents} active, but nothing finished or landed.")
    }
}

/// A cancelled task was given up on purpose, so it doesn't need anyone's attention.
fn is_unresolved(failure: &ReportedFailure) -> bool {
    !failure.succeeded_later && !matches!(failure.kind, FailureKind::Cancelled(_))
}

fn failure_row(failure: &ReportedFailure) -> [String; 4] {
    let why = match &failure.kind {
        FailureKind::Attempt { reason, .. } | FailureKind::Cancelled(reason) => excerpt(&redact::secrets(reason)),
        FailureKind::Conflict(paths) if paths.is_empty() => "conflict".to_owned(),
        FailureKind::Conflict(paths) => format!("conflict in {}", paths.join(", ")),
        FailureKind::Check(reason) => format!("check failed: {reason}"),
        FailureKind::LandingError(reason) => format!("could not land: {reason}"),
        FailureKind::Interrupted => "the landing was interrupted".to_owned(),
    };
    let work = match (&failure.task, &failure.branch) {
        (Some(task), _) => describe_task(task),
        (None, Some(branch)) => format!("branch {branch}"),
        (None, None) => "own changes".to_owned(),
    };
    let status = if is_unresolved(failure) {
        "unresolved"
    } else {
        "cancelled"
    };

    let who = failure.who.as_deref().map(name).unwrap_or_default();
    [who, work, status.to_owned(), why]
}

fn collision_row(collision: &Collision) -> [String; 3] {
    let what = match &collision.kind {
        CollisionKind::Waited { millis } => format!("waited {} for the lock", format_duration(*millis)),
        CollisionKind::Refused {
            holder,
            command,
            attempts,
        } => {
            let times = match attempts {
                1 => String::new(),
                2 => " twice".to_owned(),
                _ => format!(" {attempts} times"),
            };
            let command = command.as_ref().map(|command| format!(": {command}"));
            let holder = name(&Principal::Agent(holder).to_string());
            format!(
                "refused{times} to protect {holder}'s work{}",
                command.unwrap_or_default()
            )
        }
    };
    [name(&collision.who), brief(&collision.paths), what]
}

fn time_row(time: &AgentTime) -> [String; 4] {
    let mut waits: Vec<_> = time.waits.iter().collect();
    waits.sort_by_key(|&(_, &millis)| Reverse(millis));

    let causes: Vec<_> = waits
        .into_iter()
        .map(|(&cause, &millis)| format!("{} {}", describe_cause(cause), format_duration(millis)))
        .collect();
    [
        name(&time.who),
        format_duration(time.working),
        format_duration(time.waiting()),
        causes.join(", "),
    ]
}

fn switch_row(switch: &BackendSwitch) -> [String; 3] {
    let what = match switch.to {
        Some(EngineKind::Sqlite) => "switched to SQLite",
        Some(EngineKind::Redis) => "switched to Redis",
        Some(EngineKind::Memory) | None => "Redis changed",
    };
    [Stamp(switch.at).local(), what.to_owned(), switch.reason.clone()]
}

fn describe_cause(cause: WaitCause) -> &'static str {
    match cause {
        WaitCause::Prompt => "prompts",
        WaitCause::Landing => "landings",
        WaitCause::BuildSlot => "build slots",
        WaitCause::Lock => "locks",
        WaitCause::Approval => "approvals",
        WaitCause::Task => "tasks",
    }
}

fn describe_task(task: &TaskName) -> String {
    match &task.title {
        Some(title) => format!("{} {title}", task.id),
        None => task.id.clone(),
    }
}

fn name(who: &str) -> String {
    shorten_principal(who).to_owned()
}

/// Formats a duration in its two largest units, as in `42s`, `5m 3s` or `2h 10m`.
fn format_duration(millis: u64) -> String {
    let seconds = millis / 1_000;
    let (large, large_unit, small, small_unit) = match seconds {
        ..60 => return format!("{seconds}s"),
        60..3_600 => (seconds / 60, 'm', seconds % 60, 's'),
        3_600..172_800 => (seconds / 3_600, 'h', seconds / 60 % 60, 'm'),
        _ => (seconds / 86_400, 'd', seconds / 3_600 % 24, 'h'),
    };

    match small {
        0 => format!("{large}{large_unit}"),
        _ => format!("{large}{large_unit} {small}{small_unit}"),
    }
}

/// The range ends on the backend's clock, a moment after it was chosen, so it's rounded to read the way it was typed.
fn format_range(millis: u64) -> String {
    let unit = if millis < 600_000 { 1_000 } else { 60_000 };
    format_duration((millis + unit / 2) / unit * unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_show_their_two_largest_units() {
        let shown = [999, 59_999, 60_000, 303_000, 7_830_000, 86_400_000, 270_000_000].map(format_duration);
        assert_eq!(shown, ["0s", "59s", "1m", "5m 3s", "2h 10m", "24h", "3d 3h"]);

        assert_eq!(
            [28_799_000, 28_803_000, 90_020].map(format_range),
            ["8h", "8h", "1m 30s"]
        );
    }
}
