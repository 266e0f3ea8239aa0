//! Waits for some time to pass.

use std::time::Duration;

use agentcoord_core::boxed;
use agentcoord_core::task::WaitCause;
use agentcoord_core::time::millis;
use agentcoord_core::workflow::StepKind;
use futures_util::FutureExt;

use crate::replay::{Event, Method};
use crate::run::Call;
use crate::task::Task;
use crate::workflow::WorkflowError;

impl Task {
    /// Waits until `duration` has passed since the task first made this call.
    ///
    /// A worker drops the handler here, which frees its slot without using an attempt. The handler runs again when the
    /// wait is over, and this call then returns at once. With a task that you've claimed yourself, it simply blocks.
    ///
    /// A Tokio timeout around a wait can't fire in a worker, because its timer ends with the handler. That goes for a
    /// timer in `select!` too. The other waits have their own timeouts, and for a sleep, pass the shorter duration.
    ///
    /// A wait can't win a race against steps either, because it lets them finish first. If you drop it while it's doing
    /// that, and carry on, the task fails.
    ///
    /// # Errors
    /// These end the run, so a worker drops the handler instead of returning them:
    /// - `Fatal` if the wait is inside a step, beside another wait, or under
    ///   one of the task's locks. A wait first lets the running steps finish, so it also fails, after a minute, if you've
    ///   stopped polling one of them, such as the pinned loser of a race, or a `buffered` step in the body of a loop.
    /// - `Backend` if the claim has been lost.
    pub async fn sleep(&self, name: impl AsRef<str>, duration: Duration) -> Result<(), WorkflowError> {
        let sleep = |call: Call| async move { call.watch(self.run_sleep(&call, duration)).await };
        self.call_in_rust(Method::Sleep, name.as_ref(), sleep).await
    }

    /// Carries out [`Task::sleep`].
    #[doc(hidden)]
    #[boxed]
    pub async fn run_sleep(&self, call: &Call, duration: Duration) -> Result<(), WorkflowError> {
        self.run_wait(call, self.sleep_once(call, duration)).await
    }

    async fn sleep_once(&self, call: &Call, duration: Duration) -> Result<(), WorkflowError> {
        let client = self.patient_client();
        let request = self.save_request(call, StepKind::Sleep);
        let left = match self.prepare_wait(call).await? {
            Some(saved) if saved.value.is_some() => return Ok(()),
            Some(saved) => self.time_left(saved.deadline).await?,
            None => {
                let timeout = Some(millis(duration));
                client.run(request.clone().with_timeout(timeout)).await?;
                duration
            }
        };
        call.record(Event::Saved);

        if !left.is_zero() {
            self.wait_for(call, WaitCause::Sleep, tokio::time::sleep(left).map(Ok))
                .await?;
        }

        self.save_value(request, "null".to_owned(), 0).await?;
        Ok(())
    }
}
