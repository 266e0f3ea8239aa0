//! The merge queue.

pub mod listing;
pub mod view;
