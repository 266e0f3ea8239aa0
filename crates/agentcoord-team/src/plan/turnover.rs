//! Counts how a plan's items have changed since a run, to tell whether it's still the same plan.

use agentcoord_plan::{Part, PlanFile, Turnover};

use crate::record::RunRecord;

/// Compares a `version` of the plan with the `saved` one that the record describes, including the items that were ticked
/// before the run.
pub(crate) fn measure_turnover(record: &RunRecord, saved: Option<&PlanFile>, version: &PlanFile) -> Turnover {
    let items = record.list_items();
    let (kept, gone): (Vec<_>, Vec<_>) = items.partition(|entry| version.read_boxes(&entry.part, saved).is_some());

    let known = record.list_parts();
    let (ticks_kept, ticks_gone) = saved.map_or((0, 0), |saved| version.count_earlier_ticks(saved, &known));
    let found: Vec<Part> = known.iter().filter_map(|part| version.find(part)).collect();
    Turnover {
        kept: kept.len() + ticks_kept,
        // Only finished items count, since people remove open ones whenever they change their minds.
        removed: gone.iter().filter(|entry| entry.is_finished()).count() + ticks_gone,
        added: version.count_new_lines(&found, saved),
    }
}
