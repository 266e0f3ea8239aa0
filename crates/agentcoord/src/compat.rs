//! The paths at the crate's root that have been released, and so have to keep compiling. Don't add to them: a new item
//! belongs in the module for its subject.
//!
//! The published docs hide all of these. CI's `semver` stage reveals them, to check that they're still there.

#[doc(hidden)]
#[rustfmt::skip]
pub use crate::{
    approval::approver::{self, Approvers},
    approval::{Approval, ApprovalBuilder, ApprovalDetail, ApprovalInfo, ApprovalStatus, ApprovalWorkflow},
    approval::{Ballot, Decision},
    audit::{AuditEntry, AuditLog},
    backend::{Backend, BackendChoice, Config, Connection, Csn, Durability, EngineKind, IdPrefix, Page},
    backend::{ProcessLifetime, Store},
    flow::{Hold, Limiter, Pause, Permit, PermitBuilder, Reservation, Schedule, ScheduleBuilder, Semaphore},
    flow::{TakeBuilder, TaskScope},
    lock::{FileLock, FileLocks, LockBuilder, LockMode, LockPath, PathLike, PathState, Token},
    messaging::{Board, Event, EventStream, Inbox, Mail, Message, ReplyBuilder, Search, StreamItem, Thread},
    messaging::{ThreadBuilder, ThreadFilter, ThreadPriority, ThreadStatus, Updates},
    session::{Agent, AgentRegistry, AgentState, Owner, SessionBuilder, Suspect, Suspicion},
    task::{Backoff, ClaimBuilder, CompleteAndClaimBuilder, CreatedTask, Dependency, FailureCause, IntoFailure},
    task::{OutcomeKind, Tags, TaskDetail, TaskFacts, TaskFilter, TaskInfo, TaskOutcome, TaskQueue, TaskSpec},
    task::{TaskStatus, TaskWatch, WaitTaskBuilder, WaitTasksBuilder},
    testing::{TempWorkspace, WorkflowTest},
    worker::{Worker, WorkerSummary},
    workflow::{ApprovalOutcome, Awaited, ReceiveBuilder, SavedStep, SendBuilder, StepKind, StepWait},
    workflow::{SubtasksBuilder, TaskApprovalBuilder, Wait, WaitCause, WorkflowError},
};

// Old names. The enums are re-exported, because variants can't be imported through a deprecated type alias.
#[doc(hidden)]
#[allow(deprecated)]
#[rustfmt::skip]
pub use crate::{backend::ProcessLifetime as Style, messaging::StreamItem as Live, worker::Worked};

// Internals that were once documented.
#[doc(hidden)]
#[rustfmt::skip]
pub use {
    agentcoord_fs::{file_owner::accept_caller, is_disk_full, notes, process},
    agentcoord_redis::{Risk, names::by_system as addresses_by_system},
    crate::approval::approver::read_named,
    crate::backend::connection::Asked,
    crate::backend::engine::{Condition, Opened, RedisNow, Serving, Switched},
    crate::backend::host::machine_name,
    crate::paths::checkout::checkout,
    crate::paths::lock_paths::{lock_path, lock_paths},
    crate::paths::spelling::Spelling,
    crate::paths::workspace::Workspace,
    crate::session::Standing,
};

/// Deletes a namespace and all of its data.
#[doc(hidden)]
pub mod purge {
    pub use crate::backend::engine::{Extent, Purge, Purged};
}

// Internals that were always hidden. The CLI and the Python package still use them by these paths.
#[doc(hidden)]
#[rustfmt::skip]
pub use {
    agentcoord_redis::is_out_of_memory,
    crate::backend::{connection::Advisory, outage, state_file},
    crate::flow::Scheduler,
    crate::monitoring::{activity, attention, location, outcome, task_state},
    crate::session::{ReopeningClient, expired},
    crate::task::Fate,
    crate::testing::TestDriver,
    crate::worker::{ClaimLost, HandlerResult},
    crate::workflow::{replay::Caller as WorkflowCaller, run::Call as WorkflowCall},
    crate::workflow::step::SavedOutcome as StepReplay,
};
