//! Holds a new call in a stopping worker while other steps are running.

use std::time::Duration;

use agentcoord_core::boxed;
use tokio::time::{Instant, timeout};

use super::Call;
use crate::workflow::error::WorkflowError;
use crate::workflow::replay::Handover;

/// How often a held call looks at the running steps.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long one of those may go unpolled before it counts as waiting for the held call, as it is if that's in the body
/// of a loop over a buffered stream.
const MAX_UNPOLLED_TIME: Duration = Duration::from_secs(1);
/// They can also be waiting for it in ways that we can't see, and a grace period needn't have an end.
const MAX_HOLD_TIME: Duration = Duration::from_secs(60);

impl Call {
    /// Returns whether the task is handed over at this call. That's only once no other step is running.
    #[boxed]
    pub(in crate::workflow) async fn wait_for_handover(&self) -> Result<bool, WorkflowError> {
        let held_at = Instant::now();
        let mut is_stuck = false;

        loop {
            let changed = self.run.changed.notified();
            let plan = self.run.replay().plan_handover(self.name(), is_stuck)?;
            let running = match plan {
                Handover::NotHere => return Ok(false),
                Handover::Now => return Ok(true),
                Handover::After(running) => running,
            };

            if timeout(CHECK_INTERVAL, changed).await.is_err() {
                let unpolled = running.iter().filter_map(|step| self.run.watches.unpolled_for(step));
                is_stuck = unpolled.max() >= Some(MAX_UNPOLLED_TIME) || held_at.elapsed() >= MAX_HOLD_TIME;
            }
        }
    }

    /// Returns whether a Rust handler has made the call.
    pub(in crate::workflow) fn is_in_rust(&self) -> bool {
        self.run.watches.is_watching(self.name())
    }
}
