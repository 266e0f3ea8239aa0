//! The audit log.

pub mod list;
pub mod log;
pub mod view;
