//! Ticks the items of a Markdown plan whose tasks have completed.
//!
//! [`ticks`] decides which items those are, [`edit`] changes the bytes of their checkboxes, and [`file`] replaces the
//! file. [`origins`] finds the plans to look at.

mod edit;
mod error;
mod file;
mod origins;
mod ticks;

pub(crate) use self::edit::tick_lines;
pub use self::error::TickError;
pub use self::origins::{PlanOrigin, find_plan_origins};
pub use self::ticks::{CompletedTask, Obstacle, Ticks};
