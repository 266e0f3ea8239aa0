//! Lets the running steps finish before a worker hands its task over, or drops its handler.

use std::time::Duration;

use agentcoord_core::boxed;
use tokio::time::{Instant, timeout};

use super::{Call, Run};
use crate::replay::error::WorkflowError;
use crate::replay::{Handover, Replay};

/// How often a held call looks at the running steps.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long one of those may go unpolled before it counts as waiting for the held call, as it is if that's in the body
/// of a loop over a buffered stream.
const MAX_UNPOLLED_TIME: Duration = Duration::from_secs(1);
/// They can also be waiting for it in ways that we can't see, and a grace period needn't have an end.
const MAX_HOLD_TIME: Duration = Duration::from_secs(60);

impl Run {
    /// Waits until the running steps have been saved, apart from those that can't finish.
    #[boxed]
    pub(crate) async fn let_steps_finish(&self) {
        let have_finished = |replay: &Replay| {
            let mut running = replay.open.running_steps();
            running.all(|(name, step)| step.is_stranded || self.is_left_unpolled(name))
        };
        while timeout(CHECK_INTERVAL, self.wait_until(have_finished)).await.is_err() {}
    }

    fn is_left_unpolled(&self, step: &str) -> bool {
        self.watches.unpolled_for(step) >= Some(MAX_UNPOLLED_TIME)
    }
}

impl Call {
    /// Returns whether the task is handed over at this call. That's only once no other step is running.
    #[boxed]
    pub(crate) async fn wait_for_handover(&self) -> Result<bool, WorkflowError> {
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
                let is_unpolled = running.iter().any(|step| self.run.is_left_unpolled(step));
                is_stuck = is_unpolled || held_at.elapsed() >= MAX_HOLD_TIME;
            }
        }
    }
}
