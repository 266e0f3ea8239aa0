//! Decides what a handler's calls replay, and what they have to do for real. There's no I/O here, and no clock.
//!
//! A [`Replay`] follows one run of a handler. Once it has [loaded](Replay::load) the task's [`History`], each call goes
//! through these operations:
//!
//! | Operation | Answers |
//! |---|---|
//! | [`open`](Replay::open) | May the handler make this call? If its name may repeat, [`matching`] picks the one to save it under. |
//! | [`look_up`](Replay::look_up) | What has an earlier run saved for it? |
//! | [`find_divergence`](Replay::find_divergence) | Has the run left the [`course`] of the earlier ones? |
//! | [`start`](Replay::start) | May it act? The [draft](History::draft) of the call log has to be stored first. |
//! | [`record`](Replay::record) | What follows from what has happened to it? |
//! | [`turn`](Replay::turn) | May its outcome be delivered to the handler yet? [`turns`] has the rules. |
//! | [`close`](Replay::close) | Whose turn is next? |
//!
//! [`waits`] has the rules for the waits that are open. [`ending`] decides what the next run gets to see. The locks and timers are in [`crate::run`].

mod calls;
mod course;
mod ending;
pub(crate) mod error;
mod events;
mod handover;
mod history;
mod log;
mod matching;
mod open_calls;
mod order;
mod sections;
mod state;
#[cfg(test)]
mod tests;
mod tries;
mod turns;
mod waits;

use std::collections::HashMap;
use std::fmt::Display;

use agentcoord_system::quote::shell_quote;

use self::error::WorkflowError;
pub(crate) use self::events::Event;
pub(crate) use self::handover::Handover;
pub use self::history::EarlierCalls;
pub(crate) use self::history::History;
use self::log::FailedTry;
pub(crate) use self::log::Fault;
pub use self::matching::Description;
use self::matching::Matching;
pub(crate) use self::matching::with_suffix;
use self::open_calls::OpenCalls;
pub use self::open_calls::{Caller, Method};
pub(crate) use self::open_calls::{OpenCall, Opened, Place, Poller};
pub(crate) use self::order::{NOT_CONCURRENT, ORDERED_BY_LOG};
pub(crate) use self::state::{Context, Stage};
use self::state::{Course, Names, Outcomes, Turns};
pub use self::tries::delay_after;
pub(crate) use self::turns::Turn;
use self::waits::Waits;
pub(crate) use self::waits::{Ending, PendingWait, Phase, Survey};
use crate::failure::{Failure, RetryPolicy};

/// One run of a handler. Its calls are identified by their names, since no two open ones can share a name.
#[derive(Default)]
pub(crate) struct Replay {
    context: Context,
    pub(crate) history: History,
    pub(crate) stage: Stage,
    /// The wait, restart or misuse that has ended the run.
    pub(crate) halt: Option<Failure>,
    /// Whether a stopping worker has ended the run. This overrides any later halt.
    pub(crate) is_handed_over: bool,
    /// A logical clock, which advances whenever the run moves on.
    pub(crate) clock: u64,
    pub(crate) open: OpenCalls,
    names: Names,
    pub(crate) waits: Waits,
    outcomes: Outcomes,
    course: Course,
    matching: Matching,
    /// The first step that has reacted to each error, by the ID of the call that raised it, or by Python's own.
    reactions: HashMap<String, (String, Poller)>,
    pub(crate) turns: Turns,
    /// The steps that were cancelled before the history had been loaded.
    early_cancellations: Vec<FailedTry>,
}

impl Replay {
    pub(crate) fn new(context: Context) -> Self {
        Self {
            context,
            ..Self::default()
        }
    }

    /// Takes over what earlier runs have done. A call can be opened and cancelled before this, but nothing else.
    pub(crate) fn load(&mut self, history: History) {
        self.history = history;
        self.history.begin_attempt(self.context.attempt);
        self.index_earlier_calls();
        self.advance(Stage::Replaying);

        for tried in std::mem::take(&mut self.early_cancellations) {
            let step = tried.step.clone();
            // The handler would continue as if the step hadn't succeeded.
            if !self.cancel_unstarted(tried) && self.stage < Stage::Interrupted {
                let reason = format!("step `{step}` was cancelled while its saved result was being read");
                self.halt_with(Failure::retry(reason));
            }
        }
    }

    pub(crate) fn advance(&mut self, stage: Stage) {
        self.stage = self.stage.max(stage);
    }

    /// Ends the run with this failure, unless it has already been ended. Returns the error for the handler.
    pub(crate) fn halt_with(&mut self, failure: Failure) -> WorkflowError {
        // A misuse matters more than a wait, and the first one is the one to report.
        self.halt.take_if(|earlier| failure.is_fatal() && !earlier.is_fatal());
        self.context.to_error(self.halt.get_or_insert(failure))
    }

    /// Ends the run, so that the handler runs again without using an attempt.
    fn restart(&mut self, reason: impl Display) -> WorkflowError {
        self.halt_with(Failure::put_back(format!("{reason}; release the task")))
    }

    /// Describes a mistake that stops the task until a person has retried it. `call` is empty if no call is to blame.
    fn refusal(&self, call: &str, reason: impl Display) -> Failure {
        Failure::refusal(
            call,
            format!("{reason}. Once the handler is fixed, run {}", self.retry_command()),
        )
    }

    /// Ends the run with a [refusal](Replay::refusal).
    pub(crate) fn refuse(&mut self, call: &str, reason: impl Display) -> WorkflowError {
        let refusal = self.refusal(call, reason);
        self.halt_with(refusal)
    }

    /// The same, for a reason that doesn't name its call.
    pub(crate) fn fail_task(&mut self, name: &str, reason: impl Display) -> WorkflowError {
        self.refuse(name, format!("step `{name}`: {reason}"))
    }

    /// Adds a warning to the task, and logs it, unless an earlier run has.
    pub(crate) fn warn(&mut self, warning: &str) {
        if self.history.warn(warning) {
            tracing::warn!("task {}: {warning}", self.context.task);
        }
    }

    /// Returns whether an earlier run got further than this one has.
    pub(crate) fn is_replaying(&self) -> bool {
        let last = self.history.saved.last();
        self.stage == Stage::Replaying && last.is_some_and(|name| !self.names.ended.contains(name))
    }

    /// Returns whether a report of progress or state only repeats one from an earlier run.
    pub(crate) fn repeats_reports(&self, is_in_step: bool) -> bool {
        !is_in_step && (self.is_catching_up() || self.is_returning_to_waits())
    }

    /// Returns whether such a report may be new after all, because that run may have crashed just before it.
    pub(crate) fn may_report_news(&self) -> bool {
        !self.is_catching_up() && self.has_reopened_waits()
    }

    fn is_catching_up(&self) -> bool {
        // One branch may be acting while another is still behind.
        self.is_replaying() || self.history.order.next(None).is_some()
    }

    /// Fails if the run is over. While it's draining, the calls that are already under way may continue.
    pub(crate) fn require_running(&self, allow_while_draining: bool) -> Result<(), WorkflowError> {
        match &self.halt {
            Some(halt) => Err(self.context.to_error(halt)),
            None if self.stage == Stage::Draining && !allow_while_draining => Err(WorkflowError::RunEnded),
            None => Ok(()),
        }
    }

    /// Returns whether the handler can no longer act on what happens to its calls.
    pub(crate) fn is_over(&self) -> bool {
        self.halt.is_some() || self.is_handed_over || self.stage >= Stage::Interrupted
    }

    fn advance_clock(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    pub(crate) fn retry_command(&self) -> String {
        format!("`agentcoord tasks retry {}`", self.context.task)
    }

    /// Returns the command with which a person overrules a refusal.
    fn resume_command(&self) -> String {
        format!("`agentcoord tasks retry {} --resume`", self.context.task)
    }

    /// Returns the command that retries the task from a step.
    pub(crate) fn redo_command(&self, step: &str) -> String {
        let (task, step) = (&self.context.task, shell_quote(step));
        format!("`agentcoord tasks retry {task} --from-step {step}`")
    }
}

impl Context {
    fn to_error(&self, halt: &Failure) -> WorkflowError {
        match halt.policy() {
            RetryPolicy::Wait(_) | RetryPolicy::Snooze(_) => WorkflowError::RunEnded,
            RetryPolicy::PutBack if self.is_in_worker => WorkflowError::RunEnded,
            _ => WorkflowError::Fatal(halt.reason().to_owned()),
        }
    }
}
