//! What a signal does to a landing. Ctrl-C cancels it. Coding agents kill their commands with other signals, which
//! leave it running.

use std::time::Duration;

use agentcoord_git::Checkout;
use agentcoord_land::{Entry, Outcome, Queue};
use agentcoord_system::signals::Signal;
use tokio::time::Instant;

use super::spawn::restart_worker;
use super::view::summarize;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long Ctrl-C waits to confirm that the landing was cancelled.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(5);

/// Applies a signal to an entry's landing. Returns the error that the command exits with, which says where it stands.
pub(super) async fn interrupt(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    entry: &Entry,
    signal: Signal,
) -> Result<CliError, CliError> {
    let error = |message: String| CliError::new(Exit::from(signal), "INTERRUPTED", message);
    let find_latest = || Ok::<_, CliError>(queue.find(&entry.branch)?.filter(|latest| latest.id == entry.id));
    let branch = &entry.branch;

    if signal == Signal::INT && find_latest()?.is_some_and(|latest| latest.outcome.is_none()) {
        cancel(context, checkout, queue, entry).await?;
        report_other_landings(context, checkout, queue, entry)?;
    }

    let Some(latest) = find_latest()? else {
        return Ok(error(format!("interrupted before {branch} was queued")));
    };
    Ok(match &latest.outcome {
        Some(Outcome::Cancelled) => {
            queue.mark_reported(&entry.id)?;
            error(format!("the landing of {branch} was cancelled")).notes(latest.notes)
        }
        Some(outcome) => {
            // The command may have been about to show the outcome, so let the next one show it in full.
            queue.mark_unreported(&entry.id)?;

            let finished = error(format!("interrupted after the landing of {branch} had finished"));
            if queue.find_handoff(&entry.id)?.is_some() {
                // Those are announced after every command.
                finished
            } else {
                finished
                    .notes(vec![summarize(&latest, outcome)])
                    .next("show the outcome", "agentcoord land")
            }
        }
        None if signal == Signal::INT => error(format!("it may have been too late to cancel the landing of {branch}"))
            .next("show the outcome", "agentcoord land"),
        None if queue.has_worker(branch) => {
            error(format!("the landing of {branch} continues")).next("keep waiting", "agentcoord land")
        }
        None => error(format!("the landing of {branch} was interrupted")).next("resume it", "agentcoord land"),
    })
}

/// Asks an entry's worker to stop, and waits briefly for it to do so.
async fn cancel(context: &Context, checkout: &Checkout, queue: &Queue, entry: &Entry) -> Result<(), CliError> {
    queue.request_cancel(&entry.branch)?;
    let deadline = Instant::now() + CONFIRMATION_WAIT;
    wait_for_exit(queue, entry, deadline).await;

    // Ctrl-C also kills a worker that hasn't left the terminal yet, and only a worker can give the task back.
    restart_worker(context, checkout, queue, entry).await?;
    wait_for_exit(queue, entry, deadline).await;
    Ok(())
}

async fn wait_for_exit(queue: &Queue, entry: &Entry, deadline: Instant) {
    while queue.has_worker(&entry.branch) && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Mentions the worktree's other landings, which Ctrl-C leaves alone.
fn report_other_landings(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    cancelled: &Entry,
) -> Result<(), CliError> {
    for entry in queue.entries()? {
        if entry.root == checkout.root && entry.id != cancelled.id && queue.is_active(&entry) {
            context.note(&format!(
                "{} is still in the merge queue; to remove it, switch to it and run `agentcoord land --cancel`",
                entry.branch
            ));
        }
    }
    Ok(())
}
