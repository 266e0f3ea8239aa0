//! Runs the project's check on the tree that a commit would have.
//!
//! In a shared checkout, other agents' unfinished work makes tests fail. So the check runs in a scratch worktree that
//! has only HEAD and one agent's files.

mod pass_cache;
mod tree_check;

pub use self::tree_check::{Candidate, CheckResult, OutputMode, RunOptions, TreeCheck};
