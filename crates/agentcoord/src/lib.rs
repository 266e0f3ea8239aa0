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
pub mod audit;
mod backend;
mod compat;
mod flow;
mod lock;
mod messaging;
mod paths;
mod session;
mod task;
mod testing;
mod worker;
mod workflow;

// Shared with the CLI and the Python package, which depend on this exact version. They aren't part of the stable API.
#[doc(hidden)]
pub mod monitoring;
#[doc(hidden)]
pub mod settings;

pub use agentcoord_core as core;
pub use agentcoord_core::{Disposition, Error, Noun, Result};

pub use self::compat::*;
pub use self::session::CoordinationClient;

/// Runs the code in the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/rust.md")]
struct Guide;

/// Compiles the code in the guide to workflows.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/workflows.md")]
struct WorkflowGuide;
