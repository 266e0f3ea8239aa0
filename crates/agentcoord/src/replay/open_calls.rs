//! What a replay knows about the calls that are in progress.

use std::collections::{BTreeSet, HashSet};
use std::panic::Location;

use agentcoord_core::workflow::{StepKind, StoredKind};
use hashlink::LinkedHashMap;

use super::{Description, Phase};

/// The method of [`Task`](crate::Task) that a handler has called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Method {
    /// `step`.
    Step,
    /// `section`.
    Section,
    /// `approval`.
    Approval,
    /// `subtasks`.
    Subtasks,
    /// `sleep`.
    Sleep,
    /// `receive`.
    Receive,
}

impl Method {
    /// Returns how the call is stored.
    pub(crate) fn stored_kind(self) -> StoredKind {
        match self {
            Self::Step | Self::Section => StoredKind::Step,
            Self::Approval => StoredKind::Approval,
            Self::Subtasks => StoredKind::Subtasks,
            Self::Sleep => StoredKind::Sleep,
            Self::Receive => StoredKind::Receive,
        }
    }

    /// Returns whether this method saves steps of that kind.
    pub(super) fn saves(self, kind: StepKind) -> bool {
        matches!(
            (self, kind),
            (Self::Step | Self::Section, StepKind::Step { .. })
                | (Self::Approval, StepKind::Approval)
                | (Self::Subtasks, StepKind::Subtasks { .. })
                | (Self::Sleep, StepKind::Sleep)
                | (Self::Receive, StepKind::Receive { .. })
        )
    }

    pub(crate) fn is_wait(self) -> bool {
        self.stored_kind() != StoredKind::Step
    }
}

/// Where in its handler a call is made.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Caller {
    /// The step whose function makes the call.
    pub enclosing: Option<String>,
    /// The innermost section whose function makes the call.
    pub section: Option<String>,
    /// Whether it's in a thread or Tokio task of its own, which can't know its enclosing step.
    pub is_detached: bool,
    pub(crate) poller: Poller,
    /// A Python step's function and arguments.
    pub description: Option<Description>,
    pub(crate) place: Option<Place>,
}

/// What a Rust step has in common with the same step in another round of a loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    location: &'static Location<'static>,
    /// Its name, without any digits. A helper may make quite different steps from one line, but names them differently.
    stem: String,
}

impl Place {
    pub(crate) fn new(location: &'static Location<'static>, name: &str) -> Self {
        let stem = name.replace(|character: char| character.is_ascii_digit(), "");
        Self { location, stem }
    }
}

/// What drives a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Poller {
    #[default]
    Python,
    /// The handler's own Tokio task.
    Handler,
    /// A Tokio task that the handler has spawned. The call may then be over before the calls beside it have begun.
    Spawned,
}

/// A call that has just been opened.
pub(crate) struct Opened {
    /// The name that it's saved under.
    pub(crate) name: String,
    /// Identifies this try, as the cause of a failure.
    pub(crate) id: String,
    /// The ID of the step that the handler cancelled just before, if any.
    pub(crate) after_cancelled: Option<String>,
}

#[derive(Default)]
pub(crate) struct OpenCalls {
    /// By name, in the order in which they were opened.
    pub(super) calls: LinkedHashMap<String, OpenCall>,
    /// The [scopes](OpenCall::scope) that have had concurrent calls in this run.
    pub(super) concurrent_scopes: HashSet<Option<String>>,
    /// How many of the calls are waits.
    pub(super) wait_count: usize,
    /// The ID of the last step that was cancelled, until the next call is opened.
    pub(super) last_cancelled: Option<String>,
}

impl OpenCalls {
    pub(crate) fn get(&self, name: &str) -> &OpenCall {
        &self.calls[name]
    }

    pub(crate) fn get_mut(&mut self, name: &str) -> &mut OpenCall {
        &mut self.calls[name]
    }

    pub(crate) fn count(&self) -> usize {
        self.calls.len()
    }

    pub(crate) fn is_running(&self, step: &str) -> bool {
        self.calls.get(step).is_some_and(OpenCall::is_step)
    }

    pub(crate) fn has_steps(&self) -> bool {
        self.calls.values().any(OpenCall::is_step)
    }

    /// Lists the steps that have begun to act.
    pub(crate) fn running_steps(&self) -> impl Iterator<Item = (&String, &OpenCall)> {
        self.calls.iter().filter(|(_, call)| call.has_started && call.is_step())
    }

    /// Marks the steps that are waiting for a call that will never return.
    pub(crate) fn strand_steps_around(&mut self, caller: &Caller) {
        let mut enclosing = caller.enclosing.clone();
        for (name, call) in self.calls.iter_mut().rev() {
            // A spawned task doesn't know which of the handler's own steps has started it.
            call.is_stranded |= caller.is_detached && !call.caller.is_detached;
            if enclosing.as_ref() == Some(name) {
                call.is_stranded = true;
                enclosing.clone_from(&call.caller.enclosing);
            }
        }
    }

    pub(super) fn waits(&self) -> impl Iterator<Item = (&String, &OpenCall)> {
        self.calls.iter().filter(|(_, call)| call.method.is_wait())
    }
}

pub(crate) struct OpenCall {
    pub(super) id: String,
    pub(super) method: Method,
    pub(crate) caller: Caller,
    pub(super) opened_at: u64,
    /// Whether another call's outcome could reach the handler first.
    pub(crate) is_concurrent: bool,
    /// Whether that was so in the run that saved it.
    pub(super) was_concurrent: bool,
    /// Whether it has begun to act, which a replayed call never does.
    pub(crate) has_started: bool,
    pub(super) is_held_for_handover: bool,
    pub(super) is_held_for_waits: bool,
    pub(crate) is_stranded: bool,
    /// Only a wait's changes.
    pub(crate) phase: Phase,
    /// Whether it's an asyncio handler's wait, so that Python reports on the other branches while it's open.
    pub(crate) has_reports: bool,
    pub(super) delivery: Delivery,
    /// Until a step has a result, it may be tried again in the same run.
    pub(crate) has_result: bool,
    /// Whether another branch has really had a call open beside it, in this run.
    pub(super) has_overlapped: bool,
    /// The calls that a section's function has made in this run.
    pub(super) members: BTreeSet<String>,
    /// The IDs of the errors that Python has made this call in reaction to.
    pub(crate) handled_failures: Vec<String>,
}

impl OpenCall {
    /// Returns the enclosing step, or `None` for one of the handler's own calls. Each scope has its own order.
    pub(super) fn scope(&self) -> Option<&str> {
        self.caller.enclosing.as_deref()
    }

    /// A section counts as a step while its result is being saved.
    pub(super) fn is_step(&self) -> bool {
        self.method == Method::Step || (self.method == Method::Section && self.has_started)
    }
}

/// How far a call's outcome is on its way to the handler.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    NotReady,
    Held,
    Due,
    Cancelled,
}
