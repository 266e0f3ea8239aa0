//! What a signal does to a landing. Ctrl-C withdraws it. Coding agents kill their commands with other signals, which
//! only end the wait.

use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord_land::{LandContext, LandError, State, Withdrawal, describe_outcome};
use agentcoord_system::signals::Signal;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::operations::land_workers::resume_interrupted;

/// How long Ctrl-C waits to confirm that the landing was cancelled.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(5);

/// Applies a signal to a submission. Returns the error that the command exits with, which says where it stands.
pub(super) async fn interrupt(
    context: &Context,
    queue: LandContext<'_>,
    id: &Id,
    signal: Signal,
) -> Result<CliError, CliError> {
    let error = |message: String| CliError::new(Exit::from(signal), "INTERRUPTED", message);
    let submission = match queue.queue.get(id) {
        Err(LandError::NotQueued(_)) => return Ok(error("interrupted before the branch was queued".to_owned())),
        submission => submission?,
    };
    let branch = &submission.branch;

    if signal == Signal::INT && submission.state.is_open() {
        cancel(context, queue, id).await?;
    }

    let latest = queue.queue.get(id)?;
    Ok(match latest.state {
        State::Withdrawn(Withdrawal::Cancelled) => {
            queue.acknowledge(&latest)?;
            error(format!("the landing of {branch} was cancelled")).notes(latest.notes)
        }
        _ if latest.is_settled => {
            // The command may have been about to show the outcome, so let the next one show it in full.
            queue.queue.mark_unseen(id)?;
            error(format!(
                "interrupted after the landing had finished: {}",
                describe_outcome(&latest)
            ))
            .next("show the outcome", "agentcoord land")
        }
        _ if signal == Signal::INT => error(format!("it may have been too late to cancel the landing of {branch}"))
            .next("show the outcome", "agentcoord land"),
        _ if queue.queue.has_worker(id) => {
            error(format!("the landing of {branch} continues")).next("keep waiting", "agentcoord land")
        }
        _ => error(format!("the landing of {branch} was interrupted")).next("resume it", "agentcoord land"),
    })
}

/// Withdraws a submission, and mentions the worktree's others, which Ctrl-C leaves alone.
async fn cancel(context: &Context, queue: LandContext<'_>, id: &Id) -> Result<(), CliError> {
    queue.withdraw(id, Withdrawal::Cancelled).await?;
    let confirmed = async {
        // Ctrl-C also kills a worker that hasn't left the terminal yet.
        queue.queue.wait_for_worker(id).await;
        resume_interrupted(context, queue).await?;
        queue.queue.wait_for_worker(id).await;
        Ok::<_, CliError>(())
    };
    tokio::time::timeout(CONFIRMATION_WAIT, confirmed)
        .await
        .unwrap_or(Ok(()))?;

    for other in queue.queue.submissions()? {
        if other.root == queue.checkout.root && other.id != *id && queue.queue.is_active(&other) {
            context.note(&format!(
                "{} is still in the merge queue; to remove it, switch to it and run `agentcoord land --cancel`",
                other.branch
            ));
        }
    }
    Ok(())
}
