//! A merge queue that runs on the developer's machine. `docs/guides/landing.md` describes it for users.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! A branch goes through these steps:
//!
//! 1. [`LandContext::plan`] works out what there is to land and for which task, or hands its conflicts to the agent.
//! 2. [`Draft::submit`] stores a [`Submission`], which pins the commits and holds the task.
//! 3. A [`LandingWorker`] takes it from [`State`] to state. The worker that holds the lock on the target replays a batch of
//!    submissions without touching any checkout, checks the result in a scratch worktree, and moves the target.
//! 4. The worker completes the task or gives it back, and exits. Whoever wants the outcome waits for that.
//!
//! The lock only keeps workers from wasting each other's checks. Safety comes from git: the target moves by
//! fast-forward or compare-and-swap from the commit that was checked, and what has landed is recorded in refs before it
//! does. A worker can therefore be killed at any point, and another one takes over.
//!
//! Calls to git block, even inside async functions, so give each worker a thread or a process of its own.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod auto_merge;
mod batch;
mod branch;
mod checkout_updates;
mod conflict;
mod context;
mod custody;
mod deliver;
mod error;
mod forecast;
mod formats;
mod history;
mod outstanding;
mod queue;
mod reinstall;
mod report;
mod shared_checkout;
mod submission;
mod submit;
mod target;
mod verdict;
mod worker;

pub use auto_merge::{AutoMerge, AutoMergeScope};
pub use branch::{Switched, Work, find_free_name};
pub use checkout_updates::was_changed_by_landing;
pub use conflict::{ConflictKind, ConflictedFile, Conflicts};
pub use context::{LandContext, TeamRunner};
pub use deliver::{follow, push_branch};
pub use error::{LandError, Result, Returning, Squash};
pub use forecast::{list_unlanded_files, would_auto_merge};
pub use history::{PlanUpdate, TICK_SUBJECT, ensure_nothing_is_restored, find_series_start, has_landed, record_merge};
pub use queue::{OutputWatch, Position, Queue};
pub use reinstall::{Reader, ReinstallNotice, announce_reinstall};
pub use report::{Listener, Reports, describe_outcome, list_steps};
pub use submission::{
    CheckRun, Claim, FailedCheck, Home, LandingFailure, Options, ReviewFailure, Seen, State, Submission, Withdrawal,
    WorkerError,
};
pub use submit::{Draft, NextClaim, OpenPullRequest, Plan, Request, TaskChoice, record_claim};
pub use target::{Delivery, Target};
pub use worker::{LandingWorker, summarize_log, to_landing_result};
