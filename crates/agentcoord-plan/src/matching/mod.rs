//! Works out which task, if any, an earlier import created for each item of a plan.
//!
//! A task's id is derived from the plan and the item's id or sequence number (see [`identity`]). That means that no
//! index is needed to [`lookup`] the tasks, and that concurrent imports create each task only once.
//!
//! Markdown items have no ids, so the [`matcher`] pairs them with tasks by their text.

mod certainty;
mod history;
mod identity;
mod imported_task;
mod lookup;
mod matcher;

pub(crate) use self::certainty::{Certainty, MatchRater};
pub(crate) use self::history::PlanHistory;
pub(crate) use self::identity::{derive_checkpoint_id, derive_task_id};
pub(crate) use self::imported_task::ImportedTask;
pub(crate) use self::lookup::find_imported_tasks;
pub(crate) use self::matcher::Matches;
