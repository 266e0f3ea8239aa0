//! A task queue, file locks, messages and approvals for AI agents that work together, across processes and machines.
//!
//! There's no server to set up. Processes on one machine share an SQLite database, and Redis connects several machines.
//! Python programs, the `agentcoord` command and coding agents can all join the same workspace.
//!
//! The crate runs on [Tokio](https://tokio.rs). Payloads and results can be any type that implements serde's traits.
//!
//! # Hand out work
//!
//! Everything starts with a session, the [`CoordinationClient`]. Here a planner hands out tasks and collects the
//! results:
//!
//! ```
//! use agentcoord::prelude::*;
//! use agentcoord::testing::TempWorkspace;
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
//! # Survive crashes, and wait for people
//!
//! A handler becomes a [`workflow`] by saving its steps. If it runs again, after a crash or a wait, each saved step
//! returns its result instead of being repeated. This one runs twice, but only calls the model once:
//!
//! ```
//! use std::sync::Arc;
//!
//! use agentcoord::prelude::*;
//! use agentcoord::testing::TempWorkspace;
//!
//! # static CALLS: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
//! # async fn ask_model(topic: &str) -> std::io::Result<String> {
//! #     assert_eq!(CALLS.fetch_add(1, std::sync::atomic::Ordering::Relaxed), 0);
//! #     Ok(format!("All about {topic}"))
//! # }
//! const PUBLISH: Definition<String, String> = Definition::new("publish");
//!
//! async fn publish(task: Arc<Task>, topic: String) -> Result<String, Failure> {
//!     let draft = task.step("draft", || ask_model(&topic)).await?;
//!     // This can take days. The worker is free meanwhile, and can even be restarted.
//!     task.approval("review", "Publish the article").payload(&draft).await?;
//!     Ok(draft)
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // A test plays both the worker and the reviewer.
//! let routes = Routes::new().route(PUBLISH, publish);
//! let mut test = TempWorkspace::new()?.run_routes(PUBLISH.task("tides".to_owned())?, routes).await?;
//! test.approve().await?;
//! assert_eq!(test.result::<String>().await?, "All about tides");
//! # Ok(())
//! # }
//! ```
//!
//! # Share a code base
//!
//! Agents that edit the same code lock their files, and tell each other what they did:
//!
//! ```
//! use agentcoord::Error;
//! use agentcoord::testing::TempWorkspace;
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
//! | To | See |
//! |---|---|
//! | join a workspace, and see who else is there | [`session`] |
//! | hand out work, and run it | [`task`], [`worker`], [`workflow`] |
//! | limit, schedule or pause that work | [`flow`] |
//! | work beside other agents | [`lock`], [`messaging`] |
//! | keep people in charge | [`approval`], [`audit`] |
//! | choose between SQLite and Redis | [`backend`] |
//! | test your program | [`testing`] |
//!
//! You make changes through the session. To list and search, get the [`Store`](backend::Store) from [`CoordinationClient::store`]. Its
//! methods, such as [`tasks`](backend::Store::tasks), return the [`TaskQueue`](task::TaskQueue) and
//! each module's other views.
//!
//! Records hold their dates in milliseconds. Most also have a method of the same name that returns a `SystemTime`, such
//! as `created_at()` on a [`TaskInfo`](task::TaskInfo).
//!
//! For a longer guide, see `docs/guides/rust.md` in the repository.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]
#![cfg_attr(
    not(feature = "internal"),
    allow(
        dead_code,
        unfulfilled_lint_expectations,
        unreachable_pub,
        unused_imports,
        reason = "that feature uses the rest"
    )
)]

pub mod approval;
mod approver;
pub mod audit;
pub mod backend;
mod failure;
pub mod flow;
pub mod lock;
pub mod messaging;
mod paths;
pub mod prelude;
mod replay;
mod run;
pub mod session;
pub mod task;
pub mod testing;
pub mod worker;
pub mod workflow;

// Shared with the CLI and the Python package, which depend on this exact version. They aren't part of the stable API.
#[cfg(feature = "internal")]
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "internal")]
#[doc(hidden)]
pub mod monitoring;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub use agentcoord_core as core;

pub use agentcoord_core::{Disposition, Error, Noun, Result};

#[doc(no_inline)]
pub use self::{
    session::CoordinationClient,
    task::{Failure, NewTask, Task},
};

/// Runs the code in the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/rust.md")]
struct Guide;

/// Compiles the code in the guide to definitions.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/definitions.md")]
struct DefinitionGuide;

/// Compiles the code in the guide to workflows.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/workflows.md")]
struct WorkflowGuide;
