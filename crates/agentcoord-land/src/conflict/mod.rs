//! Hands a branch's conflicts to its agent, as an ordinary rebase or merge in the agent's worktree.
//!
//! Git says what's conflicted, through the index stages, and the agent says what's resolved, by changing or staging a
//! file. Nothing is inferred from the absence of markers, and only an operation that we started is ever continued.

mod record;
mod session;
mod stop;

pub(crate) use record::{Record, is_in_progress_with};
pub(crate) use session::{begin, resume};
pub use stop::{ConflictKind, ConflictedFile, Conflicts};
