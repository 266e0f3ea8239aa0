//! Agents, and what a person can do with them.

pub mod detail;
pub(crate) mod end;
pub mod evict;
pub mod list;
pub mod snooze;
pub mod tell;
pub mod view;
