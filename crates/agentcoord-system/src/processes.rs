//! Which processes live.

pub use crate::system::processes::{End, command_line, command_lines, cpu_time, end_of, ended, ends_within, is_gone};

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// Whether it has ended, and its parent has not noticed that.
    pub ended: bool,
    /// The number of its parent; 0 when it has none.
    pub parent: u32,
    /// The time of its start, in units of the system.
    pub started: u64,
}
