//! Waits for, or cancels, landings whose workers were started before an upgrade.

use std::time::Duration;

use agentcoord_land::{LandContext, Position, Queue, Submission};
use agentcoord_system::signals::{Signal, send};
use tokio::time::Instant;

use super::view::View;
use crate::error::CliError;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits for the workers of older versions to exit, and imports their outcomes into the queue. If `wants_cancel` is set
/// and one of them is landing this worktree's branch, that worker is stopped, and it's the only one to wait for.
///
/// Returns `None` if `land` should carry on as usual. Otherwise it returns the command's result: either the deadline
/// has passed, or the landing has been cancelled.
pub(super) async fn wait_for_older_workers(
    queue: LandContext<'_>,
    wants_cancel: bool,
    deadline: Option<Instant>,
) -> Result<Option<View>, CliError> {
    let checkout = queue.checkout;
    let workers = queue.queue.list_older_workers(checkout)?;

    // The result is about this worktree's landing if there is one, and otherwise about the last one in the list.
    let own_worker = workers.iter().rfind(|worker| worker.root == checkout.root);
    let Some(worker) = own_worker.or(workers.last()) else {
        return Ok(None);
    };
    let branch = worker.branch.clone();
    let onto = queue.target(false)?.branch;

    let is_cancelling = wants_cancel && own_worker.is_some();
    if is_cancelling {
        send(worker.process, Signal::TERM);
    }

    loop {
        let running = queue.queue.list_older_workers(checkout)?;
        let must_wait = if is_cancelling {
            running.iter().any(|other| other.process == worker.process)
        } else {
            !running.is_empty()
        };
        if !must_wait {
            break;
        }

        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(Some(View::waiting(branch, onto, Position::default())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    // Opening the queue again imports the outcomes that the workers have left behind.
    let submissions = Queue::open(&checkout.root, queue.invocation.settings())?.submissions()?;

    // The signal may have come too late to stop the landing.
    if is_cancelling && !has_just_landed(&submissions, &branch) {
        return Ok(Some(View::cancelled(branch, onto).requested_here()));
    }
    Ok(None)
}

/// Returns whether the branch has landed without that having been reported yet.
fn has_just_landed(submissions: &[Submission], branch: &str) -> bool {
    submissions
        .iter()
        .filter(|submission| submission.branch == branch)
        .any(|submission| submission.state.is_landed() && !submission.is_reported())
}
