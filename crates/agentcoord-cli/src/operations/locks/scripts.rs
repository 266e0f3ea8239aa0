//! Waits for the locks that the agent's other scripts have taken, which the backend would treat as the caller's own.

use std::time::{Duration, Instant};

use agentcoord::Disposition;
use agentcoord::core::lock::AcquireLock;
use agentcoord_caller::{Clearance, LockOwner, Reservation, ScriptLocks};
use agentcoord_util::duration;
use agentcoord_util::escape::mention;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::operations::waiting::interruptible;

/// Nothing announces that a script has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until no other script is in the way of a request, for as long as that allows. The time is taken off its wait.
pub(crate) async fn wait_for_scripts(
    context: &Context,
    owner: &LockOwner,
    request: &mut AcquireLock,
    reservation: Reservation,
) -> Result<Clearance, CliError> {
    let scripts = ScriptLocks::new(context.settings());
    let connection = context.connection().await?;
    let first = scripts
        .check(&connection.store().await?, owner, request, reservation)
        .await?;
    if !first.paths.is_empty() || request.wait == Some(0) {
        return Ok(first);
    }

    let started = Instant::now();
    let max_wait = request.wait.map(Duration::from_millis);
    let poll = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let is_over = max_wait.is_some_and(|max_wait| started.elapsed() >= max_wait);
            let checked = match connection.store().await {
                Ok(store) => scripts.check(&store, owner, request, reservation).await,
                Err(error) => Err(error),
            };

            let must_wait = match &checked {
                Ok(clearance) => clearance.paths.is_empty(),
                Err(error) => error.disposition() == Disposition::Unavailable,
            };
            if is_over || !must_wait {
                return checked;
            }
        }
    };

    let paths: Vec<String> = first.conflicts.iter().map(|conflict| mention(&conflict.path)).collect();
    let subject = format!("{} (another script run by {})", paths.join(", "), mention(&owner.name));
    let poll = context.invocation().excusing_task(poll);
    let clearance = interruptible(context, &subject, max_wait, poll).await?;

    request.wait = max_wait.map(|max_wait| duration::millis(max_wait.saturating_sub(started.elapsed())));
    Ok(clearance)
}
