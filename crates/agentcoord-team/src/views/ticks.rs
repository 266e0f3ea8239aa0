//! Tells `tasks tick` and `tasks import` what the runs have made of their plans' items.

use std::collections::BTreeMap;

use agentcoord_land::LandContext;
use agentcoord_plan::{Boxes, Obstacle, PlanFile, TrackedPart};

use crate::error::{Result, TeamError};
use crate::git::refs::Refs;
use crate::plan::{SavedPlan, measure_turnover, read_copy};
use crate::record::{Records, RunRecord};
use crate::state::{Delivery, Fate, RunState, Tips, read_state};

/// Lists the path of each plan that has been run, with the tasks of that run, and an error for any records that
/// can't be fetched or read.
///
/// If several runs have had the same path, the one that's based on the current branch counts.
pub async fn list_tracked_parts(
    context: LandContext<'_>,
) -> Result<(BTreeMap<String, Vec<TrackedPart>>, Vec<TeamError>)> {
    let refs = Refs::new(context);
    let branch = refs.git().current_branch()?;
    let mut errors = Vec::new();
    let mut results = Records(&refs).read_all()?;
    // Someone may have dropped a task in another clone. Ticking also works offline, with what's known here.
    if results.iter().flatten().any(|record| record.is_pushed) {
        match Records(&refs).fetch() {
            Ok(()) => results = Records(&refs).read_all()?,
            Err(error) => errors.push(error),
        }
    }

    let mut records = Vec::new();
    for result in results {
        match result {
            Ok(record) => records.push(record),
            Err(error) => errors.push(error),
        }
    }
    // The runs of the current branch are sorted last, so that they replace the others in `plans`.
    records.sort_by_key(|record| record.base == branch || Some(&record.target) == branch.as_ref());

    let mut plans = BTreeMap::new();
    for record in records {
        if let Some(path) = record.plan.clone() {
            plans.insert(path, list_parts(context, record).await?);
        }
    }
    Ok((plans, errors))
}

async fn list_parts(context: LandContext<'_>, mut record: RunRecord) -> Result<Vec<TrackedPart>> {
    let refs = Refs::new(context);
    let store = context.invocation.store().await?;
    let tasks = record.copy_outcomes(&store, refs.git(), None).await?;

    // Most runs are long over, and have nothing left to tick.
    let mut state = None;
    let mut is_replaced = false;
    if let Some(copy) = read_copy(&context.invocation.settings().root, &record)
        && has_box_to_tick(&record, &copy)
    {
        let saved = SavedPlan::find(&refs, &record.dir(context.checkout), &record)?.map(|saved| saved.file);
        is_replaced = measure_turnover(&record, saved.as_ref(), &copy).is_new_plan();
        state = Some(read_state_for_ticks(context, &record)?);
    }

    let parts = record.list_items().map(|entry| {
        let fate = state
            .as_ref()
            .map(|state| state.find_task(&entry.mark).map(|task| &task.fate));
        let obstacle = match fate {
            // If the state lacks the task, the branch shows that it has been dropped.
            Some(fate) if fate.is_none_or(Fate::is_removed) => Some(Obstacle::Reverted),
            _ => is_replaced.then_some(Obstacle::PlanReplaced),
        };
        TrackedPart {
            id: entry.id.clone(),
            part: entry.part.clone(),
            is_done: entry.is_done(),
            obstacle,
            is_changed_by_hand: fate.flatten().is_some_and(Fate::is_changed_by_hand),
            is_in_queue: tasks.contains_key(&entry.mark),
        }
    });
    Ok(parts.collect())
}

fn has_box_to_tick(record: &RunRecord, copy: &PlanFile) -> bool {
    let mut done = record.list_items().filter(|entry| entry.is_done());
    done.any(|entry| copy.read_boxes(&entry.part, None) == Some(Boxes::Open))
}

/// If the base has nothing of a deleted branch, the person may have merged it into the one that they're ticking.
fn read_state_for_ticks(context: LandContext<'_>, record: &RunRecord) -> Result<RunState> {
    let tips = Tips::read(context, record)?;
    let state = read_state(context, record, tips.clone())?;
    if state.delivery != Delivery::Deleted {
        return Ok(state);
    }
    read_state(
        context,
        record,
        tips.at(None, Some(&context.checkout.git.resolve_head()?)),
    )
}
