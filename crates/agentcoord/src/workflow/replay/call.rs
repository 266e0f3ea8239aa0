//! A step or a wait that's in progress.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord_core::task::{StepWait, WaitCause};
use agentcoord_core::time::millis;
use agentcoord_core::workflow::{SavedStep, StepKind};
use agentcoord_core::{Error, limits};
use agentcoord_redis::is_out_of_memory;
use tokio::time::{Instant, sleep, timeout};

use super::log::{FailedTry, Fault, Role};
use super::{Run, Stage, State, WorkflowError, to_error};
use crate::session::MarkGuard;
use crate::task::failure::Failure;

/// How long a wait is held up by running steps before it logs that.
const NOTICE_DELAY: Duration = Duration::from_secs(30);

/// How long a handler gets to act on one call's outcome, before a wait that was held up by that call begins.
const REACTION_TIME: Duration = Duration::from_millis(100);

/// If no call ends for this long, a replay stops expecting the ones that are missing. A deploy may have removed them.
const REPLAY_PATIENCE: Duration = Duration::from_millis(500);

/// Where in its handler a call is made.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Caller {
    /// The step whose function makes the call.
    pub enclosing: Option<String>,
    /// Whether it's known to be in a thread or task that the handler has started, and that isn't handling an error.
    /// Such a call carries on with its own work, rather than reacting to a failure beside it.
    pub is_side_branch: bool,
}

/// A step or a wait, which is in progress until this is dropped.
pub struct Call {
    run: Arc<Run>,
    id: String,
    kind: StepKind,
    is_receive: bool,
    name: String,
    caller: Caller,
    opened_at: u64,
    /// Whether other calls were open at that time.
    has_neighbors: bool,
    after_cancelled: Option<String>,
    /// When it began to act, which a replayed call never does.
    started_at: OnceLock<Instant>,
    /// Names a step in the heartbeats.
    pub(in crate::workflow) mark: OnceLock<Option<MarkGuard>>,
    has_result: AtomicBool,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Call {
    pub(in crate::workflow) fn open(
        run: &Arc<Run>,
        task: &str,
        kind: StepKind,
        name: &str,
        mut caller: Caller,
    ) -> Result<Self, WorkflowError> {
        let mut state = run.state.lock();
        caller.enclosing.take_if(|step| !state.running_steps.contains(step));
        // Two waits side by side are a misuse even if the first one has already ended the run.
        if state.find_rival(kind).is_none() {
            state.require_running(caller.enclosing.is_some())?;
        }
        if let Some(reason) = state.find_misuse(kind, name, caller.enclosing.as_deref()) {
            return Err(state.halt_fatally(reason));
        }

        let open_calls = state.running_steps.len() + state.open_waits.len();
        let has_neighbors = open_calls > usize::from(caller.enclosing.is_some());
        state.is_concurrent |= has_neighbors;
        state.first_call_at.get_or_insert_with(Instant::now);
        state.used_names.insert(name.to_owned());
        if kind == StepKind::Step {
            state.running_steps.insert(name.to_owned());
        } else {
            state.open_waits.push((kind, name.to_owned()));
        }

        let tries = state.tries.entry(name.to_owned()).or_default();
        *tries += 1;
        Ok(Self {
            run: Arc::clone(run),
            id: format!("{task}/{name}/{tries}"),
            kind,
            is_receive: false,
            name: name.to_owned(),
            caller,
            opened_at: state.tick(),
            has_neighbors,
            after_cancelled: state.last_cancelled.take(),
            started_at: OnceLock::new(),
            mark: OnceLock::new(),
            has_result: AtomicBool::new(false),
        })
    }

    /// Turns a sleep into a wait for a message, which is stored as one.
    #[must_use]
    pub fn into_receive(mut self) -> Self {
        self.is_receive = true;
        self
    }

    pub(in crate::workflow) fn kind(&self) -> StepKind {
        self.kind
    }

    /// Returns the step's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Identifies this try of the step, as the cause of a failure.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the ID of the step that the handler cancelled just before it made this call, if any.
    #[must_use]
    pub fn after_cancelled(&self) -> Option<&str> {
        self.after_cancelled.as_deref()
    }

    /// Returns whether this call's exception should be saved without its bulky parts.
    #[must_use]
    pub fn is_log_crowded(&self) -> bool {
        self.run.history().is_crowded()
    }

    /// Ends the run, and makes the task fail without a retry.
    pub fn fail_task(&self, reason: impl Display) -> WorkflowError {
        self.run
            .state
            .lock()
            .halt_fatally(format!("step `{}`: {reason}", self.name))
    }

    /// Makes an error fatal if another attempt would only repeat it, and snoozes the task if Redis is full.
    pub(in crate::workflow) fn escalate(&self, error: WorkflowError) -> WorkflowError {
        match error {
            WorkflowError::Backend(
                error @ (Error::Invalid { .. } | Error::NotFound { .. } | Error::Refused { .. }),
            ) => self.fail_task(error),
            WorkflowError::Backend(error) if is_out_of_memory(&error) => {
                let reason = format!("Redis is too full to start `{}`", self.name);
                tracing::warn!(%error, "`{}` can't start, so its task will try again later", self.name);
                let snooze = Failure::snooze(Duration::from_millis(limits::FULL_SNOOZE), reason);
                to_error(self.run.state.lock().halt.get_or_insert(snooze))
            }
            other => other,
        }
    }

    /// Uses up a step's name. Until then, a step that fails may be tried again in the same run.
    pub(in crate::workflow) fn keep_name(&self) {
        self.has_result.store(true, Ordering::Relaxed);
    }

    /// Returns what has been saved under this call's name.
    pub(in crate::workflow) fn find_in<'a>(
        &self,
        saved: &'a HashMap<String, SavedStep>,
    ) -> Result<Option<&'a SavedStep>, WorkflowError> {
        match saved.get(&self.name) {
            Some(step) if step.kind != self.kind || step.is_receive() != self.is_receive => {
                Err(self.fail_task(format!(
                    "an earlier run saved this name with `{}`; give this call another name",
                    step.method()
                )))
            }
            step => Ok(step),
        }
    }

    /// Records that the call is about to do something that no earlier run has finished.
    pub(in crate::workflow) fn start(&self) -> Result<(), WorkflowError> {
        if self.count_steps() > limits::SAVED_STEPS {
            return Err(self.fail_task(format!(
                "a task can have at most {} steps and waits; move some of them into subtasks",
                limits::SAVED_STEPS
            )));
        }

        let mut state = self.run.state.lock();
        // A step that was opened in time counts as running.
        state.require_running(self.kind == StepKind::Step)?;
        self.started_at.get_or_init(Instant::now);
        state.stage = state.stage.max(Stage::Acting);
        state.history.set_ended_by(Vec::new());
        state.history.set_advice(None);
        if self.caller.enclosing.is_some() {
            state.history.mark_unreached([self.name.clone()]);
        }

        let role = match self.kind {
            StepKind::Step if self.caller.is_side_branch => Role::SideStep,
            StepKind::Step => Role::Step,
            StepKind::Approval | StepKind::Subtasks => Role::Wait,
            StepKind::Sleep if self.is_receive => Role::Wait,
            StepKind::Sleep => return Ok(()),
        };
        state.history.record_start(&self.name, role, self.opened_at);
        Ok(())
    }

    /// Returns how long the call has been acting.
    pub(in crate::workflow) fn elapsed(&self) -> Duration {
        self.started_at.get().map(Instant::elapsed).unwrap_or_default()
    }

    /// Returns how many steps the task has, including this one.
    fn count_steps(&self) -> usize {
        let saved = self.run.saved.get();
        let mut state = self.run.state.lock();
        if !saved.is_some_and(|saved| saved.contains_key(&self.name)) {
            state.new_names.insert(self.name.clone());
        }
        saved.map_or(0, HashMap::len) + state.new_names.len()
    }

    /// Records that a step's function has raised an exception. `causes` are the IDs of the calls that led to it.
    pub fn record_exception(&self, exception: String, causes: &[String]) {
        self.record_fault(Fault::Exception(exception), causes);
    }

    /// Records that the handler has given up on a step.
    pub fn record_cancellation(&self) {
        let first_call_at = self.run.state.lock().first_call_at;
        let after_ms = first_call_at.map_or(0, |at| millis(at.elapsed()));
        self.record_fault(Fault::Cancelled { after_ms }, &[]);
    }

    pub(in crate::workflow) fn record_fault(&self, fault: Fault, causes: &[String]) {
        let mut state = self.run.state.lock();
        if state.halt.is_some() || state.stage >= Stage::Interrupted {
            return;
        }

        let now = state.tick();
        let tried = FailedTry {
            step: self.name.clone(),
            enclosing: self.caller.enclosing.clone(),
            count: 1,
            saved_before: 0,
            is_concurrent: state.is_concurrent,
            is_side_branch: self.caller.is_side_branch,
            fault,
            calls: vec![self.id.clone()],
            seen_at: Some(now),
            is_new: true,
        };
        if tried.is_cancellation() {
            state.last_cancelled = Some(self.id.clone());
        }
        if self.started_at.get().is_some() {
            state.history.record_failure(tried, causes);
        } else if state.has_history {
            state.cancel_unstarted(tried);
        } else {
            state.early_cancellations.push(tried);
        }
    }

    /// Records that this wait has returned a denied approval or an incomplete subtask, or has timed out.
    pub(in crate::workflow) fn record_bad_outcome(&self, id: &str) {
        self.run
            .state
            .lock()
            .bad_outcomes
            .insert(id.to_owned(), self.name.clone());
    }

    /// Records that a person has rejected this wait's request.
    pub(in crate::workflow) fn record_rejection(&self) {
        self.run.state.lock().rejected_waits.insert(self.name.clone());
    }

    /// Holds back a replayed failure or denial until the calls that ended before it have done so again. Otherwise, it
    /// could cancel one of them, and the handler wouldn't know that there's something to undo.
    pub(in crate::workflow) async fn let_earlier_calls_end(&self) {
        let is_concurrent = self.run.state.lock().is_concurrent;
        let mut earlier = match self.kind {
            StepKind::Step => self.run.history().ended_before(&self.id),
            _ if is_concurrent => self.run.history().saved_before(&self.name),
            _ => return,
        };
        loop {
            let changed = self.run.changed.notified();
            {
                let state = self.run.state.lock();
                earlier.retain(|name| !state.passed_names.contains(name));
            }
            if earlier.is_empty() || timeout(REPLAY_PATIENCE, changed).await.is_err() {
                break;
            }
        }
        self.run.history().mark_unreached(earlier);
        // The calls beside it started before it had failed.
        tokio::task::yield_now().await;
    }

    /// Waits until the approvals before this wait are over, and the running steps have saved their results.
    pub(in crate::workflow) async fn wait_for_turn(&self) -> Result<(), WorkflowError> {
        let is_first = |state: &State| state.open_waits.first().is_some_and(|(_, name)| *name == self.name);
        self.run.wait_until(is_first).await;

        let mut is_held_up = self.has_neighbors;
        while is_held_up || !self.run.state.lock().running_steps.is_empty() {
            self.let_steps_finish().await?;
            // Nobody should be asked if that call's failure is about to end the handler.
            sleep(REACTION_TIME).await;
            is_held_up = false;
        }
        self.run.state.lock().require_running(false)
    }

    /// Waits until the running steps have saved their results. Fails if the run has ended in the meantime.
    async fn let_steps_finish(&self) -> Result<(), WorkflowError> {
        if timeout(NOTICE_DELAY, self.run.steps_finished()).await.is_err() {
            // A wait can't tell that it's inside a step if it's in another thread or task.
            let steps = Vec::from_iter(self.run.state.lock().running_steps.clone()).join("`, `");
            tracing::warn!(
                "`{}` will start to wait once step `{steps}` has finished; if that step has called it, move it out",
                self.name
            );
            self.run.steps_finished().await;
        }
        self.run.state.lock().require_running(false)
    }

    /// Ends the run with a wait, as soon as no step is running.
    pub(in crate::workflow) async fn suspend(&self, cause: WaitCause<'_>) -> WorkflowError {
        loop {
            if let Err(error) = self.let_steps_finish().await {
                return error;
            }

            let mut state = self.run.state.lock();
            if state.running_steps.is_empty() {
                return to_error(
                    state
                        .halt
                        .get_or_insert(Failure::wait(StepWait::new(&self.name, cause))),
                );
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut state = self.run.state.lock();
        state.passed_names.insert(self.name.clone());

        if self.kind == StepKind::Step {
            state.running_steps.remove(&self.name);
            if !*self.has_result.get_mut() {
                state.used_names.remove(&self.name);
                state.new_names.remove(&self.name);
                let now = state.tick();
                state.history.mark_seen(&self.id, now);
            }
        } else {
            state.open_waits.retain(|(_, name)| *name != self.name);
        }
        self.run.changed.notify_waiters();
    }
}
