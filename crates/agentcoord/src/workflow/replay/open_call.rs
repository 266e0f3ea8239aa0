//! What a replay knows about a call that's in progress.

use std::collections::BTreeSet;

use agentcoord_core::workflow::StepKind;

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
    pub(in crate::workflow) fn kind(self) -> StepKind {
        match self {
            Self::Step | Self::Section => StepKind::Step,
            Self::Approval => StepKind::Approval,
            Self::Subtasks => StepKind::Subtasks,
            Self::Sleep | Self::Receive => StepKind::Sleep,
        }
    }

    pub(super) fn is_wait(self) -> bool {
        self.kind() != StepKind::Step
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
    /// Whether it's known to be in a thread or task that the handler has started, and that isn't handling an error.
    /// Such a call carries on with its own work, rather than reacting to a failure beside it.
    pub is_side_branch: bool,
    pub(in crate::workflow) poller: Poller,
}

/// What drives a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::workflow) enum Poller {
    #[default]
    Python,
    /// The handler's own Tokio task.
    Handler,
    /// A Tokio task that the handler has spawned. The call may then be over before its rivals have begun.
    Spawned,
}

/// A call that has just been opened.
pub(in crate::workflow) struct Opened {
    /// Identifies this try, as the cause of a failure.
    pub(in crate::workflow) id: String,
    /// The ID of the step that the handler cancelled just before, if any.
    pub(in crate::workflow) after_cancelled: Option<String>,
    /// Whether other calls were already open.
    pub(in crate::workflow) has_neighbors: bool,
}

pub(super) struct OpenCall {
    pub(super) id: String,
    pub(super) method: Method,
    pub(super) caller: Caller,
    pub(super) opened_at: u64,
    /// Whether another call's outcome could reach the handler first.
    pub(super) has_rivals: bool,
    /// Whether that was so in the run that saved it.
    pub(super) had_rivals: bool,
    /// Whether it has begun to act, which a replayed call never does.
    pub(super) has_started: bool,
    pub(super) handover: Handover,
    /// Until a step has a result, it may be tried again in the same run.
    pub(super) has_result: bool,
    /// The calls that a section's function has made in this run.
    pub(super) members: BTreeSet<String>,
}

/// How far a call's outcome is on its way to the handler.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Handover {
    #[default]
    NotReady,
    Held,
    Due,
    Cancelled,
}
