//! Waits for some time to pass.

use std::time::Duration;

use agentcoord_core::boxed;
use agentcoord_core::task::WaitCause;
use agentcoord_core::time::millis;
use agentcoord_core::workflow::StepKind;

use crate::replay::{Method, PendingWait};
use crate::run::Call;
use crate::task::Task;
use crate::workflow::WorkflowError;

impl Task {
    /// Waits until `duration` has passed since the task first made this call.
    ///
    /// A worker drops the handler here, which frees its slot without using an attempt. The handler runs again when the
    /// wait is over, and this call then returns at once. With a task that you've claimed yourself, it simply blocks.
    ///
    /// Several waits of any kinds can be open at once, as in `join!` or `select!`. They return one at a time, in the
    /// order in which they ended, and only while no step is running. If you drop one, it's withdrawn at your next call:
    /// its approval and subtasks are cancelled, and its message stays unread.
    ///
    /// The handler is dropped once all its branches are waiting, or else after a second. So a longer Tokio timer can't
    /// fire: race the wait against a `sleep` instead, or use its own timeout. A wait can't win a race against a running
    /// step either. If you drop it because such a step has finished, and carry on, the task fails.
    ///
    /// # Errors
    /// These end the run, so a worker drops the handler instead of returning them:
    /// - `Fatal` if the wait is inside a step, or under one of the task's locks. It also fails, after a minute, if
    ///   you've stopped polling a step, such as the pinned loser of a race, or a `buffered` step in the body of a loop.
    /// - `Backend` if the claim has been lost.
    pub async fn sleep(&self, name: impl AsRef<str>, duration: Duration) -> Result<(), WorkflowError> {
        let sleep = |call: Call| async move { call.run_cancellable(self.run_sleep(&call, duration)).await };
        self.call_in_rust(Method::Sleep, name.as_ref(), sleep).await
    }

    /// Carries out [`Task::sleep`].
    #[doc(hidden)]
    #[boxed]
    pub async fn run_sleep(&self, call: &Call, duration: Duration) -> Result<(), WorkflowError> {
        self.run_wait(call, self.sleep_once(call, duration)).await
    }

    async fn sleep_once(&self, call: &Call, duration: Duration) -> Result<(), WorkflowError> {
        let request = self.save_request(call, StepKind::Sleep);
        let saved = self.prepare_wait(call).await?;
        let is_fresh = saved.is_none() && !duration.is_zero();
        let deadline = match saved {
            Some(saved) if saved.value.is_some() => return Ok(()),
            Some(saved) if saved.is_open() => saved.deadline,
            _ => {
                let begin = request.clone().with_timeout(Some(millis(duration)));
                self.send_for_wait(call, self.patient_client(), begin).await?.deadline()
            }
        };

        let wait = PendingWait {
            cause: WaitCause::Sleep,
            subject: None,
            deadline,
            is_fresh,
        };
        self.wait_for_ending(call, wait).await?;
        self.save_outcome(call, request, "null".to_owned()).await
    }
}
