//! Compares a plan or a list of issues with the queue, and previews or applies the difference.
//!
//! Both are lists of items. Their tasks are read from the [`queue`], the [`schedule`] decides what happens to each, and
//! the [`builder`] turns that into [`changes`].

mod absent;
mod builder;
mod changes;
mod graph;
mod issues;
mod keys;
mod plan;
mod queue;
mod schedule;

pub use self::changes::Diff;
pub use self::issues::Issues;
pub use self::plan::Plan;
pub(crate) use self::plan::{describe_excerpt, desired_task};
