//! The versions of a plan that a run deals with. The person may edit theirs at any time.
//!
//! - [`tracked`] reads the plan in commits, and ticks it on the run's branch. [`untick`] takes ticks back.
//! - [`saved`] remembers the version that the run was started with.
//! - [`ticker`] ticks any version, unless the [`turnover`] of its items shows that it's a new plan.
//! - [`merge`] brings two versions together. Edits other than ticks go through a [`text_merge`].
//! - [`siblings`] collects the uncommitted files beside the plan, for agents to read.

mod merge;
mod saved;
mod siblings;
mod text_merge;
mod ticker;
mod tracked;
mod turnover;
mod untick;

use std::path::{Component, Path};

use agentcoord_git::RepoPath;
use agentcoord_plan::{Phases, PlanFile};

pub(crate) use self::saved::SavedPlan;
pub(crate) use self::siblings::{Sibling, read_siblings};
pub(crate) use self::text_merge::Versions;
pub(crate) use self::ticker::Ticker;
pub(crate) use self::tracked::{Ticked, TrackedPlan};
pub(crate) use self::turnover::measure_turnover;
pub(crate) use self::untick::untick_dropped;
use crate::record::RunRecord;

/// Returns where commits may have a plan, unless it's outside the worktree.
pub(crate) fn to_repo_path(name: &str) -> Option<RepoPath> {
    let mut components = Path::new(name).components();
    let is_inside = components.all(|component| matches!(component, Component::Normal(_)));
    is_inside.then(|| RepoPath::new(name))
}

/// Reads the person's copy of a run's plan, unless that's gone or isn't a plan any more.
pub(crate) fn read_copy(root: &Path, record: &RunRecord) -> Option<PlanFile> {
    // A pipe can't be read twice.
    let path = record.plan.as_ref().filter(|path| root.join(path).is_file())?;
    PlanFile::read(root, path, path, Phases::InOrder).ok()
}

/// A version that isn't text has no checkboxes.
pub(crate) fn parse(bytes: Vec<u8>, name: &str) -> Option<PlanFile> {
    PlanFile::parse(bytes, name, Phases::InOrder).ok()
}
