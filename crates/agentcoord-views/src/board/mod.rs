//! The message board.

pub mod list;
pub mod mentions;
pub mod reply;
pub mod search;
pub mod show;
pub mod view;
