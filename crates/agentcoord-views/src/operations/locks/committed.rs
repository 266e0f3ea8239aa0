//! Releases the locks that hooks have taken on committed files, before they hold up a command.

use std::time::Duration;

use agentcoord::core::lock::LockPath;
use agentcoord_hooks::CommittedLocks;

use crate::context::Context;
use crate::error::CliError;

/// There's no event when a person commits, so a waiting command has to poll.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub async fn committed_locks(context: &Context) -> Result<CommittedLocks<'_>, CliError> {
    Ok(CommittedLocks::new(
        context.connection().await?,
        &context.settings().state_dir,
    ))
}

/// Releases the committed files that stand in the way of `paths`.
pub async fn release_committed(context: &Context, paths: &[LockPath]) -> Result<(), CliError> {
    committed_locks(context).await?.release_overlapping(paths).await?;
    Ok(())
}

/// Drives `wait`, releasing the files that block `paths` as they're committed.
pub async fn release_committed_during<T>(context: &Context, paths: &[LockPath], wait: impl Future<Output = T>) -> T {
    tokio::select! {
        outcome = wait => outcome,
        never = keep_releasing(context, paths) => match never {},
    }
}

async fn keep_releasing(context: &Context, paths: &[LockPath]) -> ! {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;

        // The wait itself reports any trouble with the backend.
        if let Err(error) = release_committed(context, paths).await {
            tracing::debug!(error = error.message, "could not release committed files");
        }
    }
}
