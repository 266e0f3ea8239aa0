//! Waits that a signal can interrupt.

use std::time::Duration;

use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::process::Signals;

/// A wait that's shorter than this isn't mentioned.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);

/// Awaits `wait` unless a signal comes first, in which case its requests are withdrawn and the command exits with
/// 128 + n. After a second, it prints what it's waiting for.
pub(crate) async fn interruptible<T>(
    context: &Context,
    subject: &str,
    limit: Option<Duration>,
    wait: impl Future<Output = agentcoord::Result<T>>,
) -> Result<T, CliError> {
    context.start_logging();
    let mut signals = Signals::catch_termination()?;

    let announce_wait = async {
        tokio::time::sleep(NOTICEABLE_WAIT).await;
        let limit = limit.map(|limit| format!(", for up to {}", duration::format_short(duration::millis(limit))));
        context.note(&format!("waiting for {subject}{}", limit.unwrap_or_default()));
        context.run_housekeeping().await
    };

    let exit = tokio::select! {
        outcome = wait => return Ok(outcome?),
        exit = signals.next() => exit,
        never = announce_wait => match never {},
    };

    // `wait` has been dropped. Make sure that its requests are withdrawn before the process exits.
    if let Some(connection) = context.invocation().existing_connection() {
        connection.settle().await?;
    }
    Err(CliError::new(
        exit,
        "INTERRUPTED",
        "interrupted; the request was withdrawn",
    ))
}
