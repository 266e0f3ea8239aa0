//! File locks.

pub mod listing;
pub mod revoke;
pub mod show;
pub mod view;
pub(crate) mod worktrees;
