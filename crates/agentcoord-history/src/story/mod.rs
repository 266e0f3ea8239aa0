//! The history of one task or agent.

mod approvals;
mod entry;
mod reader;
mod task;

pub use self::entry::{Entry, Kind};
pub use self::reader::{Story, Subject};
