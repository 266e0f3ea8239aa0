//! Decides what a handler's calls replay, and what they have to do for real.
//!
//! A [`Run`] is one run of a handler: the calls that it has made, the ones in progress, and whether it has to end. The
//! [`History`] is what the task has done in all its runs. The calls themselves, such as `step.rs`, are one folder up.

mod cache;
mod call;
mod error;
mod history;
mod log;
mod refused_calls;
mod worker_mode;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::Display;

use agentcoord_core::Result;
use agentcoord_core::workflow::{KnownSteps, SavedStep, StepKind, check_name};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::sync::{Notify, OnceCell};
use tokio::time::Instant;

pub use self::call::{Call, Caller};
pub use self::error::{ApprovalOutcome, WorkflowError};
pub(super) use self::history::History;
use self::log::FailedTry;
pub(super) use self::log::Fault;
pub(crate) use self::refused_calls::RefusedCalls;
pub(crate) use self::worker_mode::WorkerMode;
use crate::task::failure::{Failure, RetryPolicy};

#[derive(Default)]
pub(crate) struct Run {
    /// What earlier runs have saved. A run uses each name once, so it never has to look up its own steps.
    saved: OnceCell<HashMap<String, SavedStep>>,
    /// The same steps and this run's own, for the worker to keep.
    pub(super) known: Mutex<KnownSteps>,
    // Never held across an await.
    state: Mutex<State>,
    /// Announces the end of each call, and each new stage.
    changed: Notify,
    /// Held while the call log is being stored.
    pub(super) storing: tokio::sync::Mutex<()>,
}

/// How close a run is to its end.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// It has only repeated what earlier runs did.
    #[default]
    Replaying,
    Acting,
    /// The worker is stopping the handler, so whatever now happens to a step isn't a failure.
    Interrupted,
    /// The handler has failed. Its running steps may finish, but no others may start.
    Draining,
}

/// What a run has achieved, for the worker's backoff.
#[derive(Clone, Default)]
pub(crate) struct Headway {
    pub(crate) has_saved_step: bool,
    /// The step that the attempt was spent on.
    pub(crate) failed_step: Option<String>,
}

#[derive(Default)]
struct State {
    stage: Stage,
    first_call_at: Option<Instant>,
    /// Ticks whenever a call is opened or closed.
    clock: u64,
    /// How many calls have had each name.
    tries: HashMap<String, u32>,
    used_names: HashSet<String>,
    /// The used names that earlier runs hadn't saved.
    new_names: HashSet<String>,
    /// The names of the calls that have ended.
    passed_names: HashSet<String>,
    running_steps: BTreeSet<String>,
    /// In the order of their turns.
    open_waits: Vec<(StepKind, String)>,
    /// Whether any calls have been open side by side.
    is_concurrent: bool,
    /// The name of the wait for each denied approval and incomplete subtask, by its short ID.
    bad_outcomes: HashMap<String, String>,
    rejected_waits: HashSet<String>,
    /// The ID of the last step that was cancelled, until the next call is opened.
    last_cancelled: Option<String>,
    history: History,
    has_history: bool,
    /// The steps that were cancelled before the history had been read.
    early_cancellations: Vec<FailedTry>,
    headway: Headway,
    /// The wait or the misuse that has ended the run.
    halt: Option<Failure>,
}

impl State {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Returns an open wait that a call of this kind can't be beside. Only approvals can take turns.
    fn find_rival(&self, kind: StepKind) -> Option<&String> {
        match (kind, self.open_waits.first()?) {
            (StepKind::Step, _) | (StepKind::Approval, (StepKind::Approval, _)) => None,
            // Approvals that were taking turns may still be open while the handler unwinds through a `finally`.
            (_, (StepKind::Approval, _)) if self.halt.is_some() => None,
            (_, (_, name)) => Some(name),
        }
    }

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
        if let Some(step) = enclosing.filter(|_| kind != StepKind::Step) {
            return Some(format!(
                "`{name}` waits inside step `{step}`, which would have to run again afterwards; move it out of the step"
            ));
        }
        self.find_rival(kind).map(|other| {
            format!(
                "`{name}` waits at the same time as `{other}`; let one finish first, even if a call beside it has \
                 failed, or give each a subtask"
            )
        })
    }

    /// Fails if the run is over, apart from the steps that are still running.
    fn require_running(&self, is_inside_step: bool) -> Result<(), WorkflowError> {
        match &self.halt {
            Some(halt) => Err(to_error(halt)),
            None if self.stage == Stage::Draining && !is_inside_step => Err(WorkflowError::Suspended),
            None => Ok(()),
        }
    }

    fn halt_fatally(&mut self, reason: impl Display) -> WorkflowError {
        match &self.halt {
            // The first misuse is the one to report.
            Some(earlier) if *earlier.policy() == RetryPolicy::Fatal => to_error(earlier),
            _ => to_error(self.halt.insert(Failure::fatal(reason))),
        }
    }

    /// Logs the cancellation of a step whose function hadn't been called. Returns `false` if it has a saved result.
    fn cancel_unstarted(&mut self, tried: FailedTry) -> bool {
        let call = &tried.calls[0];
        if self.history.replay_failure(&tried.step, call).is_some() {
            self.history.mark_seen(call, tried.seen_at.unwrap_or(self.clock));
        } else if self.history.is_saved(&tried.step) {
            return false;
        } else {
            self.history.record_failure(tried, &[]);
        }
        true
    }

    fn set_history(&mut self, history: History) {
        self.history = history;
        self.has_history = true;

        for tried in std::mem::take(&mut self.early_cancellations) {
            let step = tried.step.clone();
            // The handler would continue as if the step hadn't succeeded.
            if !self.cancel_unstarted(tried) && self.stage < Stage::Interrupted {
                let reason = format!("step `{step}` was cancelled while its saved result was being read");
                self.halt.get_or_insert(Failure::retry(reason));
            }
        }
    }
}

fn to_error(halt: &Failure) -> WorkflowError {
    match halt.policy() {
        RetryPolicy::Wait(_) | RetryPolicy::Snooze(_) => WorkflowError::Suspended,
        _ => WorkflowError::Fatal(halt.reason().to_owned()),
    }
}

impl Run {
    /// Returns what earlier runs have saved. `read` is only awaited if no other call has done that.
    pub(super) async fn load(
        &self,
        read: impl Future<Output = Result<(Vec<SavedStep>, History)>>,
    ) -> Result<&HashMap<String, SavedStep>> {
        let load = async {
            let (steps, history) = read.await?;
            self.state.lock().set_history(history);
            Ok(steps.into_iter().map(|step| (step.name.clone(), step)).collect())
        };
        self.saved.get_or_try_init(|| load).await
    }

    /// Returns the history, which is empty until [`Run::load`] has returned.
    pub(super) fn history(&self) -> MappedMutexGuard<'_, History> {
        MutexGuard::map(self.state.lock(), |state| &mut state.history)
    }

    pub(super) fn headway(&self) -> MappedMutexGuard<'_, Headway> {
        MutexGuard::map(self.state.lock(), |state| &mut state.headway)
    }

    pub(super) fn halt(&self) -> Option<Failure> {
        self.state.lock().halt.clone()
    }

    /// Ends the run with this failure, unless it has already been ended.
    pub(super) fn halt_with(&self, failure: Failure) -> WorkflowError {
        to_error(self.state.lock().halt.get_or_insert(failure))
    }

    pub(super) fn advance(&self, stage: Stage) {
        let mut state = self.state.lock();
        state.stage = state.stage.max(stage);
        self.changed.notify_waiters();
    }

    /// Returns whether an earlier run got further than this one has.
    pub(super) fn is_replaying(&self) -> bool {
        let state = self.state.lock();
        let last = state.history.last_saved();
        state.stage == Stage::Replaying && last.is_some_and(|name| !state.passed_names.contains(name))
    }

    /// Returns a wait that an earlier run began, and that this one hasn't reached.
    pub(super) fn find_skipped_wait(&self) -> Option<&String> {
        let state = self.state.lock();
        let unfinished = self.saved.get()?.values().filter(|step| step.value.is_none());
        unfinished
            .map(|step| &step.name)
            .filter(|name| !state.tries.contains_key(*name))
            .min()
    }

    /// Returns the waits whose denial or failed subtasks have caused a failure.
    pub(super) fn find_escaped_waits(&self, failure: &Failure) -> BTreeSet<String> {
        // `?` can't look inside the error of `TaskOutcome::result`, but its text has the subtask's unique ID. That
        // also works if a step has read the result.
        let text = failure.reason().replace('`', "");
        let is_named = |id: &str| failure.is_retry() && text.contains(&format!("task {id} "));

        let state = self.state.lock();
        let escaped = state
            .bad_outcomes
            .iter()
            .filter(|(id, _)| failure.causes().contains(id) || is_named(id));
        escaped.map(|(_, wait)| wait.clone()).collect()
    }

    pub(super) fn is_rejected(&self, wait: &str) -> bool {
        self.state.lock().rejected_waits.contains(wait)
    }

    async fn wait_until(&self, is_met: impl Fn(&State) -> bool) {
        loop {
            let changed = self.changed.notified();
            if is_met(&self.state.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// Waits until no step is running.
    pub(super) async fn steps_finished(&self) {
        self.wait_until(|state| state.running_steps.is_empty()).await;
    }

    /// Waits until the handler has failed.
    pub(super) async fn draining(&self) {
        self.wait_until(|state| state.stage == Stage::Draining).await;
    }
}
