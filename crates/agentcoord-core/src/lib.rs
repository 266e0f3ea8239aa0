//! AgentCoord's types, async traits and coordination rules. This crate does no I/O.
//!
//! The rules have exactly two implementations, both in this crate. Redis runs the scripts in `lua/<noun>/<verb>.lua`.
//! [`machine`] implements the same rules as pure functions over a small row interface, for the SQLite and in-memory
//! backends.
//!
//! This crate is meant for backends and tests. Applications should use the `agentcoord` crate instead.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod agent;
pub mod approval;
pub mod audit;
pub mod board;
mod check;
mod content_digest;
pub mod engine;
pub mod error;
pub mod failpoint;
pub mod formats;
pub mod history;
pub mod ids;
pub mod invisible;
#[doc(hidden)]
pub mod json;
mod key_table;
pub mod limiter;
pub mod limits;
pub mod lock;
pub mod machine;
pub mod memory;
mod message_pack;
pub mod mode;
mod numbers;
pub mod op;
pub mod owner;
pub mod page;
#[doc(hidden)]
pub mod principal;
pub mod record;
#[doc(hidden)]
pub mod redact;
pub mod replica;
pub mod request;
pub mod schedule;
pub mod script;
pub mod snapshot;
mod step_identity;
pub mod store;
#[doc(hidden)]
pub mod stream;
mod string_enum;
mod system_times;
pub mod table;
pub mod task;
pub mod time;
mod verbs;
pub mod workflow;

/// Makes an `async fn` return a boxed future, so that its body is compiled once.
///
/// rustc copies the body of a plain `async fn` into every codegen unit that awaits it, in every crate, together with
/// everything that the body awaits in turn. Use this on internal functions that have several callers or that await a
/// lot. Public functions stay plain `async fn`s and call boxed ones.
///
/// The body becomes an `async move` block, which only captures what it uses. Pass guards by reference, because one
/// that's passed by value and never used as a whole would be dropped before the future runs.
#[doc(hidden)]
pub use async_recursion::async_recursion as boxed;
pub use error::{Disposition, Error, Noun, Result};
pub use store::Store;
