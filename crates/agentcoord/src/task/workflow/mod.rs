//! Lets a handler save its steps, and wait without holding a worker.
//!
//! Each method opens a [`Call`] in the task's current run, looks for what an earlier run has saved under the same name, and
//! only does what's left. The halves that take a `Call` are shared with Python.

mod approval;
mod sleep;
mod step;
mod subtasks;
mod wait;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use agentcoord_core::workflow::{SaveStep, SavedStep, StepKind};
use agentcoord_core::{Error, Noun, Result, boxed};
pub use approval::TaskApprovalBuilder;
pub use subtasks::SubtasksBuilder;

use super::Task;
use super::failure::{Failure, Outcome, RetryPolicy};
use super::run::{Call, WorkflowError};
use crate::session::CoordinationClient;

/// How long a failed handler's other steps get to save their results. They may be the reason that it gave up.
const TIME_TO_SAVE: Duration = Duration::from_secs(30);

impl Task {
    /// Opens a call. `enclosing` is the step that contains the caller, if any.
    #[doc(hidden)]
    pub fn open_call(&self, kind: StepKind, name: &str, enclosing: Option<&str>) -> Result<Call, WorkflowError> {
        self.run.get_or_init(Arc::default).open(kind, name, enclosing)
    }

    /// Returns the failure that a wait or a fatal misuse has ended this run with.
    pub(crate) fn halt(&self) -> Option<Failure> {
        self.run.get()?.halt()
    }

    /// Returns whether a wait has ended this run.
    #[doc(hidden)]
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.halt()
            .is_some_and(|halt| matches!(halt.policy(), RetryPolicy::Wait(_)))
    }

    /// Makes the task's waits end its handler instead of blocking.
    pub(crate) fn enter_worker(&self) {
        self.is_in_worker.store(true, Ordering::Relaxed);
    }

    /// Gives the steps that a failed handler has left running some time to save their results.
    pub(crate) async fn let_steps_save(&self, returned: &Outcome) {
        if let (Some(run), Err(failure)) = (self.run.get(), returned)
            && *failure.policy() != RetryPolicy::PutBack
        {
            // A step that takes longer will run again.
            drop(tokio::time::timeout(TIME_TO_SAVE, run.steps_finished()).await);
        }
    }

    /// Refuses to let the program finish a task whose run has been halted.
    pub(super) fn require_unhalted(&self) -> Result<()> {
        let Some(halt) = self.halt() else { return Ok(()) };
        Err(Error::Refused {
            policy: "handler_halted",
            reason: format!(
                "task {} can't be finished, because its handler has to return: {halt}",
                self.id()
            ),
        })
    }

    /// Returns the failure to record when the program ends the claim itself. After a misuse, the task can only fail for
    /// good, and after a wait, only the worker may end the claim.
    pub(super) fn vet_failure(&self, failure: Failure) -> Result<Failure> {
        match self.halt() {
            Some(misuse) if *misuse.policy() == RetryPolicy::Fatal => Ok(misuse),
            _ => self.require_unhalted().map(|()| failure),
        }
    }

    /// Returns a client that waits out an outage, because giving up would drop a result that has been paid for.
    fn patient_client(&self) -> CoordinationClient {
        self.client.retrying_forever()
    }

    /// Runs part of a call for as long as the session lasts.
    async fn within_session<T>(
        &self,
        work: impl Future<Output = Result<T, WorkflowError>>,
    ) -> Result<T, WorkflowError> {
        tokio::select! {
            biased;
            () = self.client.lost() => Err(self.client.stale_session_error().into()),
            outcome = work => outcome,
        }
    }

    /// Returns what an earlier run has saved for a call. The first call reads all of the task's steps.
    #[boxed]
    async fn find_saved<'a>(&'a self, call: &'a Call) -> Result<Option<&'a SavedStep>, WorkflowError> {
        let load = async {
            self.patient_client()
                .store()
                .await?
                .saved_steps(&self.detail.task.id)
                .await
        };
        call.find_saved(load).await
    }

    fn save_request(&self, call: &Call) -> SaveStep {
        SaveStep::new(
            self.detail.task.id.clone(),
            self.token(),
            call.kind(),
            call.name().to_owned(),
        )
    }

    fn stale_claim_error(&self) -> Error {
        Error::Stale {
            noun: Noun::Task,
            id: self.key(),
            owner: None,
            current: None,
        }
    }
}
