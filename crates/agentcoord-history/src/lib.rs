//! Turns a workspace's event log into an account of what happened.
//!
//! [`History`] reads the events in a range of time, and folds them into a [`Timeline`] with one lane per agent. The cost
//! depends on the number of events in the range, not on the length of the log. A [`Report`](report::Report) sums a
//! timeline up. [`narration`] puts each event into words, and a [`story`] collects those about one task or agent.
//! [`queue`] keeps running figures for monitoring.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod cursor;
mod history;
mod internal_locks;
pub mod narration;
pub mod queue;
pub mod records;
pub mod report;
pub mod story;
#[cfg(test)]
mod tests;
mod timeline;

pub use cursor::{Cursor, EventPage};
pub use history::History;
pub use internal_locks::is_internal_lock;
pub use timeline::{BackendSwitch, Delegation, Holdup, Lane, Span, SpanKind, TaskOutcome, TaskResult, Timeline, Wait};
