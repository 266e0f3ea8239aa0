//! Adds landings to the event log, for `log`, `report` and the timeline.
//!
//! A branch's own worker records its outcome, whichever worker moved the target. The `land` command records only the
//! time that it waits, and the conflicts that keep a branch from joining the queue.
//!
//! A missing line of history must never change a landing's result, so failures here are only logged.

use std::time::{Duration, UNIX_EPOCH};

use agentcoord::CoordinationClient;
use agentcoord::core::op::Actor;
use agentcoord::core::redact;
use agentcoord::core::store::Backend;
use agentcoord::duration::millis;
use agentcoord::outcome::{self, Landing, LandingResult};
use agentcoord_caller::{IfUnknown, person_name};
use agentcoord_check::last_lines;
use agentcoord_history::{History, SpanKind};
use agentcoord_land::{Conflicts, Entry, FailedCheck, Outcome};

use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;

/// How long a landing waits for an unavailable backend before it gives up on a record.
const MAX_RECORDING_WAIT: Duration = Duration::from_secs(5);

/// What test runners and compilers put on the line that names a failure.
const FAILURE_MARKERS: [&str; 12] = [
    "FAIL", "not ok ", "✖", "✗", "✘", "×", "panicked", "error:", "error[", "error TS", "Error:", "ERROR",
];
/// How the lines start in which build tools only repeat that a command failed.
const WRAPPER_PREFIXES: [&str; 7] = [
    "npm ERR!",
    "npm error",
    "ELIFECYCLE",
    "error Command failed",
    "info Visit",
    "make: ",
    "make[",
];

/// Records that a worker has taken on an entry. If its session ends without an outcome, the landing was interrupted.
pub(super) async fn record_start(context: &Context, worker: &CoordinationClient, entry: &Entry) {
    best_effort(async {
        let who = format_who(context, entry.agent.as_deref())?;
        let started = outcome::Outcome::LandingStarted(describe_entry(context, entry).await);

        let actor = Actor::Session(worker.session_id().clone());
        outcome::record(worker.connection(), &actor, &who, started).await;
        Ok(())
    })
    .await;
}

/// Records how an entry's landing ended. Call this before the worker's session closes.
pub(super) async fn record_finish(context: &Context, entry: &Entry, outcome: &Outcome, elapsed: Duration) {
    best_effort(async {
        let finished = outcome::Outcome::LandingFinished {
            landing: describe_entry(context, entry).await,
            result: describe_outcome(outcome),
            millis: millis(elapsed),
        };
        record(context, entry.agent.as_deref(), finished).await
    })
    .await;
}

/// Returns whether an earlier worker for this entry was killed after it had recorded that the branch landed.
pub(super) async fn is_recorded_as_landed(context: &Context, entry: &Entry) -> bool {
    if !entry.has_had_worker() {
        return false;
    }

    let is_this_landing = |kind: &SpanKind| {
        matches!(
            kind,
            SpanKind::Landing { landing, result: Some(LandingResult::Landed { .. }) } if landing.branch == entry.branch
        )
    };
    let search = async {
        let since = millis(entry.queued_at.duration_since(UNIX_EPOCH).unwrap_or_default());
        let timeline = History::read(&context.store().await?, since).await?.timeline();

        let mut spans = timeline.lanes.iter().flat_map(|lane| &lane.spans);
        Ok(spans.any(|span| is_this_landing(&span.kind)))
    };
    best_effort(search).await.unwrap_or(false)
}

/// Records a conflict that kept the caller's branch out of the queue.
pub(super) async fn record_conflict(context: &Context, mut landing: Landing, conflicts: &Conflicts) {
    best_effort(async {
        let caller = context.invocation().find_caller(IfUnknown::Register).await?;
        if landing.task.is_none()
            && let Some(caller) = &caller
            && let [only] = context
                .store()
                .await?
                .tasks()
                .of_session(&caller.session)
                .await?
                .as_slice()
        {
            landing.task = Some(only.key.clone());
        }

        let paths = conflicts.files.iter().map(|file| file.path.to_string()).collect();
        let finished = outcome::Outcome::LandingFinished {
            landing: shorten_task_id(context, landing).await,
            result: LandingResult::Conflict { paths },
            millis: 0,
        };
        record(context, caller.as_ref().map(|caller| caller.name.as_str()), finished).await
    })
    .await;
}

/// Records that the caller was blocked on a branch's landing.
pub(super) async fn record_wait(context: &Context, branch: &str, elapsed: Duration) {
    let waited = outcome::Outcome::WaitedForLanding {
        branch: branch.to_owned(),
        millis: millis(elapsed),
    };

    best_effort(async {
        let caller = context.invocation().find_caller(IfUnknown::Register).await?;
        record(context, caller.as_ref().map(|caller| caller.name.as_str()), waited).await
    })
    .await;
}

async fn best_effort<T>(work: impl Future<Output = Result<T, CliError>>) -> Option<T> {
    let reason = match tokio::time::timeout(MAX_RECORDING_WAIT, work).await {
        Ok(Ok(value)) => return Some(value),
        Ok(Err(error)) => error.message,
        Err(timeout) => timeout.to_string(),
    };
    tracing::info!("could not record the landing in the event log: {reason}");
    None
}

async fn record(context: &Context, agent: Option<&str>, outcome: outcome::Outcome) -> Result<(), CliError> {
    // A person has no session, and an agent's may have ended by now.
    let who = format_who(context, agent)?;
    outcome::record(context.connection().await?, &Actor::System, &who, outcome).await;
    Ok(())
}

fn format_who(context: &Context, agent: Option<&str>) -> Result<String, CliError> {
    Ok(match agent {
        Some(name) => format!("agent:{name}"),
        None => format!("human:{}", person_name(None, context.environment())?),
    })
}

async fn describe_entry(context: &Context, entry: &Entry) -> Landing {
    let landing = Landing {
        branch: entry.branch.clone(),
        target: entry.target.branch.clone(),
        task: entry.options.task.clone(),
    };
    shorten_task_id(context, landing).await
}

/// Replaces the task, which may be given in any form that `--task` accepts, with its short ID.
pub(crate) async fn shorten_task_id(context: &Context, mut landing: Landing) -> Landing {
    if let Some(typed) = &landing.task {
        // The landing can't complete a task that doesn't exist, and reports that itself.
        let task = find_task(context, typed).await.ok();
        landing.task = task.map(|detail| detail.task.key);
    }
    landing
}

/// Converts an entry's outcome to the form that the event log has, with secrets redacted.
pub(crate) fn describe_outcome(outcome: &Outcome) -> LandingResult {
    let withdrawn = |reason: &str| LandingResult::Withdrawn {
        reason: reason.to_owned(),
    };

    match outcome {
        Outcome::Landed { commit, .. } => LandingResult::Landed {
            commit: commit.to_string(),
        },
        Outcome::Conflict(paths) => LandingResult::Conflict {
            paths: paths.iter().map(ToString::to_string).collect(),
        },
        Outcome::CheckFailed(failure) => LandingResult::CheckFailed {
            reason: describe_failure(failure),
        },
        Outcome::NothingToLand => withdrawn("nothing was left to land"),
        Outcome::Rewritten => withdrawn("the branch was rewritten while it waited"),
        Outcome::Cancelled => withdrawn("cancelled"),
        // The message may quote a remote's URL, or the output of a git hook.
        Outcome::Error(error) => LandingResult::Error {
            reason: redact::prose(&error.message).to_string(),
        },
    }
}

fn describe_failure(failure: &FailedCheck) -> String {
    let FailedCheck { command, why, log, .. } = failure;
    if command.is_empty() {
        return why.clone();
    }

    let summary = format!("`{}` failed ({why})", redact::command(command));
    match find_telling_line(&last_lines(log)) {
        Some(line) => format!("{summary}: {}", redact::prose(line)),
        None => summary,
    }
}

/// Picks the first line of a check's output that names a failure, or else the last line.
fn find_telling_line(output: &[String]) -> Option<&str> {
    let mut lines = output
        .iter()
        .map(|line| line.trim())
        .filter(|line| line.contains(char::is_alphanumeric) && !line.starts_with(['=', '⎯']))
        .filter(|line| !WRAPPER_PREFIXES.iter().any(|prefix| line.starts_with(prefix)));

    let names_failure = |line: &&str| FAILURE_MARKERS.iter().any(|marker| line.contains(marker));
    lines.clone().find(names_failure).or_else(|| lines.next_back())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn telling_line_names_the_failure_rather_than_the_wrapper() {
        for (output, expected) in [
            (
                "ok 1 - a\nnot ok 2 - b\n# fail 1\nnpm error code 1",
                Some("not ok 2 - b"),
            ),
            (
                "=== FAILURES ===\nFAILED a.py::b\n=== 1 failed ===",
                Some("FAILED a.py::b"),
            ),
            (
                "test a ... ok\ntest b ... FAILED\nerror: test failed",
                Some("test b ... FAILED"),
            ),
            (
                "linting\n  a.c is too long\n\nmake: *** [lint] Error 1",
                Some("a.c is too long"),
            ),
            ("\n---\n", None),
        ] {
            let lines: Vec<String> = output.lines().map(str::to_owned).collect();
            assert_eq!(find_telling_line(&lines), expected);
        }
    }
}
