//! Resolves the conflicts in which both sides only added something, and keeping both can't change what either means.

mod additions;
mod file;
mod placement;
mod scope;

pub use file::AutoMerge;
pub(crate) use file::{resolve, warn_of_moved_entries};
pub use scope::AutoMergeScope;
