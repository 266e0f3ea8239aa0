//! Runs a project's check in a scratch worktree, for `land`, `try` and `commit`. `docs/guides/checks.md` describes it for
//! users.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! A [`PreparedWorktree`] holds exactly one tree and its dependencies. A [`CheckRunner`] runs a [`Recipe`] there, and
//! returns a [`Verdict`]. [`detect_commands`] proposes the commands for a project that has none.
//!
//! Calls to git block, even inside async functions.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod configured;
mod detect;
mod error;
mod formats;
mod log;
mod manifest;
mod recipe;
mod runner;
mod scratch;

pub use configured::find_shell;
pub use detect::{Detected, detect_commands, is_usual_command, is_usual_input};
pub use error::{CheckError, Result};
pub use log::{last_line_of_check, last_lines, read_log_end};
pub use manifest::Ecosystem;
pub use recipe::{Recipe, Setup, Step};
pub use runner::{CheckFailure, CheckOutput, CheckRunner, Verdict};
pub use scratch::{
    Contents, PreparedWorktree, Purpose, ScratchSettings, is_disposable, is_generated, remove_unwanted_links,
};
