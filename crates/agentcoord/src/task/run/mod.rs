//! One run of a handler: the calls that it has made, the ones in progress, and whether it has to end.

mod error;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::workflow::{SavedStep, StepKind, Wait, check_name};
use agentcoord_core::{Error, Result, limits};
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell};

pub use self::error::{ApprovalOutcome, WorkflowError};
use super::failure::{Failure, RetryPolicy};

/// How long a wait is held up by running steps before it logs that.
const NOTICE_DELAY: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Run {
    /// What earlier runs have saved. A run uses each name once, so it never has to look up its own steps.
    saved: OnceCell<HashMap<String, SavedStep>>,
    // Never held across an await.
    state: Mutex<State>,
    step_finished: Notify,
}

#[derive(Default)]
struct State {
    used_names: HashSet<String>,
    /// The used names that earlier runs hadn't saved.
    new_names: HashSet<String>,
    running_steps: BTreeSet<String>,
    open_wait: Option<String>,
    /// The wait or the misuse that has ended the run.
    halt: Option<Failure>,
}

impl State {
    /// Returns why a call can't be made.
    fn find_misuse(&self, kind: StepKind, name: &str, enclosing: Option<&str>) -> Option<String> {
        if let Err(error) = check_name(name) {
            return Some(error.to_string());
        }
        if self.used_names.contains(name) {
            return Some(format!(
                "the step name `{name}` was used twice in one run; in a loop, number it, as in `{name}-1` and `{name}-2`"
            ));
        }
        if kind == StepKind::Step {
            return None;
        }

        if let Some(step) = enclosing.filter(|step| self.running_steps.contains(*step)) {
            return Some(format!(
                "`{name}` waits inside step `{step}`, which would have to run again afterwards; move it out of the step"
            ));
        }
        self.open_wait.as_ref().map(|other| {
            format!(
                "`{name}` waits at the same time as `{other}`; wait for one after the other, or give each a subtask"
            )
        })
    }

    fn halt_fatally(&mut self, reason: impl Display) -> WorkflowError {
        match &self.halt {
            // The first misuse is the one to report.
            Some(earlier) if *earlier.policy() == RetryPolicy::Fatal => to_error(earlier),
            _ => to_error(self.halt.insert(Failure::fatal(reason))),
        }
    }
}

fn to_error(halt: &Failure) -> WorkflowError {
    match halt.policy() {
        RetryPolicy::Wait(_) => WorkflowError::Suspended,
        _ => WorkflowError::Fatal(halt.reason().to_owned()),
    }
}

impl Run {
    pub(super) fn open(
        self: &Arc<Self>,
        kind: StepKind,
        name: &str,
        enclosing: Option<&str>,
    ) -> Result<Call, WorkflowError> {
        let mut state = self.state.lock();
        // Two waits side by side are a misuse even if the first one has already ended the run.
        let is_second_wait = kind != StepKind::Step && state.open_wait.is_some();
        if !is_second_wait && let Some(halt) = &state.halt {
            return Err(to_error(halt));
        }
        if let Some(reason) = state.find_misuse(kind, name, enclosing) {
            return Err(state.halt_fatally(reason));
        }

        state.used_names.insert(name.to_owned());
        if kind == StepKind::Step {
            state.running_steps.insert(name.to_owned());
        } else {
            state.open_wait = Some(name.to_owned());
        }
        Ok(Call {
            run: Arc::clone(self),
            kind,
            name: name.to_owned(),
            has_result: AtomicBool::new(false),
        })
    }

    pub(super) fn halt(&self) -> Option<Failure> {
        self.state.lock().halt.clone()
    }

    /// Waits until no step is running.
    pub(super) async fn steps_finished(&self) {
        loop {
            let finished = self.step_finished.notified();
            if self.state.lock().running_steps.is_empty() {
                return;
            }
            finished.await;
        }
    }
}

/// A step or a wait, which is in progress until this is dropped.
pub struct Call {
    run: Arc<Run>,
    kind: StepKind,
    name: String,
    has_result: AtomicBool,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Call {
    pub(super) fn kind(&self) -> StepKind {
        self.kind
    }

    /// Returns the step's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Ends the run, and makes the task fail without a retry.
    pub fn fail_task(&self, reason: impl Display) -> WorkflowError {
        self.run
            .state
            .lock()
            .halt_fatally(format!("step `{}`: {reason}", self.name))
    }

    /// Makes an error fatal if another attempt would only repeat it.
    pub(super) fn escalate(&self, error: WorkflowError) -> WorkflowError {
        match error {
            WorkflowError::Backend(
                error @ (Error::Invalid { .. } | Error::NotFound { .. } | Error::Refused { .. }),
            ) => self.fail_task(error),
            other => other,
        }
    }

    /// Uses up a step's name. Until then, a step that fails may be tried again in the same run.
    pub(super) fn keep_name(&self) {
        self.has_result.store(true, Ordering::Relaxed);
    }

    /// Returns what has been saved under this call's name. `load` reads the task's steps, if no other call has.
    pub(super) async fn find_saved(
        &self,
        load: impl Future<Output = Result<Vec<SavedStep>>>,
    ) -> Result<Option<&SavedStep>, WorkflowError> {
        let by_name = |steps: Vec<SavedStep>| steps.into_iter().map(|step| (step.name.clone(), step)).collect();
        let saved = self
            .run
            .saved
            .get_or_try_init(|| async { load.await.map(by_name) })
            .await?;

        match saved.get(&self.name) {
            Some(step) if step.kind == self.kind => Ok(Some(step)),
            Some(step) => Err(self.fail_task(format!(
                "an earlier run saved this name with `{}`; give this call another name",
                step.kind.word()
            ))),
            None if saved.len() + self.count_as_new() > limits::SAVED_STEPS => Err(self.fail_task(format!(
                "a task can have at most {} steps and waits; move some of them into subtasks",
                limits::SAVED_STEPS
            ))),
            None => Ok(None),
        }
    }

    /// Returns how many steps this run adds, including this one.
    fn count_as_new(&self) -> usize {
        let mut state = self.run.state.lock();
        state.new_names.insert(self.name.clone());
        state.new_names.len()
    }

    /// Waits until the running steps have saved their results. Fails if the run has been halted in the meantime.
    pub(super) async fn let_steps_finish(&self) -> Result<(), WorkflowError> {
        if tokio::time::timeout(NOTICE_DELAY, self.run.steps_finished())
            .await
            .is_err()
        {
            // A wait can't tell that it's inside a step if it's in another thread or task.
            let steps = Vec::from_iter(self.run.state.lock().running_steps.clone()).join("`, `");
            tracing::warn!(
                "`{}` will start to wait once step `{steps}` has finished; if that step has called it, move it out",
                self.name
            );
            self.run.steps_finished().await;
        }
        self.run.halt().map_or(Ok(()), |halt| Err(to_error(&halt)))
    }

    /// Ends the run with a wait, as soon as no step is running.
    pub(super) async fn suspend(&self, wait: Wait) -> WorkflowError {
        loop {
            if let Err(error) = self.let_steps_finish().await {
                return error;
            }

            let mut state = self.run.state.lock();
            if state.running_steps.is_empty() {
                return to_error(state.halt.get_or_insert(Failure::wait(wait)));
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut state = self.run.state.lock();
        if self.kind != StepKind::Step {
            state.open_wait = None;
            return;
        }

        state.running_steps.remove(&self.name);
        if !*self.has_result.get_mut() {
            state.used_names.remove(&self.name);
            state.new_names.remove(&self.name);
        }
        self.run.step_finished.notify_waiters();
    }
}
