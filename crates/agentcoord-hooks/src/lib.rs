//! Installs and handles the hooks of coding agents.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! - [`integrations`] describes each supported coding agent: its events, its tools and its configuration files.
//! - [`install`] adds the hooks to a repository, removes them, and finds gaps in the protection.
//! - [`Event::read`] parses what a coding agent sends to its hook, and [`handle_event`] returns the response.
//!
//! An event passes through these modules:
//!
//! 1. `event` parses it, and works out which files it changes in which repositories.
//! 2. `pipeline` creates a handler for each repository, runs it under a time limit, and deals with failures.
//! 3. `dispatch` lists the steps for each kind of event.
//! 4. `guard` locks files and refuses changes, `briefing` informs the model, `permission` turns prompts into approvals,
//!    and `build_slot` queues heavy commands. What they have in common is in `context`.
//!
//! Each event usually gets a new process, so whatever has to outlast it is kept in `state`. Commands read that
//! through `whereabouts` and `reach`.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod briefing;
mod build_slot;
mod context;
mod dispatch;
mod event;
mod guard;
pub mod install;
pub mod integrations;
mod permission;
mod pipeline;
mod reach;
mod state;
mod whereabouts;

pub use self::context::error::HookError;
pub use self::context::options::{Cancellation, HookOptions};
pub use self::event::Event;
pub use self::event::parse::EventError;
pub use self::guard::committed::CommittedLocks;
pub use self::guard::pending_commit::PendingCommit;
pub use self::guard::saving::{are_snapshots_on, open_snapshots};
pub use self::guard::trial_merge::{TRIAL_MERGE_FLAG, run_trial_merge};
pub use self::pipeline::conversion::{CONVERSION_FLAG, run_conversion};
pub use self::pipeline::handle::{handle_event, response_if_abandoned};
pub use self::pipeline::watchdog::Watchdog;
pub use self::reach::{Reach, TaskActivity, track_approval, track_tasks};
pub use self::state::call_log::{CallLog, CallProblem, CallSource};
pub use self::state::cleanup::prune_hook_state;
pub use self::state::daemon::{DAEMON_ADVICE, is_daemon_running};
pub use self::state::session::MAX_WAKES;
pub use self::whereabouts::{CallOrigin, add_prompts, find_call_origin, has_working_hooks};
