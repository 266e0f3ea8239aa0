//! A task queue, file locks, messages and approvals for AI agents that work together, across processes and machines.
//!
//! There's no server to set up. Processes on one machine share an SQLite database, and Redis connects several machines.
//! Python programs, the `agentcoord` command and coding agents can all join the same workspace.
//!
//! The crate runs on [Tokio](https://tokio.rs). Payloads and results can be any type that implements serde's traits.
//!
//! # A short tour
//!
//! Everything starts with a session, the [`CoordinationClient`]. Here a planner hands out tasks and collects the
//! results:
//!
//! ```
//! use agentcoord::{NewTask, TempWorkspace};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // A temporary workspace. To join your repository's workspace, call `CoordinationClient::session` instead.
//! let coord = TempWorkspace::new()?.session("planner").await?;
//!
//! let square = |n: u32| NewTask::titled("Square a number").tag("math").payload(n);
//! let tasks = coord.create_tasks(vec![square(3)?, square(4)?]).await?;
//!
//! // Workers usually run in other processes.
//! let worker = coord.worker("math").concurrency(4);
//! tokio::spawn(worker.run(async |task| Ok(task.payload::<u32>()?.pow(2))));
//!
//! let outcomes = coord.wait_tasks(&tasks).await?;
//! assert_eq!(outcomes[0].result::<u32>()? + outcomes[1].result::<u32>()?, 25);
//! # Ok(coord.close().await?)
//! # }
//! ```
//!
//! Agents that edit the same code lock their files, and tell each other what they did:
//!
//! ```
//! use agentcoord::{Error, TempWorkspace};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let workspace = TempWorkspace::new()?;
//! let amber = workspace.session("amber").await?;
//! let heron = workspace.session("heron").await?;
//!
//! let lock = amber.lock_file("src/api.rs").intent("Add /health").await?;
//! assert!(matches!(heron.lock_file("src/api.rs").await, Err(Error::Held { .. })));
//! lock.release().await?;
//!
//! amber.post_thread("API changed", "I added /health").to("@heron").await?;
//! assert_eq!(heron.mailbox().next().await?.message.content, "I added /health");
//! # heron.close().await?;
//! # Ok(amber.close().await?)
//! # }
//! ```
//!
//! # Where to look next
//!
//! You make changes through the session. To list and search, get the [`Store`] from [`CoordinationClient::store`].
//!
//! | To | Start with | Read with |
//! |---|---|---|
//! | lock files | [`CoordinationClient::lock_file`], [`FileLock`] | [`FileLocks`] |
//! | limit concurrency across processes | [`CoordinationClient::semaphore`] | [`Semaphore::holders`] |
//! | stay within a provider's rate limit | [`CoordinationClient::limiter`] | |
//! | create tasks on a schedule | [`CoordinationClient::schedule`] | [`Store::schedules`] |
//! | say what an agent is doing | [`CoordinationClient::working_on`] | [`AgentRegistry`] |
//! | hand out work and collect results | [`NewTask`], [`Worker`], [`CoordinationClient::wait_tasks`] | [`TaskQueue`] |
//! | save steps, and wait without a worker | [`Task::step`], [`Task::approval`], [`Task::subtasks`] | [`TaskWatch`] |
//! | shut a worker down gracefully | [`Worker::until`], [`Worker::grace`] | [`WorkerSummary`] |
//! | exchange messages | [`CoordinationClient::post_thread`] | [`Board`] |
//! | ask a person | [`CoordinationClient::request_approval`], [`Connection::vote`] | [`ApprovalWorkflow`] |
//! | record a decision | [`CoordinationClient::log_decision`] | [`AuditLog`] |
//!
//! A field that holds a date in milliseconds has a method of the same name that returns a `SystemTime`, such as
//! `task.created_at()`.
//!
//! For a longer guide, see `docs/guides/rust.md` in the repository. The [`core`] crate has the raw requests and
//! records, which most programs never need.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod approval;
pub mod approver;
pub mod audit;
mod audit_entry;
mod board;
mod checkout;
mod config;
mod connection;
mod engine;
mod erase;
mod events;
mod failover;
mod host;
mod leader;
mod limiter;
mod lock;
mod lock_paths;
mod mode;
mod path_like;
mod real_path;
mod schedule;
mod semaphore;
mod session;
mod spelling;
mod task;
mod temporary;
mod testing;
mod trim;
mod updates;
mod worker;
mod workspace;
mod writes;

// Shared with the CLI and the Python package, which depend on this exact version. They aren't part of the stable API.
#[doc(hidden)]
pub mod activity;
#[doc(hidden)]
pub mod attention;
#[doc(hidden)]
pub mod expired;
#[doc(hidden)]
pub mod location;
#[doc(hidden)]
pub mod outage;
#[doc(hidden)]
pub mod outcome;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub mod state_file;
#[doc(hidden)]
pub mod task_state;

pub use agentcoord_core as core;
pub use agentcoord_core::task::{NewTask, TaskScope, TaskSpec};
pub use agentcoord_core::{Disposition, Error, Noun, Result, Store};
#[doc(hidden)]
pub use agentcoord_redis::is_out_of_memory;
pub use approval::{Approval, ApprovalBuilder, Decision};
pub use approver::Approvers;
pub use board::{ReplyBuilder, ThreadBuilder};
pub use config::{BackendChoice, Config, Durability};
#[doc(hidden)]
pub use connection::Advisory;
pub use connection::{Ballot, Connection};
pub use engine::ProcessLifetime;
pub use events::{EventStream, StreamItem};
pub use limiter::{Limiter, Reservation, TakeBuilder};
pub use lock::{FileLock, LockBuilder};
pub use path_like::PathLike;
pub use schedule::ScheduleBuilder;
#[doc(hidden)]
pub use schedule::Scheduler;
pub use semaphore::{Permit, PermitBuilder, Semaphore};
#[doc(hidden)]
pub use session::ReopeningClient;
pub use session::{CoordinationClient, SessionBuilder};
pub use task::{
    ApprovalOutcome, ClaimBuilder, CompleteAndClaimBuilder, Failure, FailureCause, IntoFailure, OutcomeKind,
    ReceiveBuilder, SendBuilder, SubtasksBuilder, Tags, Task, TaskApprovalBuilder, TaskOutcome, TaskWatch,
    WaitTaskBuilder, WaitTasksBuilder, WorkflowError,
};
#[doc(hidden)]
pub use task::{Fate, StepReplay, WorkflowCall, WorkflowCaller};
pub use temporary::TempWorkspace;
#[doc(hidden)]
pub use testing::TestDriver;
pub use testing::WorkflowTest;
pub use updates::Updates;
#[doc(hidden)]
pub use worker::{ClaimLost, HandlerResult};
pub use worker::{Worker, WorkerSummary};

// Old names, which have to keep compiling. The enums are re-exported, because variants can't be imported through a
// deprecated type alias.
#[allow(deprecated)]
pub use worker::Worked;
#[cfg_attr(not(document_internals), doc(hidden))]
pub use {engine::ProcessLifetime as Style, events::StreamItem as Live};

// The components, and the values that they take and return.
#[doc(no_inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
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
    task::{Hold, Pause, StepWait, TaskFacts, WaitCause},
    workflow::{Awaited, SavedStep, StepKind, Wait},
};

// Internals that have been released, and so have to keep compiling. The `semver` stage reveals them to check that.
#[cfg_attr(not(document_internals), doc(hidden))]
#[rustfmt::skip]
pub use {
    agentcoord_fs::{file_owner::accept_caller, is_disk_full, notes, process},
    agentcoord_redis::{Risk, names::by_system as addresses_by_system},
    approver::read_named,
    checkout::checkout,
    connection::Asked,
    engine::{Condition, Opened, RedisNow, Serving, Switched},
    host::machine_name,
    lock_paths::{lock_path, lock_paths},
    session::Standing,
    spelling::Spelling,
    workspace::Workspace,
};

/// Deletes a namespace and all of its data.
#[cfg_attr(not(document_internals), doc(hidden))]
pub mod purge {
    pub use crate::engine::{Extent, Purge, Purged};
}

/// Runs the code in the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/rust.md")]
struct Guide;

/// Compiles the code in the guide to workflows.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/workflows.md")]
struct WorkflowGuide;
