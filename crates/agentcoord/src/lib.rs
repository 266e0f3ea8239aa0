//! File locks, agents, tasks, board, approvals and audit for many AI agents and a few people on one code base.
//!
//! One engine serves a workspace at any time: Redis, or an embedded file when there is no Redis. Which one is a single
//! durable decision of the host, so that no two processes ever lock the same file in two places.
//!
//! Start with [`CoordinationClient::session`].
//!
//! ```no_run
//! # async fn example() -> agentcoord::Result<()> {
//! use agentcoord::CoordinationClient;
//!
//! let coord = CoordinationClient::session("Agent-1").role("Engineer").use_settings().await?;
//! if let Some(task) = coord.claim_task("backend").await? {
//!     let lock = coord.lock_file("backend/main.py").intent(task.title()).await?;
//!     // Safe to edit here.
//!     lock.release().await?;
//!     task.complete(()).await?;
//! }
//! coord.close().await
//! # }
//! ```

mod approval;
pub mod approver;
pub mod audit;
mod audit_entry;
mod board;
mod checkout;
mod config;
mod connection;
mod engine;
mod events;
mod failover;
mod host;
mod leader;
mod lock;
mod lock_paths;
mod mode;
mod real_path;
mod semaphore;
mod session;
mod task;
mod updates;
mod worker;
mod workspace;

// Shared with the CLI and the Python package, which depend on this exact version. They aren't part of the stable API.
#[doc(hidden)]
pub mod activity;
#[doc(hidden)]
pub mod attention;
#[doc(hidden)]
pub mod cache_file;
#[doc(hidden)]
pub mod duration;
#[doc(hidden)]
pub mod environment;
#[doc(hidden)]
pub mod escape;
#[doc(hidden)]
pub mod location;
#[doc(hidden)]
pub mod priority;
#[doc(hidden)]
pub mod private_file;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub mod suggest;
#[doc(hidden)]
pub mod timestamp;

pub use agentcoord_core as core;
pub use agentcoord_core::task::NewTask;
pub use agentcoord_core::{Disposition, Error, Noun, Result, Store};
pub use agentcoord_fs::file_owner::accept_caller;
pub use agentcoord_fs::{is_disk_full, notes, process};
pub use agentcoord_redis::Risk;
pub use agentcoord_redis::names::by_system as addresses_by_system;
pub use approval::{Approval, ApprovalBuilder, Decision};
pub use approver::{Approvers, read_named};
pub use board::{ReplyBuilder, ThreadBuilder};
pub use checkout::checkout;
pub use config::{BackendChoice, Config, Durability};
pub use connection::{Asked, Ballot, Connection};
pub use engine::{Condition, Opened, RedisNow, Serving, Style, Switched};
pub use events::{EventStream, Live};
pub use host::machine_name;
pub use lock::{FileLock, LockBuilder};
pub use lock_paths::{lock_path, lock_paths};
pub use semaphore::{Permit, PermitBuilder, Semaphore};
pub use session::{CoordinationClient, SessionBuilder, Standing};
pub use task::{
    ClaimBuilder, CompleteAndClaimBuilder, Failure, OutcomeKind, Tags, Task, TaskOutcome, WaitTaskBuilder,
    WaitTasksBuilder,
};
pub use updates::Updates;
pub use worker::{Worked, Worker};
pub use workspace::Workspace;

/// Deletes a namespace with all its data.
pub mod purge {
    pub use crate::engine::{Extent, Purge, Purged};
}
