//! Adds landings to the event log, for `log`, `report` and the timeline.
//!
//! A submission's own worker records its outcome, whichever worker moved the target. A missing line of history must
//! never change a landing's result, so failures here are only logged.

use std::path::Path;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord::core::redact;
use agentcoord::monitoring::outcome::{self, Evidence, Landing, LandingResult, Outcome};
use agentcoord_caller::person_name;
use agentcoord_check::{last_lines, read_log_end};
use agentcoord_util::duration::millis;
use agentcoord_util::text::truncate;

use crate::context::LandContext;
use crate::error::LandError;
use crate::submission::{FailedCheck, LandingFailure, State, Submission, Withdrawal};

/// How much of a line of the check's output goes into the event log.
const MAX_LINE_CHARS: usize = 120;

/// How long a landing waits for an unavailable backend before it gives up on a record.
const MAX_RECORDING_WAIT: Duration = Duration::from_secs(5);

/// How Node.js starts the last line of its report on an uncaught error, and how long such a report may be.
const NODE_FOOTER: &str = "Node.js v";
const MAX_NODE_REPORT_BYTES: u64 = 16_000;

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

impl LandContext<'_> {
    /// Records that `agent`, or else the person at the terminal, was blocked on a branch's landing.
    pub async fn record_wait(self, agent: Option<&str>, branch: &str, elapsed: Duration) {
        let waited = Outcome::WaitedForLanding {
            branch: branch.to_owned(),
            millis: millis(elapsed),
        };
        record(self, &Actor::System, agent, waited).await;
    }
}

/// Records that a worker has taken on a submission. If its session ends without an outcome, it was interrupted.
pub(super) async fn record_start(context: LandContext<'_>, worker: &CoordinationClient, submission: &Submission) {
    let actor = Actor::Session(worker.session_id().clone());
    let started = Outcome::LandingStarted(submission.into());
    record(context, &actor, submission.agent.as_deref(), started).await;
}

/// Records how a landing ended. Call this before the worker's session closes.
pub(super) async fn record_finish(context: LandContext<'_>, submission: &Submission, elapsed: Duration) {
    let Some(result) = to_landing_result(&submission.state) else {
        return;
    };
    let finished = Outcome::LandingFinished {
        landing: submission.into(),
        result,
        millis: millis(elapsed),
        evidence: gather_evidence(context, submission),
    };
    // A person has no session, and an agent's may have ended by now.
    record(context, &Actor::System, submission.agent.as_deref(), finished).await;
}

fn gather_evidence(context: LandContext<'_>, submission: &Submission) -> Evidence {
    let failure = match &submission.state {
        State::Failed(LandingFailure::CheckFailed(failure)) => Some(failure),
        _ => None,
    };
    let log = failure.and_then(|failure| failure.log.strip_prefix(context.queue.dir()).ok()?.to_str());
    let is_approved = if submission.review_failure().is_some() {
        Some(false)
    } else if submission.is_approved {
        Some(true)
    } else {
        None
    };

    Evidence {
        log: log.map(str::to_owned),
        base: submission.landed_on.as_ref().map(ToString::to_string),
        is_approved,
    }
}

async fn record(context: LandContext<'_>, actor: &Actor, agent: Option<&str>, outcome: Outcome) {
    let write = async {
        let who = match agent {
            Some(name) => Principal::Agent(name).to_string(),
            None => Principal::Person(&person_name(None, context.invocation.environment())?).to_string(),
        };
        outcome::record(context.connection().await?, actor, &who, outcome).await;
        Ok::<_, LandError>(())
    };

    let result = tokio::time::timeout(MAX_RECORDING_WAIT, write).await;
    if !matches!(result, Ok(Ok(()))) {
        tracing::info!("could not record the landing in the event log: {result:?}");
    }
}

impl From<&Submission> for Landing {
    fn from(submission: &Submission) -> Self {
        Self {
            branch: submission.branch.clone(),
            target: submission.target.branch.clone(),
            task: submission.options.task.clone(),
        }
    }
}

/// Converts an outcome to the form that the event log has, with secrets redacted. An open submission has none.
pub fn to_landing_result(state: &State) -> Option<LandingResult> {
    let withdrawn = |reason: &str| LandingResult::Withdrawn {
        reason: reason.to_owned(),
    };

    Some(match state {
        State::Queued | State::Checking { .. } | State::Delivering { .. } => return None,
        State::Landed { commit, .. } => LandingResult::Landed {
            commit: commit.to_string(),
        },
        State::Failed(LandingFailure::Conflict(paths)) => LandingResult::Conflict {
            paths: paths.iter().map(ToString::to_string).collect(),
        },
        State::Failed(LandingFailure::CheckFailed(failure)) => LandingResult::CheckFailed {
            reason: describe_failure(failure),
        },
        // The message may quote a remote's URL, or the output of a git hook.
        State::Failed(LandingFailure::Error(error)) => LandingResult::Error {
            reason: redact::message(&error.message).to_string(),
        },
        State::Failed(LandingFailure::Rewritten) => withdrawn("the branch was rewritten while it waited"),
        State::Replaced { .. } => withdrawn("replaced by a newer version"),
        State::Withdrawn(Withdrawal::NothingToLand) => withdrawn("nothing was left to land"),
        State::Withdrawn(Withdrawal::Cancelled) => withdrawn("cancelled"),
        State::Withdrawn(Withdrawal::TaskCancelled) => withdrawn("its task was cancelled"),
    })
}

fn describe_failure(failure: &FailedCheck) -> String {
    let FailedCheck { command, why, log, .. } = failure;
    if command.is_empty() {
        return why.clone();
    }

    let summary = format!("`{}` failed ({why})", redact::message(command));
    match summarize_log(log) {
        Some(line) => format!("{summary}: {}", truncate(&redact::secrets(&line), MAX_LINE_CHARS)),
        None => summary,
    }
}

/// Returns the line of a failed check's log that best says what went wrong.
pub fn summarize_log(log: &Path) -> Option<String> {
    let mut lines = last_lines(log);

    // Node.js prints the stack and the error's properties after its message, which may therefore be far from the end.
    let node_footer = lines.pop_if(|line| line.starts_with(NODE_FOOTER));
    if node_footer.is_some()
        && let Ok(report) = read_log_end(log, MAX_NODE_REPORT_BYTES)
        && let Some(message) = report.lines().rfind(|line| is_node_error(line))
    {
        return Some(message.to_owned());
    }
    find_telling_line(&lines).map(str::to_owned)
}

/// Recognizes `TypeError: …` and `AssertionError [ERR_ASSERTION]: …`. The errors that caused one are indented.
fn is_node_error(line: &str) -> bool {
    line.split([':', ' '])
        .next()
        .is_some_and(|name| name.ends_with("Error"))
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
