//! Turns plans, issue exports and JSON lines into tasks.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! An import starts from a [`Source`]. [`Import::read`] detects its format, which determines what happens next:
//!
//! - A [`Plan`] or a list of [`Issues`] is compared with the tasks of earlier imports. The resulting [`Diff`] covers
//!   every item before anything is written, and can be previewed or applied.
//! - [`JsonLines`] are streamed, so there can be any number of them. One pass validates every line, and a second pass
//!   over the [`ValidLines`] previews or creates the tasks.
//!
//! Either way the result is a [`Preview`] or a [`Report`]. Warnings and progress go to a [`Reporter`].
//!
//! Once the tasks exist, a [`TaskGraph`] shows what blocks what, and [`Ticks`] checks off the completed ones in
//! their plan.
//!
//! `team` keeps track of its tasks by itself, so it only has a [`PlanFile`] divided into [`Part`]s.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod diff;
mod error;
mod formats;
mod generated_key;
mod graph;
mod import;
mod invalid_entries;
mod item;
mod matching;
mod obstacle;
mod order;
mod origin;
mod progress;
mod report;
mod reporter;
mod source;
mod split;
mod stream;
#[cfg(test)]
mod tests;
mod tick;
mod title;
mod touches;
mod turnover;
mod validation;
mod warning;

pub use self::diff::{Diff, Issues, Plan};
pub use self::error::{EncodingError, PlanError};
pub use self::graph::{Flowchart, GraphProgress, GraphRecords, Node, NodeState, Omitted, TaskGraph};
pub use self::import::Import;
pub use self::invalid_entries::{EntryKind, InvalidEntries, InvalidEntry};
pub use self::item::UnknownLabel;
pub use self::obstacle::Obstacle;
pub use self::order::Phases;
pub use self::report::{Action, PlannedChange, Preview, Report};
pub use self::reporter::{ProgressBar, Reporter, Stage};
pub use self::source::Source;
pub use self::source::text::decode_text;
pub use self::split::{
    AgentSplit, Boxes, EarlierRun, EarlierTask, LeftOut, MAX_SPLIT_BYTES, Part, PartKey, PlanFile, Ruling, Standing,
    TrackedPart,
};
pub use self::stream::{JsonLines, TaskIds, ValidLines};
pub use self::tick::{CompletedTask, PlanOrigin, TickError, Ticks, find_plan_origins, replace_content};
pub use self::title::TaskLabel;
pub use self::turnover::Turnover;
pub use self::warning::{Guess, Mismatch, SkipReason, Warning};
