//! Decides what a handler's calls replay, and what they have to do for real. There's no I/O here, and no clock.
//!
//! A [`Replay`] follows one run of a handler. Once it has [loaded](Replay::load) the task's [`History`], each call goes
//! through these operations:
//!
//! | Operation | Answers |
//! |---|---|
//! | [`open`](Replay::open) | May the handler make this call? |
//! | [`look_up`](Replay::look_up) | What has an earlier run saved for it? |
//! | [`start`](Replay::start) | May it act? The [draft](Replay::draft) of the call log has to be stored first. |
//! | [`record`](Replay::record) | What follows from what has happened to it? |
//! | [`turn`](Replay::turn) | May the handler have its outcome yet? |
//! | [`close`](Replay::close) | Whose turn is next? |
//!
//! [`end_with_failure`](Replay::end_with_failure) decides what the next run gets to see. The locks and timers are in [`super::run`].

mod calls;
mod ending;
mod error;
mod events;
mod history;
mod log;
mod open_call;
mod order;
mod sections;
#[cfg(test)]
mod tests;
mod turns;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::Display;

use agentcoord_core::Result;
use agentcoord_system::quote::shell_quote;

pub use self::error::{ApprovalOutcome, WorkflowError};
pub(super) use self::events::Event;
pub use self::history::EarlierCalls;
pub(super) use self::history::{Draft, History};
use self::log::FailedTry;
pub(super) use self::log::Fault;
use self::open_call::OpenCall;
pub use self::open_call::{Caller, Method};
pub(super) use self::open_call::{Opened, Poller};
pub(super) use self::order::UNPROMISED;
pub(super) use self::turns::Turn;
use crate::task::failure::{Failure, RetryPolicy};

/// One run of a handler. Its calls are identified by their names, since no two open ones can share a name.
#[derive(Default)]
pub(super) struct Replay {
    /// The task's short ID.
    task: String,
    attempt: u32,
    /// Whether likely mistakes fail the task.
    is_strict: bool,
    stage: Stage,
    /// The wait or the misuse that has ended the run.
    halt: Option<Failure>,
    headway: Headway,
    history: History,
    has_history: bool,
    /// The steps that were cancelled before the history had been read.
    early_cancellations: Vec<FailedTry>,

    /// Ticks whenever the run moves on.
    clock: u64,
    /// When the handler last got an outcome.
    last_handover_at: u64,
    open: HashMap<String, OpenCall>,
    running_steps: BTreeSet<String>,
    /// In the order in which they may begin.
    open_waits: Vec<String>,
    /// How many calls have had each name.
    tries: HashMap<String, u32>,
    used_names: HashSet<String>,
    /// The used names that earlier runs hadn't saved.
    new_names: HashSet<String>,
    /// The names of the calls that have ended.
    passed_names: HashSet<String>,
    /// Whether any calls have been open side by side.
    is_concurrent: bool,
    /// Whether it has given up on a call that the handler was free to make.
    has_waited_in_vain: bool,
    /// The steps inside which calls have had rivals, with `None` for the handler itself.
    concurrent_scopes: HashSet<Option<String>>,
    /// The name of the wait for each denied approval and incomplete subtask, by its short ID.
    bad_outcomes: HashMap<String, String>,
    rejected_waits: HashSet<String>,
    /// The wait for a message that has begun, and hasn't been answered.
    open_receive: Option<String>,
    /// The ID of the last step that was cancelled, until the next call is opened.
    last_cancelled: Option<String>,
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
    /// Whether the run has failed because one of its subtasks had no result.
    pub(crate) has_failed_subtask: bool,
}

impl Replay {
    pub(super) fn new(task: &str, attempt: u32, is_strict: bool) -> Self {
        Self {
            task: task.to_owned(),
            attempt,
            is_strict,
            ..Self::default()
        }
    }

    /// Takes over what earlier runs have done. A call can be opened and cancelled before this, but nothing else.
    pub(super) fn load(&mut self, history: History) {
        self.history = history;
        self.has_history = true;
        self.history.begin_attempt(self.attempt);

        for tried in std::mem::take(&mut self.early_cancellations) {
            let step = tried.step.clone();
            // The handler would continue as if the step hadn't succeeded.
            if !self.cancel_unstarted(tried) && self.stage < Stage::Interrupted {
                let reason = format!("step `{step}` was cancelled while its saved result was being read");
                self.halt_with(Failure::retry(reason));
            }
        }
    }

    /// Returns whether the stored call log is up to date.
    pub(super) fn is_stored(&self) -> bool {
        self.history.is_stored()
    }

    /// Returns the call log to store, unless the stored one is up to date.
    pub(super) fn draft(&mut self) -> Result<Option<Draft>> {
        self.history.draft()
    }

    /// Records that the draft with this version has been stored.
    pub(super) fn mark_stored(&mut self, version: u64) {
        self.history.mark_stored(version);
    }

    pub(super) fn advance(&mut self, stage: Stage) {
        self.stage = self.stage.max(stage);
    }

    /// Ends the run with this failure, unless it has already been ended. Returns the error for the handler.
    pub(super) fn halt_with(&mut self, failure: Failure) -> WorkflowError {
        let is_fatal = |failure: &Failure| *failure.policy() == RetryPolicy::Fatal;
        // A misuse matters more than a wait, and the first one is the one to report.
        self.halt.take_if(|earlier| is_fatal(&failure) && !is_fatal(earlier));
        to_error(self.halt.get_or_insert(failure))
    }

    pub(super) fn clear_halt(&mut self) {
        self.halt = None;
    }

    /// Ends the run, and makes the task fail without a retry.
    pub(super) fn fail_task(&mut self, name: &str, reason: impl Display) -> WorkflowError {
        self.halt_with(Failure::fatal(format!("step `{name}`: {reason}")))
    }

    /// Adds a warning to the task, and logs it, unless an earlier run has.
    pub(super) fn warn(&mut self, warning: &str) {
        if self.history.warn(warning) {
            tracing::warn!("task {}: {warning}", self.task);
        }
    }

    pub(super) fn halt(&self) -> Option<&Failure> {
        self.halt.as_ref()
    }

    pub(super) fn stage(&self) -> Stage {
        self.stage
    }

    pub(super) fn clock(&self) -> u64 {
        self.clock
    }

    pub(super) fn headway(&self) -> &Headway {
        &self.headway
    }

    pub(super) fn is_running(&self, step: &str) -> bool {
        self.running_steps.contains(step)
    }

    /// Records that the first page of the task's stream has been stored.
    pub(super) fn record_stream(&mut self) {
        self.history.record_stream();
    }

    pub(super) fn has_running_steps(&self) -> bool {
        !self.running_steps.is_empty()
    }

    /// Returns how many attempts count towards the limit and the backoff, once this one has failed.
    pub(super) fn counted_attempts(&self) -> u32 {
        self.history.counted_attempts(self.attempt)
    }

    /// Returns whether the call log is so large that further exceptions should leave out their bulky parts.
    pub(super) fn is_log_crowded(&self) -> bool {
        self.history.is_crowded()
    }

    /// Lists the calls of earlier runs whose names start with `prefix`.
    pub(super) fn list_earlier(&self, prefix: &str) -> EarlierCalls {
        self.history.list_earlier(prefix)
    }

    /// Returns whether an earlier run got further than this one has.
    pub(super) fn is_replaying(&self) -> bool {
        let last = self.history.last_saved();
        self.stage == Stage::Replaying && last.is_some_and(|name| !self.passed_names.contains(name))
    }

    /// Fails if the run is over, apart from the steps that are still running.
    pub(super) fn require_running(&self, is_inside_step: bool) -> Result<(), WorkflowError> {
        match &self.halt {
            Some(halt) => Err(to_error(halt)),
            None if self.stage == Stage::Draining && !is_inside_step => Err(WorkflowError::Suspended),
            None => Ok(()),
        }
    }

    /// Returns whether the handler can no longer act on what happens to its calls.
    fn is_over(&self) -> bool {
        self.halt.is_some() || self.stage >= Stage::Interrupted
    }

    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Returns the command that retries the task from a step.
    pub(super) fn redo_command(&self, step: &str) -> String {
        format!(
            "`agentcoord tasks retry {} --from-step {}`",
            self.task,
            shell_quote(step)
        )
    }
}

fn to_error(halt: &Failure) -> WorkflowError {
    match halt.policy() {
        RetryPolicy::Wait(_) | RetryPolicy::Snooze(_) => WorkflowError::Suspended,
        _ => WorkflowError::Fatal(halt.reason().to_owned()),
    }
}
