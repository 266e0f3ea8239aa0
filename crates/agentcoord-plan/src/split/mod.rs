//! Divides a plan into tasks for `team`, and recognizes those in later versions of the plan.
//!
//! A [`PlanFile`] is divided into [`Part`]s, either by the importer ([`literal`]) or by a coding agent, which gets a
//! [`prompt`] and gives an [`answer`]. A part is identified by its text alone, never by its position or by similarity.

mod answer;
mod file;
mod literal;
mod part;
mod prompt;

pub use self::file::PlanFile;
pub use self::part::{LeftOut, Part, PartKey, TrackedPart};
pub use self::prompt::MAX_SPLIT_BYTES;
