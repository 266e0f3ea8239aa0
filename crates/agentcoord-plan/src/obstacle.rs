//! The reasons for leaving a finished item unticked.

use serde::Serialize;

/// Why a completed task's item can't be ticked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// The item was removed, reworded or moved to another section.
    NotFound,
    /// Several items could be the one.
    Ambiguous,
    /// The plan marks the item as cancelled, deferred or blocked.
    NotOpen,
    /// At least half of the plan has been replaced since the task completed, so the item may stand for new work.
    PlanReplaced,
    /// Someone has reverted or removed the task's work.
    Reverted,
}
