//! Compares a plan or a list of issues with the queue, and previews or applies the difference.

mod changes;
mod issues;
mod order;
mod plan;

pub use self::changes::Diff;
pub use self::issues::Issues;
pub use self::plan::Plan;
