//! How what a task's steps emit becomes pages, and how those become chunks. Nothing here talks to the backend.
//!
//! Pages can be lost, when they expire or when another backend takes over. So each one names the page before it, and
//! the task's call log records that it has a stream. A reader can then always tell that something is missing.

pub(super) mod buffer;
pub(crate) mod chunk;
pub(super) mod outbox;
pub(super) mod page;
pub(super) mod position;
