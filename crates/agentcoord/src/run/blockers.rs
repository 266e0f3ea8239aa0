//! Keeps a wait from ending the handler while other calls are in progress.

use std::time::Duration;

use agentcoord_core::task::{Wait, WaitCause};
use tokio::time::{Instant, sleep, timeout};

use super::Call;
use crate::failure::Failure;
use crate::replay::Replay;
use crate::replay::error::WorkflowError;

/// How often a wait looks at the calls that are holding it up.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a wait is held up by running steps before it logs that.
const NOTICE_DELAY: Duration = Duration::from_secs(30);
/// How long one of those calls may go unpolled before the wait counts as deadlocked.
const MAX_UNPOLLED_TIME: Duration = Duration::from_secs(60);

/// How long a handler gets to act on one call's outcome, before a wait that was held up by that call begins.
const REACTION_TIME: Duration = Duration::from_millis(100);

impl Call {
    /// Waits until the approvals before this wait are over, and the running steps have saved their results.
    pub(crate) async fn wait_until_alone(&self) -> Result<(), WorkflowError> {
        let mut was_held_up = self.opened.has_neighbors;
        while was_held_up || !self.is_alone(&self.run.replay()) {
            self.let_others_finish().await?;
            // Nobody should be asked if that call's failure is about to end the handler.
            sleep(REACTION_TIME).await;
            was_held_up = false;
        }
        self.run.replay().require_running(false)
    }

    /// Ends the run with this wait, as soon as no step is running.
    pub(crate) async fn suspend(&self, cause: WaitCause) -> WorkflowError {
        loop {
            if let Err(error) = self.let_others_finish().await {
                return error;
            }

            let mut replay = self.run.replay();
            if self.is_alone(&replay) {
                return replay.halt_with(Failure::wait(Wait::new(self.name(), cause)));
            }
        }
    }

    fn is_alone(&self, replay: &Replay) -> bool {
        replay.open.blockers(self.name()).next().is_none()
    }

    /// Waits until nothing is holding up this wait. Fails if the run has ended in the meantime.
    async fn let_others_finish(&self) -> Result<(), WorkflowError> {
        self.run.replay().record_blocked_wait(self.name());
        let mut notice_at = Some(Instant::now() + NOTICE_DELAY);
        let is_alone = |replay: &Replay| self.is_alone(replay);

        while timeout(CHECK_INTERVAL, self.run.wait_until(is_alone)).await.is_err() {
            let others = Vec::from_iter(self.run.replay().open.blockers(self.name()).cloned());
            let unpolled = others
                .iter()
                .filter_map(|other| Some((self.run.watches.unpolled_for(other)?, other)));

            match unpolled.max() {
                Some((time, other)) if time >= MAX_UNPOLLED_TIME => {
                    return Err(self.fail_task(format!(
                        "it can't begin to wait until `{other}` has finished, but the handler has stopped polling that \
                         call. If it's the pinned loser of a race, drop it before you wait. If you're in a loop over a \
                         buffered stream, collect the stream first, or spawn its calls in a `JoinSet`"
                    )));
                }
                // A wait can't tell that it's inside a step if it's in another thread or task.
                None if self.run.replay().open.has_steps()
                    && notice_at.take_if(|at| *at <= Instant::now()).is_some() =>
                {
                    tracing::warn!(
                        "`{}` will start to wait once step `{}` has finished; if that step has called it, move it out",
                        self.name(),
                        others.join("`, `")
                    );
                }
                _ => {}
            }
        }
        self.run.replay().require_running(false)
    }
}
