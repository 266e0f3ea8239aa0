//! Resolves the conflicts in which both sides only added something, and keeping both can't change what either means.

mod additions;
mod file;
mod placement;

pub use file::AutoMerge;
pub(crate) use file::{resolve, warn_of_moved_entries};
