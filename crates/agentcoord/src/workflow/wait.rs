//! What all kinds of wait have in common.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::task::WaitCause;
use agentcoord_core::time::{Deadline, NEVER};
use agentcoord_core::workflow::SavedStep;

use crate::run::Call;
use crate::task::Task;
use crate::task::claim_check::stale_claim_error;
use crate::workflow::WorkflowError;

impl Task {
    /// Carries out a wait for as long as the session lasts, and returns its outcome once the handler may have it.
    pub(super) async fn run_wait<T>(
        &self,
        call: &Call,
        wait: impl Future<Output = Result<T, WorkflowError>>,
    ) -> Result<T, WorkflowError> {
        let outcome = self.within_session(wait).await.map_err(|error| call.escalate(error))?;
        call.wait_for_turn().await;
        self.run().replay().require_running(true)?;
        Ok(outcome)
    }

    /// Returns what has been saved for a wait. Unless the task has been past it before, this first lets the running
    /// steps finish, and checks that the task holds no lock.
    pub(super) async fn prepare_wait(&self, call: &Call) -> Result<Option<Arc<SavedStep>>, WorkflowError> {
        let saved = self.find_saved(call).await?;
        if self.run().replay().is_wait_over(call.name()) {
            return Ok(saved);
        }

        call.wait_until_alone().await?;
        self.check_locks(call)?;
        self.start_call(call).await?;
        Ok(saved)
    }

    /// Returns a path that the handler has locked, if there is one.
    pub(super) fn find_held_lock(&self) -> Option<String> {
        let locks = self.client().held_locks();
        let held = match locks.find_in_lane(&self.owner().lane) {
            None if self.is_in_worker() => locks.find_taken_by(self.token()),
            held => held,
        };
        held.map(|path| path.to_string())
    }

    fn check_locks(&self, call: &Call) -> Result<(), WorkflowError> {
        let Some(path) = self.find_held_lock() else {
            return Ok(());
        };
        Err(call.fail_task(format!(
            "a task can't keep its lock on {path} while it waits; release the lock first, and take it again afterwards"
        )))
    }

    /// In a worker, ends the handler until the wait is over. Anywhere else, runs `block` for as long as the claim lasts.
    pub(super) async fn wait_for<T>(
        &self,
        call: &Call,
        cause: WaitCause,
        block: impl Future<Output = Result<T>>,
    ) -> Result<T, WorkflowError> {
        if self.is_in_worker() {
            return Err(call.suspend(cause).await);
        }

        // The task stays claimed, so the heartbeats have to say that it's waiting rather than hung.
        let _tracked = self.client().handlers().start(self.token());
        let _call = self.client().begin_call();
        tokio::select! {
            outcome = block => Ok(outcome?),
            () = self.lost() => Err(stale_claim_error(self.short_id()).into()),
        }
    }

    /// Returns how long it is until a deadline.
    pub(super) async fn time_left(&self, until: Deadline) -> Result<Duration> {
        if until == NEVER.into() {
            return Ok(Duration::MAX);
        }
        // Usually, the end of the wait is the reason for this claim.
        if self.detail().task.claimed_at.is_some_and(|at| until.is_reached_at(at)) {
            return Ok(Duration::ZERO);
        }
        let (_, clock) = self.patient_client().store().await?.now().await?;
        Ok(Duration::from_millis(
            until.lease_time(&clock).saturating_sub(clock.now),
        ))
    }
}
