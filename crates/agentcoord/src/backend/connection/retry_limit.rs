//! How long to retry a call while the backend isn't responding.

use std::time::{Duration, Instant};

use agentcoord_core::{Disposition, Error, Result, boxed};
use agentcoord_fs::is_disk_full;

use super::Connection;
use super::progress::Progress;

/// The delay between retries while the backend is unreachable.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The delay between retries once an outage has outlasted the configured patience.
const LONG_OUTAGE_RETRY_DELAY: Duration = Duration::from_millis(500);

#[doc(hidden)]
impl Connection {
    pub(crate) fn retry_limit(&self) -> RetryLimit {
        let progress = self.inner.link.progress.clone();
        RetryLimit::new(progress, self.config().patience, self.retries_until)
    }

    /// Returns for how long the backend has kept writes waiting, in all, since this process first used it.
    pub(crate) fn time_in_outages(&self) -> Duration {
        self.inner.link.progress.time_in_outages()
    }

    /// Resolves once the backend has made no progress for the configured patience. Use it to limit a wait for other
    /// calls to finish.
    pub async fn stalled(&self) {
        self.inner.link.progress.wait_for_stall(self.config().patience).await;
    }
}

/// A limit on how long the backend may be unreachable.
#[derive(Debug)]
pub(crate) struct RetryLimit {
    progress: Progress,
    patience: Duration,
    /// Retries continue at least until this time, or forever if it's `None`.
    until: Option<Instant>,
    started: Instant,
    /// When the outage began, or `None` before the first failure.
    outage_since: Option<Instant>,
    /// The delay before the next retry.
    pause: Duration,
}

impl RetryLimit {
    fn new(progress: Progress, patience: Duration, until: Option<Instant>) -> Self {
        Self {
            progress,
            patience,
            until,
            started: Instant::now(),
            outage_since: None,
            pause: Duration::ZERO,
        }
    }

    /// Makes the next failure final.
    pub(crate) fn give_up(&mut self) {
        self.patience = Duration::ZERO;
        self.until = Some(self.started);
    }

    /// Waits until the call may be retried. The first retry is immediate, because it looks up the backend again.
    ///
    /// # Errors
    /// Returns `error` if retrying wouldn't help or time is up.
    #[boxed]
    pub(crate) async fn wait_or_fail(&mut self, error: Error) -> Result<()> {
        // Only replies before the first failure count, because a server may answer other calls and refuse this one
        // forever.
        let outage_since = *self
            .outage_since
            .get_or_insert_with(|| self.progress.quiet_since(self.started));
        let is_long_outage = outage_since.elapsed() >= self.patience;
        let is_past_deadline = self.until.is_some_and(|until| until <= Instant::now());
        // A disk rarely gets space back within seconds, so only a call that's waiting anyway waits for that.
        let is_time_up = is_past_deadline && (is_long_outage || is_disk_full(&error));

        if is_time_up || error.disposition() == Disposition::Permanent {
            return Err(error);
        }

        let next_pause = if is_long_outage {
            LONG_OUTAGE_RETRY_DELAY
        } else {
            RETRY_DELAY
        };
        let pause = std::mem::replace(&mut self.pause, next_pause);

        // Only warn once, when the retries slow down.
        if is_long_outage && pause < LONG_OUTAGE_RETRY_DELAY {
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
        let mut retries = RetryLimit::new(Progress::default(), Duration::from_secs(60), Some(started));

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

        retries.patience = RETRY_DELAY;
        assert!(matches!(
            retries.wait_or_fail(fenced()).await,
            Err(Error::Fenced { .. })
        ));
    }
}
