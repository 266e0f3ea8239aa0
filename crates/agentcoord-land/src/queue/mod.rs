//! The queue's state, which all worktrees of a repository share: the submissions, and the results of checks.

mod estimate;
mod outputs;
mod position;
mod store;
mod upgrade;
mod waiting;

pub(crate) use estimate::MAX_BATCH;
pub use outputs::OutputWatch;
pub use position::Position;
pub use store::Queue;
pub(crate) use store::{Contents, Notice};
pub(crate) use waiting::Feed;
