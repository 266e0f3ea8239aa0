//! The end of a run: what the program may still do after a halt, and what the next run gets to see.

use std::sync::atomic::Ordering;
use std::time::Duration;

use agentcoord_core::{Error, Result, boxed, limits};

use super::wait::ListWaits;
use crate::failure::{Failure, Outcome, RetryPolicy};
use crate::replay::{Replay, Stage};
use crate::run::Call;
use crate::task::Task;
use crate::task::claim_check::stale_claim_error;
use crate::workflow::WorkflowError;

impl Task {
    /// Returns the failure that a wait, a fatal misuse or a handover has ended this run with.
    pub(crate) fn halt(&self) -> Option<Failure> {
        let replay = self.run.get()?.replay();
        if replay.is_handed_over {
            return Some(Failure::put_back("the worker is shutting down"));
        }
        replay.halt.clone()
    }

    /// Ends the run at a call that's about to act, if the worker is stopping.
    pub(super) async fn hand_over_if_stopping(&self, call: &Call) -> Result<(), WorkflowError> {
        let worker = self.worker_mode.get();
        let is_stopping = worker.is_some_and(|worker| worker.is_stopping.load(Ordering::Relaxed));
        if is_stopping && call.wait_for_handover().await? {
            return Err(stale_claim_error(self.short_id()).into());
        }
        Ok(())
    }

    /// Returns whether a stopping worker has ended this run.
    #[doc(hidden)]
    #[must_use]
    pub fn is_handed_over(&self) -> bool {
        self.run.get().is_some_and(|run| run.replay().is_handed_over)
    }

    /// Returns whether this run has been ended, so that the handler can run again without using an attempt.
    #[doc(hidden)]
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.halt().is_some_and(|halt| {
            matches!(
                halt.policy(),
                RetryPolicy::Wait(_) | RetryPolicy::Snooze(_) | RetryPolicy::PutBack
            )
        })
    }

    /// Returns whether a wait, a misuse or a handover has ended this run.
    #[doc(hidden)]
    #[must_use]
    pub fn is_halted(&self) -> bool {
        self.halt().is_some()
    }

    /// Returns whether a step of this run has yet to finish.
    #[doc(hidden)]
    #[must_use]
    pub fn has_running_steps(&self) -> bool {
        self.run.get().is_some_and(|run| run.replay().open.has_steps())
    }

    /// Lets a run that was suspended end with an error after all. Its next attempt comes back to the same wait.
    #[doc(hidden)]
    pub fn withdraw_suspension(&self) {
        if self.is_suspended() {
            let mut replay = self.run().replay();
            replay.halt = None;
            replay.is_handed_over = false;
        }
    }

    /// Records that the worker is about to cancel the handler, so that its running steps don't count as failed.
    #[doc(hidden)]
    pub fn interrupt(&self) {
        self.run().advance(Stage::Interrupted);
    }

    /// Returns how many attempts count towards the limit and the backoff, once this one has failed.
    pub(crate) fn counted_attempts(&self) -> u32 {
        self.run.get().map_or(self.attempt(), |run| {
            run.replay().history.counted_attempts(self.attempt())
        })
    }

    /// Refuses to let the program finish a task whose run has been halted.
    pub(crate) fn require_unhalted(&self) -> Result<()> {
        let Some(halt) = self.halt() else { return Ok(()) };
        Err(Error::Refused {
            policy: "handler_halted",
            reason: format!(
                "task {} can't be finished, because its handler has to return: {halt}",
                self.short_id()
            ),
        })
    }

    /// Returns the failure to record when the program ends the claim itself. After a misuse, the task can only fail for
    /// good, and after a wait, only the worker may end the claim.
    pub(crate) fn vet_failure(&self, failure: Failure) -> Result<Failure> {
        match self.halt() {
            Some(halt) if !matches!(halt.policy(), RetryPolicy::Wait(_)) => Ok(halt),
            _ => self.require_unhalted().map(|()| failure),
        }
    }

    /// Halts a run that has dropped a wait or left the course of the earlier ones, so that it can't complete its task.
    pub(crate) async fn check_completion(&self) {
        if (self.is_new && self.run.get().is_none()) || self.is_completed() {
            return;
        }

        // The handler may have skipped all its calls. If this fails, the session is over, and so is the claim.
        let load = async { Ok(self.load(self.patient_client()).await?) };
        if self.within_session(load).await.is_ok() {
            self.run().replay().check_completion();
            self.run().notify_watcher();
        }
    }

    /// Ends the run of a worker's handler, and returns the outcome to record.
    pub(crate) async fn end_handler(&self, returned: Outcome) -> Outcome {
        if returned.is_ok() {
            self.check_completion().await;
        }

        // Frameworks wrap and swallow errors, so a wait or a misuse counts whatever the handler has returned.
        let failure = match self.halt().map_or(returned, Err) {
            Ok(result) => {
                self.conclude_success().await;
                return Ok(result);
            }
            Err(failure) => failure,
        };

        let is_released = *failure.policy() == RetryPolicy::PutBack && self.halt().is_none();
        if let Some(run) = self.run.get().filter(|_| !is_released) {
            run.advance(Stage::Draining);
            // A step that takes longer will run again.
            let finished = run.wait_until(|replay| !replay.open.has_steps());
            drop(tokio::time::timeout(Duration::from_millis(limits::STEP_GRACE), finished).await);
        }
        let failure = self.conclude_failure(self.halt().unwrap_or(failure)).await;
        self.cache_steps();
        Err(failure)
    }

    /// Updates the call log just before the task is completed.
    pub(crate) async fn conclude_success(&self) {
        let Some(run) = self.run.get() else { return };
        run.replay().end_with_success();
        self.store_final_log().await;

        // A task that has had no wait doesn't pay for this.
        if run.replay().has_waits() || run.replay().history.has_open_waits() {
            self.withdraw_at_end(Replay::list_withdrawals).await;
            self.withdraw_at_end(|replay| replay.list_open_waits()).await;
        }
    }

    /// Updates the call log just before the claim is released, and returns the failure to record.
    #[boxed]
    pub(crate) async fn conclude_failure(&self, failure: Failure) -> Failure {
        // A run without any call only records where it failed, but its worker has to know whether any attempts are
        // left.
        let has_run = self.run.get().is_some();
        let is_needed = match failure.policy() {
            _ if failure.location().is_some() => true,
            RetryPolicy::PutBack => self.halt().is_some() || !failure.causes().is_empty(),
            RetryPolicy::Retry => has_run || (self.is_in_worker() && self.attempt() > 1),
            _ => has_run,
        };
        if !is_needed || self.load(self.client().clone()).await.is_err() {
            return failure;
        }

        let failure = self.run().replay().end_with_failure(&self.detail().task, failure);
        self.store_final_log().await;

        match failure.policy() {
            RetryPolicy::Wait(_) => self.withdraw_at_end(Replay::list_withdrawals).await,
            // Once the handler has been fixed, it needs its waits again.
            _ if failure.refused_call().is_some() => {}
            RetryPolicy::Retry if self.counted_attempts() < self.detail().task.max_attempts => {}
            // Nobody should be asked about a task that has failed, and no subtask should run beside its cleanup. Since
            // they're withdrawn, they begin again in any later run, even if this worker dies before it can fail the task.
            RetryPolicy::Retry | RetryPolicy::Fatal => {
                self.withdraw_at_end(|replay| replay.list_waits_with_targets()).await;
            }
            RetryPolicy::PutBack | RetryPolicy::Snooze(_) => {}
        }
        failure
    }

    async fn withdraw_at_end(&self, list: ListWaits) {
        match self.within_session(async { Ok(self.withdraw(list).await?) }).await {
            // Whoever records the outcome finds out about a lost claim.
            Ok(()) | Err(WorkflowError::Backend(Error::Stale { .. })) => {}
            Err(error) => tracing::warn!(task = self.short_id(), %error, "could not withdraw the task's waits"),
        }
    }

    #[boxed]
    async fn store_final_log(&self) {
        let store = async {
            self.close_stream().await?;
            self.send_held_reports().await?;
            Ok(self.store_log().await?)
        };
        match self.within_session(store).await {
            // Whoever records the outcome finds out about a lost claim.
            Ok(()) | Err(WorkflowError::Backend(Error::Stale { .. })) => {}
            // This is like a crash at this point: the next run replays what has been stored.
            Err(error) => tracing::warn!(task = self.short_id(), %error, "could not store the task's call log"),
        }
    }
}
