//! Runs coding agents on a plan until it has landed. `docs/guides/team.md` describes it for users.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! It has no queue of its own. Each seat claims a task from the task queue, runs its agent in a worktree, commits the
//! result and submits that to the merge queue. The seat then moves on, while the landing either completes the task or
//! sends it back to be fixed.
//!
//! Whenever a task can't continue, it's *parked*: its work is committed to its branch, and its worktree is freed. That
//! one step covers questions, usage limits, failures and Ctrl-C, and a new runner takes it for a runner that was killed.
//!
//! Calls to git block, so every seat and every landing has a thread of its own.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod agent;
mod branch;
mod crew;
mod error;
mod event;
mod job;
mod landing;
mod nested;
mod prompt;
mod questions;
mod run;
mod runner;
pub mod scripted;
mod seat;
mod summary;
mod target;
mod team;
mod turn;
mod worktrees;

pub use agent::{Agent, PRODUCTS, Product};
pub use error::{Result, TeamError};
pub use event::{Event, Stop, TaskName};
pub use prompt::write_sample_prompt;
pub use questions::QUESTION_TAG;
pub use runner::run;
pub use summary::{Summary, TaskState, TaskSummary};
pub use team::{Limits, Options, Team, find_log};
