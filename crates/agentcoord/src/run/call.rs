//! A step or a wait that's in progress.

use std::fmt::{self, Display};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord_core::time::millis;
use agentcoord_core::{Error, limits};
use agentcoord_redis::is_out_of_memory;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Run;
use crate::failure::Failure;
use crate::replay::error::WorkflowError;
use crate::replay::{Caller, Event, Fault, Method, Opened};
use crate::session::MarkGuard;

/// A step or a wait, which is in progress until this is dropped. That's also when the handler counts as having got its
/// outcome.
pub struct Call {
    pub(super) run: Arc<Run>,
    pub(super) opened: Opened,
    pub(crate) method: Method,
    pub(super) opened_at: Instant,
    /// When it began to act, which a replayed call never does.
    started_at: OnceLock<Instant>,
    /// Whether its event loop has [reported](Call::record_pulse) since the last tick. `None` if no reports are expected.
    pub(super) has_pulse: Mutex<Option<bool>>,
    /// Names a step in the heartbeats.
    pub(crate) mark: OnceLock<Option<MarkGuard>>,
}

/// Records a cancellation if it's dropped before it's disarmed.
struct CancelOnDrop<'a>(Option<&'a Call>);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(call) = self.0 {
            call.record_cancellation();
        }
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("name", &self.name())
            .finish_non_exhaustive()
    }
}

impl Call {
    pub(crate) fn open(run: &Arc<Run>, method: Method, name: &str, caller: Caller) -> Result<Self, WorkflowError> {
        let opened = run.replay().open(method, name, caller)?;
        let opened_at = Instant::now();
        run.first_call_at.get_or_init(|| opened_at);
        Ok(Self {
            run: Arc::clone(run),
            opened,
            method,
            opened_at,
            started_at: OnceLock::new(),
            has_pulse: Mutex::default(),
            mark: OnceLock::new(),
        })
    }

    /// Runs the call for a Rust handler, and records a cancellation if that drops the future. The other calls can tell
    /// if the handler doesn't poll it.
    pub(crate) async fn run_cancellable<F: Future + Unpin>(&self, work: F) -> F::Output {
        let mut cancellation = CancelOnDrop(Some(self));
        let outcome = self.run.watches.add(self.name()).run(work).await;
        cancellation.0 = None;
        outcome
    }

    /// Returns the step's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.opened.name
    }

    /// Identifies this try of the step, as the cause of a failure.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.opened.id
    }

    /// Returns the ID of the step that the handler cancelled just before it made this call, if any.
    #[must_use]
    pub fn after_cancelled(&self) -> Option<&str> {
        self.opened.after_cancelled.as_deref()
    }

    /// Returns whether another call's outcome could reach the handler first.
    #[must_use]
    pub fn is_concurrent(&self) -> bool {
        self.run.replay().open.get(self.name()).is_concurrent
    }

    /// Returns whether this call's exception should be saved without its bulky parts.
    #[must_use]
    pub fn is_log_crowded(&self) -> bool {
        self.run.replay().history.is_crowded()
    }

    /// Ends the run, and makes the task fail without a retry.
    pub fn fail_task(&self, reason: impl Display) -> WorkflowError {
        self.run.replay().fail_task(self.name(), reason)
    }

    /// Like [`Call::fail_task`], for a reason that says how to continue.
    pub fn stop_task(&self, reason: impl Display) -> WorkflowError {
        let refusal = Failure::refusal(self.name(), format!("step `{}`: {reason}", self.name()));
        self.run.replay().halt_with(refusal)
    }

    /// Returns whether this step has nothing to replay. The earlier calls have to have been read.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.run.replay().is_new(self.name())
    }

    /// Records what a step's function has changed: an argument, and the captured variables at these positions.
    pub fn record_changes(&self, argument: Option<String>, variables: &[usize]) {
        self.run.replay().record_changes(self.name(), argument, variables);
    }

    /// Returns the command that retries the task.
    pub(crate) fn retry_command(&self) -> String {
        self.run.replay().retry_command()
    }

    /// Adds a warning about this call to the task.
    pub(crate) fn warn(&self, warning: impl Display) {
        self.run.replay().warn(&format!("step `{}`: {warning}", self.name()));
    }

    /// Returns the command that retries the task from this call.
    pub(crate) fn redo_command(&self) -> String {
        self.run.replay().redo_command(self.name())
    }

    /// Makes an error fatal if another attempt would only repeat it, and snoozes the task if Redis is full.
    pub(crate) fn escalate(&self, error: WorkflowError) -> WorkflowError {
        match error {
            WorkflowError::Backend(
                error @ (Error::Invalid { .. } | Error::NotFound { .. } | Error::Refused { .. }),
            ) => self.fail_task(error),
            WorkflowError::Backend(error) if is_out_of_memory(&error) => {
                let reason = format!("Redis is too full to start `{}`", self.name());
                tracing::warn!(%error, "`{}` can't start, so its task will try again later", self.name());
                let snooze = Failure::snooze(Duration::from_millis(limits::FULL_SNOOZE), reason);
                self.run.replay().halt_with(snooze)
            }
            other => other,
        }
    }

    /// Records that the call is about to do something that no earlier run has finished.
    pub(crate) fn start(&self) -> Result<(), WorkflowError> {
        self.run.replay().start(self.name())?;
        self.started_at.get_or_init(Instant::now);
        if let Some(stream) = self.run.stream.get() {
            stream.record_start(self.name());
        }
        Ok(())
    }

    /// Returns how long the call has been acting.
    pub(crate) fn elapsed(&self) -> Duration {
        self.started_at.get().map(Instant::elapsed).unwrap_or_default()
    }

    /// Records what has happened to the call.
    pub(crate) fn record(&self, event: Event<'_>) {
        match (self.run.stream.get(), &event) {
            (Some(stream), Event::Saved) => stream.record_saved(self.name()),
            (Some(stream), Event::Failed { .. }) => stream.record_failure(self.name()),
            _ => {}
        }
        self.run.replay().record(self.name(), event);
    }

    /// Records that Python has made the call in reaction to the errors with these IDs.
    pub fn record_handling(&self, failures: Vec<String>) {
        self.run.replay().open.get_mut(self.name()).handled_failures = failures;
    }

    /// Records that a step's function has raised an exception. `causes` are the IDs of the calls that led to it.
    pub fn record_exception(&self, exception: String, causes: &[String]) {
        self.record_fault(Fault::Exception(exception), causes);
    }

    /// Records whether a wait's message or reply has fitted its type. Fails if an earlier run has found otherwise, and gone on.
    pub fn record_reading(&self, problem: Option<&str>) -> Result<(), WorkflowError> {
        self.run.replay().check_reading(self.name(), problem)
    }

    /// Records that the handler has given up on a step or a wait.
    pub fn record_cancellation(&self) {
        if self.method.is_wait() {
            return self
                .run
                .replay()
                .drop_wait(self.name(), millis(self.opened_at.elapsed()));
        }
        let after_ms = self.run.first_call_at.get().map_or(0, |at| millis(at.elapsed()));
        self.record_fault(Fault::Cancelled { after_ms }, &[]);
    }

    pub(crate) fn record_fault(&self, fault: Fault, causes: &[String]) {
        self.record(Event::Failed { fault, causes });
    }

    /// Gives up on the failure that has been replayed, so that the step runs again. If that isn't allowed, this fails
    /// the task.
    pub fn discard_failure(&self, reason: &str) -> Result<(), WorkflowError> {
        self.run.replay().discard_failure(self.name(), reason)
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        // Once it's closed, another call may take its name.
        self.run.watches.remove(self.name());
        if self.method.is_wait() {
            self.run.chosen.0.lock().remove(self.name());
        }
        let next = self.run.replay().close(self.name());
        self.run.held.wake(next.as_deref());
        self.run.changed.notify_waiters();
    }
}
