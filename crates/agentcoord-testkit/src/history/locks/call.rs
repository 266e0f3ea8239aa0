//! The calls in a lock history, and their outcomes.

use agentcoord_core::ids::Token;
use agentcoord_core::lock::{LockMode, LockPath};
use serde::{Deserialize, Serialize};

/// A call made by a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Requests one lock on some paths.
    Acquire {
        /// The paths, which all have the same first component.
        paths: Vec<LockPath>,
        /// Exclusive or shared.
        mode: LockMode,
        /// The owner's path within the process. An owner doesn't conflict with its ancestors.
        owner: String,
    },
    /// Releases a lock, or drops its guard, which releases it later.
    Release {
        /// Its paths.
        paths: Vec<LockPath>,
        /// Its token.
        token: Token,
    },
    /// Drops an acquire's future. Anything it was granted is released some time later.
    Withdraw {
        /// The acquire's call number.
        acquire: u64,
    },
    /// Asks whether a token protects a path.
    Verify {
        /// The path.
        path: LockPath,
        /// The token.
        token: Token,
    },
    /// Increments the number in an object's file, which is protected by an exclusive lock.
    Count {
        /// The file's name.
        file: String,
    },
    /// Ends a process's session, either voluntarily or because the process is killed.
    End {
        /// The process.
        process: u32,
    },
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The lock is held.
    Granted(Token),
    /// The path was taken, and the request did not wait.
    Contended,
    /// The wait timed out.
    TimedOut,
    /// Refused by a rule: a deadlock or an upgrade.
    Refused,
    /// The lock was released.
    Released,
    /// The lock was already gone.
    Stale,
    /// Whether the token protects the path.
    Current(bool),
    /// The new number in the file.
    Counted(u64),
    /// The session has ended.
    Ended,
}

/// A call with its outcome.
pub type Operation = crate::history::Operation<Call, Outcome>;

/// Returns whether two paths overlap: they are equal, or one is a subtree that contains the other.
pub(super) fn paths_overlap(one: &LockPath, other: &LockPath) -> bool {
    let is_inside = |a: &str, b: &str| b.strip_suffix('/').is_some_and(|dir| a == dir || a.starts_with(b));
    one == other || is_inside(one.as_str(), other.as_str()) || is_inside(other.as_str(), one.as_str())
}
