//! Tasks, and what a person can do with them.

pub mod add;
pub mod assign;
pub mod cancel;
pub mod limiters;
pub mod listing;
pub mod outcome_view;
pub mod pause;
pub mod resume;
pub mod retry;
pub mod schedules;
pub mod send;
pub mod show;
pub mod view;
