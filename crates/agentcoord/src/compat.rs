//! The paths at the crate's root that have been released, and so have to keep compiling. Don't add to them: a new item
//! belongs in the module for its subject.

#[rustfmt::skip]
pub use agentcoord_core::{
    Store,
    agent::{Agent, AgentRegistry, AgentState, Suspect, Suspicion},
    approval::{Approval as ApprovalInfo, ApprovalDetail, ApprovalStatus, ApprovalWorkflow},
    audit::{AuditEntry, AuditLog},
    board::{Board, Inbox, Mail, Message, Search, Thread, ThreadFilter, ThreadPriority, ThreadStatus},
    engine::EngineKind,
    ids::{Csn, IdPrefix, Token},
    lock::{FileLocks, LockMode, LockPath, PathState},
    owner::Owner,
    page::Page,
    record::Event,
    schedule::Schedule,
    store::Backend,
    task::{Backoff, CreatedTask, Dependency, Task as TaskInfo, TaskDetail, TaskFilter, TaskQueue, TaskStatus},
    task::{Hold, NewTask, Pause, StepWait, TaskFacts, TaskScope, TaskSpec, WaitCause},
    workflow::{Awaited, SavedStep, StepKind, Wait},
};

pub use crate::approval::approver::{self, Approvers};
pub use crate::approval::{Approval, ApprovalBuilder, Decision};
pub use crate::backend::connection::Ballot;
pub use crate::backend::{BackendChoice, Config, Connection, Durability, ProcessLifetime};
pub use crate::flow::{Limiter, Permit, PermitBuilder, Reservation, ScheduleBuilder, Semaphore, TakeBuilder};
pub use crate::lock::{FileLock, LockBuilder};
pub use crate::messaging::{EventStream, ReplyBuilder, StreamItem, ThreadBuilder, Updates};
pub use crate::paths::path_like::PathLike;
pub use crate::session::SessionBuilder;
pub use crate::task::{
    ClaimBuilder, CompleteAndClaimBuilder, Failure, FailureCause, IntoFailure, OutcomeKind, Tags, Task, TaskOutcome,
    TaskWatch, WaitTaskBuilder, WaitTasksBuilder,
};
pub use crate::testing::{TempWorkspace, WorkflowTest};
pub use crate::worker::{Worker, WorkerSummary};
pub use crate::workflow::{
    ApprovalOutcome, ReceiveBuilder, SendBuilder, SubtasksBuilder, TaskApprovalBuilder, WorkflowError,
};

// Old names. The enums are re-exported, because variants can't be imported through a deprecated type alias.
#[cfg_attr(not(document_internals), doc(hidden))]
#[allow(deprecated)]
#[rustfmt::skip]
pub use crate::{backend::ProcessLifetime as Style, messaging::StreamItem as Live, worker::Worked};

// Internals that were once documented. The `semver` stage reveals them to check that they're still there.
#[cfg_attr(not(document_internals), doc(hidden))]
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
#[cfg_attr(not(document_internals), doc(hidden))]
pub mod purge {
    pub use crate::backend::engine::{Extent, Purge, Purged};
}

// Internals that the CLI and the Python package share.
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
    crate::workflow::replay::{Call as WorkflowCall, Caller as WorkflowCaller},
    crate::workflow::step::Replay as StepReplay,
};
