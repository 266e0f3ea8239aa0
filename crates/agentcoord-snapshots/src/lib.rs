//! Keeps copies of uncommitted files, and brings back those that vanish.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! Hooks report each tool [`Call`] to [`Snapshots`], before and after it runs. Both times, the files that it could write
//! are scanned:
//!
//! 1. `listing` asks git which files are uncommitted. An edit names its own, and `ignore` remembers which of
//!    those git ignores.
//! 2. `scan` compares them with the checkout's `inventory`, and copies new versions into the `store`.
//! 3. Every version that has been replaced is recorded in a [`Change`], and `verdict` decides whether that's a loss.
//!
//! Before a call that removes or replaces files whole, `doomed` also copies the ignored ones, and finds what can't be copied.
//!
//! The verdict is a guess, so it only determines who's notified and what a restore does by default. Files are saved
//! whoever changed them, and `restore` can revert any call, which it records as another change.
//!
//! Every call blocks.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod call;
mod change;
mod commits;
mod deletion;
mod doomed;
mod error;
mod formats;
mod gap;
mod ignore;
mod inventory;
mod limits;
mod listing;
mod periods;
mod place;
mod prune;
mod restore;
mod scan;
mod slowness;
mod snapshots;
mod stash;
mod store;
mod verdict;
mod version;
mod words;
mod working_file;

pub use self::call::{Call, Party, Target};
pub use self::change::{Activity, Change, ChangeKind, FileChange};
pub use self::doomed::Nature;
pub use self::error::SnapshotError;
pub use self::gap::{Gap, GapReason};
pub use self::restore::{Outcome, Restoration, RestoreRequest, RestoredFile};
pub use self::snapshots::{Coverage, Snapshots};
