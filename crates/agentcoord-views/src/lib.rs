//! The views and operations that the CLI, MCP, `top` and the dashboard share.
//!
//! An operation takes a [`context::Context`] and plain values. It returns a view, which can be rendered as a page or as
//! JSON, or an [`error::CliError`] with next steps. Nothing here prints or prompts. From the top down:
//!
//! - [`panes`] and [`feed`]: the lists and actions of the user interfaces, and when to refresh them
//! - [`status`], [`inbox`], [`tasks`], [`agents`], [`locks`], [`board`], [`approvals`], [`audit`], [`merge_queue`],
//!   [`story`], [`run_report`] and [`events`]: each subject's views and operations
//! - [`operations`]: steps that several subjects share
//! - [`context`]: settings, options and a connection
//! - [`output`], [`error`], [`clock`] and [`exit`]
//!
//! This crate is internal to AgentCoord, and its API may change in any release.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]
#![expect(missing_docs, reason = "most fields of a view are just the members of its JSON")]
#![expect(clippy::len_without_is_empty, reason = "only the other front ends use these types")]

pub mod agents;
pub mod approvals;
pub mod audit;
pub mod board;
pub mod clock;
pub mod context;
pub mod error;
pub mod events;
pub mod exit;
pub mod feed;
pub mod inbox;
pub mod locks;
pub mod merge_queue;
pub mod operations;
pub mod output;
pub mod panes;
pub mod run_report;
pub mod status;
pub mod story;
pub mod tasks;
