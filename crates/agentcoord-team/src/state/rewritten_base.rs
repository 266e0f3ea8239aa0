//! Catches a run that would bring back commits which someone has taken off its base.

use agentcoord_git::CommitId;
use agentcoord_land::{Delivery, LandError, Target, ensure_nothing_is_restored};

use super::evidence::{Presence, find_presence};
use crate::error::{Result, TeamError};
use crate::git::refs::Refs;
use crate::record::RunRecord;

/// Fails if the run's `branch` has commits that have since been amended or taken off `base`.
pub(crate) fn ensure_base_is_intact(
    refs: &Refs,
    record: &RunRecord,
    (branch, tip): (&str, &CommitId),
    (base, base_tip): (&str, &CommitId),
) -> Result<()> {
    let base = Target {
        branch: base.to_owned(),
        delivery: refs.remote.clone().map_or(Delivery::Local, Delivery::Push),
    };
    match ensure_nothing_is_restored(refs.git(), &base, base_tip, tip) {
        Err(LandError::RestoresRemoved(returning)) => Err(TeamError::BaseRewritten {
            branch: branch.to_owned(),
            has_runs_work: has_lost_work(refs, record, &returning.last, base_tip)?,
            returning,
        }),
        // The caller has a better message for that.
        Err(LandError::UnrelatedHistory) => Ok(()),
        result => Ok(result?),
    }
}

/// Returns whether the base had some task's work `before`, and lacks it `now`. Its commits' IDs wouldn't tell, because a
/// landing may have squashed them.
fn has_lost_work(refs: &Refs, record: &RunRecord, before: &CommitId, now: &CommitId) -> Result<bool> {
    for (entry, _) in record.list_landed() {
        let is_in = |commit| find_presence(refs, record, entry, commit).map(|found| found == Some(Presence::Present));
        if is_in(before)? && !is_in(now)? {
            return Ok(true);
        }
    }
    Ok(false)
}
