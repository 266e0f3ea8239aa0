//! Commits or checks one agent's files in a checkout that it shares with others.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! Other agents are editing and staging their own files in the same checkout, and none of that may be committed, tested
//! or lost. A commit goes through these steps:
//!
//! 1. A [`Selection`] finds the agent's changed files, from the [`Journal`] that hooks keep and from its locks.
//! 2. [`lock_conflicts`] makes sure that no other agent has locked any of them.
//! 3. Optionally, a [`TreeCheck`] runs the project's check on the last commit plus those files.
//! 4. [`create_commit`] commits them. If the repository has git hooks, they run in a scratch worktree.
//! 5. [`AgentLocks`] releases the locks on them.
//!
//! The caller holds the locks and build slots that these steps need, and handles signals. Whatever the agent should hear
//! about along the way goes to a [`Reporter`] as a [`Notice`].
//!
//! Calls to git block, even inside async functions.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod branch;
mod changes;
mod check;
mod commit;
mod credits;
mod error;
mod files;
pub mod message;
mod notice;
#[cfg(test)]
mod tests;

pub use self::branch::ensure_not_left_behind;
pub use self::changes::{Author, Ending, Journal, ToolCall};
pub use self::check::{Candidate, CheckResult, OutputMode, RunOptions, TreeCheck};
pub use self::commit::{CommitRequest, GitExit, NewCommit, Outcome, create_commit};
pub use self::credits::CommitCredits;
pub use self::error::{CommitError, Conflict, NoChanges};
pub use self::files::{
    AgentLocks, Choice, EndangeredFile, PathMapper, Selection, is_on_file, list_endangered_files, lock_conflicts,
    to_argument, to_repo_paths,
};
pub use self::notice::{Notice, Reporter};
