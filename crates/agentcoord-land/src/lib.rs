//! A merge queue that runs on the developer's machine. `docs/guides/landing.md` describes it for users.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! A branch goes through these steps:
//!
//! 1. [`prepare`] makes sure it can land, or hands its conflicts to the agent.
//! 2. [`Queue::submit`] stores it as an [`Entry`].
//! 3. Its [`Landing`] waits for the lock on the target. The holder of that lock replays a batch of waiting branches
//!    without touching any checkout, checks the result in a scratch worktree, and moves the target.
//! 4. The entry keeps the [`Outcome`] until the agent has seen it.
//!
//! A branch that the agent doesn't wait for also has a [`Handoff`].
//!
//! The lock only keeps landings from wasting each other's checks. Safety comes from git: the target moves by
//! fast-forward or compare-and-swap from the commit that was checked, and what has landed is recorded in refs before it
//! does. A landing can therefore be killed at any point.
//!
//! Calls to git block, even inside async functions, so give a landing a thread or a process of its own.

mod auto_merge;
mod background;
mod batch;
mod checkout_updates;
mod configured;
mod conflict;
mod deliver;
mod error;
mod forecast;
mod history;
mod landing;
mod prepare;
mod queue;
mod reinstall;
mod target;

pub use auto_merge::{AutoMerge, AutoMergeScope};
pub use background::{Custody, Foundation, Listener, Reports, find_free_branch, list_steps};
pub use batch::{Environment, Project};
pub use checkout_updates::was_changed_by_landing;
pub use configured::{read_settings_in_tree, read_settings_on_branch};
pub use conflict::{ConflictKind, ConflictedFile, Conflicts};
pub use error::{LandError, Result};
pub use forecast::{list_unlanded_files, would_auto_merge};
pub use landing::{Landing, catch_up_branch};
pub use prepare::{Prepared, Request, prepare};
pub use queue::{
    CheckRun, Entry, FailedCheck, Handoff, HeldTask, Options, Outcome, Position, Queue, WorkerError, WorkerLock,
};
pub use reinstall::{Reader, ReinstallNotice, announce_reinstall};
pub use target::{Delivery, Target};
