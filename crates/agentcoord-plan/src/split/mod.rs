//! Divides a plan into tasks for `team`, and recognizes those in later versions of the plan.
//!
//! A [`PlanFile`] is divided into [`Part`]s, either by the importer ([`literal`]) or by a coding agent, which gets a
//! [`prompt`] and gives an [`answer`]. A part is identified by its text alone, never by its position or by similarity.
//! After an edit, the agent also says which text is the same work as an [`earlier`] task, and [`edits`] verifies that.

mod answer;
mod earlier;
mod edits;
mod file;
mod labels;
mod literal;
mod part;
mod prompt;

pub use self::earlier::{AgentSplit, EarlierRun, EarlierTask, Ruling, Standing};
pub use self::edits::Boxes;
pub use self::file::PlanFile;
pub use self::part::{LeftOut, Part, PartKey, TrackedPart};
pub use self::prompt::MAX_SPLIT_BYTES;
