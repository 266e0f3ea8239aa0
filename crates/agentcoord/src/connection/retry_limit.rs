//! How long to retry a call while the backend isn't responding.

use std::time::{Duration, Instant};

use agentcoord_core::{Disposition, Error, Result, boxed};
use agentcoord_fs::is_disk_full;

/// The delay between retries while the backend is unreachable.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The delay between retries once an outage has outlasted the configured patience.
const LONG_OUTAGE_RETRY_DELAY: Duration = Duration::from_millis(500);

/// A limit on how long the backend may be unreachable.
#[derive(Debug)]
pub(crate) struct RetryLimit {
    /// After this, the outage counts as long, and only waits keep retrying.
    warn_at: Instant,
    /// `None` means never.
    give_up_at: Option<Instant>,
    /// The delay before the next retry.
    pause: Duration,
}

impl RetryLimit {
    /// Sets a limit that's reached after `patience`, or at `until` if that's later. If `until` is `None`, there's no
    /// limit.
    pub(super) fn new(patience: Duration, until: Option<Instant>) -> Self {
        let warn_at = Instant::now() + patience;
        Self {
            warn_at,
            give_up_at: until.map(|at| at.max(warn_at)),
            pause: Duration::ZERO,
        }
    }

    /// Waits until the call may be retried. The first retry is immediate, because it looks up the backend again.
    ///
    /// # Errors
    /// Returns `error` if retrying wouldn't help or time is up.
    #[boxed]
    pub(crate) async fn wait_or_fail(&mut self, error: Error) -> Result<()> {
        let now = Instant::now();

        // A full disk counts as unavailable, but waiting for space would only delay the error.
        let is_hopeless = error.disposition() == Disposition::Permanent || is_disk_full(&error);
        if is_hopeless || self.give_up_at.is_some_and(|at| at <= now) {
            return Err(error);
        }

        let next_pause = if now < self.warn_at {
            RETRY_DELAY
        } else {
            LONG_OUTAGE_RETRY_DELAY
        };
        let pause = std::mem::replace(&mut self.pause, next_pause);
        if pause < next_pause && next_pause == LONG_OUTAGE_RETRY_DELAY {
            tracing::warn!(%error, "the backend is not responding; still waiting");
        }

        tokio::time::sleep(pause).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::ids::Epoch;

    use super::*;

    #[tokio::test]
    async fn fenced_call_is_retried_with_delays_until_the_limit() {
        let fenced = || Error::Fenced {
            epoch: Epoch(1),
            reason: "another epoch".to_owned(),
        };
        let started = Instant::now();
        let later = started + Duration::from_secs(60);
        let mut retries = RetryLimit {
            warn_at: later,
            give_up_at: Some(later),
            pause: Duration::ZERO,
        };

        assert!(retries.wait_or_fail(fenced()).await.is_ok());
        assert!(retries.wait_or_fail(fenced()).await.is_ok());
        assert!(started.elapsed() >= RETRY_DELAY);

        let refused = Error::Refused {
            policy: "engine_is_files",
            reason: String::new(),
        };
        assert!(matches!(
            retries.wait_or_fail(refused).await,
            Err(Error::Refused { .. })
        ));

        retries.give_up_at = Some(started);
        assert!(matches!(
            retries.wait_or_fail(fenced()).await,
            Err(Error::Fenced { .. })
        ));
    }
}
