//! What hooks remember between calls, in small files in the state directory.
//!
//! The backend alone decides who holds a lock. These files record what a model has already been told, and what this
//! host knows in case the backend is unavailable. A file that can't be read or written counts as empty.

pub(crate) mod call_log;
pub(crate) mod cleanup;
mod command_record;
pub(crate) mod commands;
pub(crate) mod conversation;
pub(crate) mod daemon;
pub(crate) mod editors;
pub(crate) mod file_times;
pub(crate) mod presence;
pub(crate) mod session;
pub(crate) mod subagent_links;
