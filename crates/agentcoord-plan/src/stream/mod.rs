//! Imports JSON lines without holding them in memory.
//!
//! The first pass validates every line before anything is written, and the second pass sends the tasks in batches.
//! Each line has an idempotency key, either its own or one generated from its text and line number. Repeating an
//! interrupted import therefore continues where it stopped.

mod dependencies;
mod first_pass;
mod keys;
mod second_pass;
mod writer;

pub use self::first_pass::JsonLines;
pub use self::second_pass::ValidLines;
pub use self::writer::TaskIds;
