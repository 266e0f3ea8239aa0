//! The CLI's side of running a check: explains how to set one up, waits for a build slot and the lock, and shows the
//! output.

use std::time::{Duration, Instant};

use agentcoord::core::redact;
use agentcoord::monitoring::outcome::Outcome;
use agentcoord::settings::Settings;
use agentcoord_build_queue::{BuildQueue, Slot};
use agentcoord_check::{CheckFailure, Recipe, detect_commands, last_lines};
use agentcoord_commit::{Candidate, CheckResult, Notice, OutputMode, Reporter, RunOptions, TreeCheck};
use agentcoord_git::{Checkout, TreeId};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::outcomes::{record_outcome, record_slot_wait};

use crate::operations::locks::guard::{LockRequest, with_locks};
use crate::process::Signals;
use crate::terminal;

/// The agents in one checkout run their checks one at a time, because tests that run together disturb each other.
const CHECK_LOCK: &str = "@check";

/// The result of a check, as far as a command is concerned.
pub(crate) enum Checked {
    Passed(TreeId),
    /// The check failed, and the command should exit with this status. The check's output has already been shown.
    Failed(Exit),
}

/// Returns the project's check and setup, or an error that explains how to set one.
fn require_recipe(settings: &Settings, checkout: &Checkout) -> Result<Recipe, CliError> {
    Recipe::from_settings(settings, None)?.ok_or_else(|| missing_check_error(checkout))
}

/// Explains how to set a check.
pub(crate) fn missing_check_error(checkout: &Checkout) -> CliError {
    let mut error = CliError::new(
        Exit::NotFound,
        "NOT_FOUND",
        "this repository has no `check` in its settings",
    );
    let found = detect_commands(&checkout.root, None).check;
    if let Some(found) = &found {
        error = error.next(
            format!("set it to `{found}`, which was detected in this repository"),
            "agentcoord init",
        );
    }
    error
        .next(
            "add a line like this to .agentcoord/config.toml",
            format!("check = \"{}\"", found.as_deref().unwrap_or("make test")),
        )
        .next("have a person approve the settings", "agentcoord trust")
}

/// Runs the project's check on `candidate`, unless it has already passed.
pub(crate) async fn run_check(
    context: &Context,
    checkout: &Checkout,
    candidate: Candidate<'_>,
) -> Result<Checked, CliError> {
    let settings = context.settings();
    let recipe = require_recipe(settings, checkout)?;
    let check = TreeCheck::new(settings, checkout, recipe.clone(), candidate)?;
    if let Some(tree) = check.find_earlier_pass()? {
        return Ok(Checked::Passed(tree));
    }

    // The slot comes before the lock, because an agent that's already in a slot may be waiting for the lock.
    let mut signals = Signals::catch_termination()?;
    let queue = BuildQueue::new(settings);
    let slots = queue.open_build_slots(queue.enclosing_tokens()).await;
    let intent = format!(
        "the check of {}",
        context.invocation().agent_name().unwrap_or("a commit")
    );
    let wait_started = Instant::now();
    let slot = match &slots {
        None => Ok(Slot::default()),
        Some(slots) => tokio::select! {
            slot = slots.acquire(&intent, Vec::new) => Ok(slot),
            never = announce_wait_for_slot(context) => match never {},
            exit = signals.next() => Err(CliError::new(exit, "INTERRUPTED", "interrupted")),
        },
    };
    record_slot_wait(context, &redact::message(&recipe.check), wait_started.elapsed()).await;
    let slot = slot?;

    let checked = run_under_check_lock(context, &check, &recipe, &slot).await;

    slot.release().await;
    if let Some(slots) = slots {
        slots.close().await;
    }
    checked
}

async fn announce_wait_for_slot(context: &Context) -> ! {
    tokio::time::sleep(Duration::from_secs(1)).await;
    context.note("waiting for a build slot; `agentcoord status` shows what's running");
    std::future::pending().await
}

async fn run_under_check_lock(
    context: &Context,
    check: &TreeCheck<'_>,
    recipe: &Recipe,
    slot: &Slot,
) -> Result<Checked, CliError> {
    let request = LockRequest::exclusive(CHECK_LOCK, "check").with_intent("running the check".to_owned());

    with_locks(context, request, async |lock| {
        let options = RunOptions {
            output: if terminal::stderr_is_terminal() {
                OutputMode::Terminal
            } else {
                OutputMode::Log
            },
            variables: lock.variables().into_iter().chain([slot.variable()]).collect(),
            reporter: &CheckNotes(context),
        };

        let mut interruption = Exit::Failed;
        let stop = async { interruption = lock.interrupted().await };
        let started = Instant::now();
        let result = check.run(options, stop).await?;
        record_check(context, recipe, &result, started.elapsed()).await;

        Ok(match result {
            CheckResult::Passed(tree) => Checked::Passed(tree),
            CheckResult::Failed(_, failure) => Checked::Failed(exit_for_failure(failure)),
            CheckResult::Stopped => Checked::Failed(interruption),
        })
    })
    .await
}

async fn record_check(context: &Context, recipe: &Recipe, result: &CheckResult, elapsed: Duration) {
    let failure = match result {
        CheckResult::Passed(_) => None,
        CheckResult::Failed(step, failure) => Some(format!("`{}` ({failure})", redact::message(recipe.command(*step)))),
        // An interrupted check says nothing about the changes.
        CheckResult::Stopped => return,
    };

    let millis = duration::millis(elapsed);
    record_outcome(context, Outcome::Checked { failure, millis }).await;
}

fn exit_for_failure(failure: CheckFailure) -> Exit {
    let to_byte = |number: i32| u8::try_from(number).unwrap_or(1);

    match failure {
        CheckFailure::ExitCode(code) => Exit::Code(to_byte(code)),
        CheckFailure::Signal(signal) => Exit::Signal(to_byte(signal)),
        CheckFailure::TimedOut(_) => Exit::CheckFailed,
    }
}

/// Shows the notices of a check as a command's notes.
pub(crate) struct CheckNotes<'a>(pub(crate) &'a Context);

impl Reporter for CheckNotes<'_> {
    fn report(&self, notice: &Notice) {
        if let Notice::FailureLogged(log) = notice {
            terminal::write_stderr(&format!("{}\n{notice}\n", last_lines(log).join("\n")));
        } else {
            self.0.note(&notice.to_string());
        }
    }
}
