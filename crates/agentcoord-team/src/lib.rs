//! Runs coding agents on a plan until it has landed. `docs/guides/team.md` describes it for users.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! A run is recorded in git (`record`), and each `start` rebuilds whatever the task queue lacks from that record.
//!
//! It has no queue of its own. Each seat claims a task from the task queue, runs its agent in a worktree, commits the
//! result and submits that to the merge queue. The seat then moves on, while the landing either completes the task or
//! sends it back to be fixed. A claimed task and its worktree are a `job`, whose states are in `job/state.rs`.
//!
//! Whenever a task can't continue, it's *parked*: its work is committed to its branch, and its worktree is freed. That
//! one step covers questions, waits, outages, failures and Ctrl-C, and a new runner takes it for a runner that was killed.
//!
//! What has become of a run and its tasks is derived in one place, `state`.
//!
//! A person's `feedback` goes into the record too, where a runner looks for it.
//!
//! Calls to git block, so every seat and every landing has a thread of its own.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod agent;
mod error;
mod event;
mod feedback;
mod formats;
mod git;
mod handover;
mod job;
mod marks;
mod plan;
mod record;
mod run;
mod runner;
pub mod scripted;
mod start;
mod state;
mod tasks;
mod team;
mod views;

pub use agent::actions::{Action, ActionKind, ActionReader};
pub use agent::{Agent, Caveat, Cost, Grant, PRODUCTS, Places, Product};
pub use error::{Remedies, Result, TeamError};
pub use event::{Event, RetiredAgent, Stop, TaskName};
pub use feedback::{
    Addressee, DiffLine, Dropped, Effect, MAX_MESSAGE_BYTES, Told, drop_result, find_run_name, make_cancellable,
    save_outcomes, tell,
};
pub use git::changes::{Changes, FileChange};
pub use handover::review::{close_review, find_reviewed_branch, is_notice_tag};
pub use handover::{Handover, Landing, PlanOutcome};
pub use record::Effort;
pub use run::SEAT_ROLE;
pub use runner::listener::{Dismissal, Listener};
pub use runner::run;
pub use start::started::StartedRun;
pub use start::{EarlierWork, LockedTeam, Outlook, PlannedTask, Treatment};
pub use state::standing::{RunStanding, has_runs, list_unfinished_runs};
pub use state::{Delivery, Ending, Fate, LeftOutItem, NextStep, RunState, RunTask};
pub use tasks::{drop_superseded, list_open_tasks};
pub use team::{Limits, Options, Split, Team, Work, find_log};
pub use views::{RunWatch, list_tracked_parts, list_waiting_runs, read_brief_state};
