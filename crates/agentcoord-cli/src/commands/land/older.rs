//! Waits for, or cancels, landings whose workers were started before an upgrade.

use std::time::Duration;

use agentcoord_land::{LandContext, Position, Queue};
use agentcoord_system::signals::{Signal, send};
use tokio::time::Instant;

use super::view::View;
use crate::error::CliError;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits for such workers to exit, and imports their outcomes. Returns the command's result if they don't exit in time,
/// or if this worktree's has been cancelled.
pub(super) async fn wait_for_older_workers(
    queue: LandContext<'_>,
    is_cancelled: bool,
    deadline: Option<Instant>,
) -> Result<Option<View>, CliError> {
    let list_workers = || queue.queue.list_older_workers(queue.checkout);
    let mut workers = list_workers()?;
    workers.sort_by_key(|worker| worker.root == queue.checkout.root);
    let Some(last) = workers.pop() else {
        return Ok(None);
    };
    let onto = queue.target(false)?.branch;

    let is_cancelled = is_cancelled && last.root == queue.checkout.root;
    if is_cancelled {
        send(last.process, Signal::TERM);
    }
    while list_workers()?
        .iter()
        .any(|worker| !is_cancelled || worker.process == last.process)
    {
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(Some(View::waiting(last.branch, onto, Position::default())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    let imported = Queue::open(&queue.checkout.root, queue.invocation.settings())?.submissions()?;
    let has_landed = imported
        .iter()
        .any(|one| one.branch == last.branch && one.state.is_landed() && !one.is_reported());
    Ok((is_cancelled && !has_landed).then(|| View::cancelled(last.branch, onto).requested_here()))
}
