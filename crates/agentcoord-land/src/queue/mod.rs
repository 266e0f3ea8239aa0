//! The queue's state, which all worktrees of a repository share: an entry for each branch, and the trees that passed.

mod entry;
mod estimate;
mod handoff;
mod legacy;
mod store;
mod upgrade;

pub use entry::{CheckRun, Entry, FailedCheck, Options, Outcome, WorkerError};
pub(crate) use estimate::MAX_BATCH;
pub use handoff::{Handoff, HeldTask};
pub(crate) use store::{Notice, RunningCheck};
pub use store::{Position, Queue, WorkerLock};
