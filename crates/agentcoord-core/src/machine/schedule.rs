//! The rules for [schedules](crate::schedule).

use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::schedule::{RemoveSchedule, RunSchedule, Schedule, ScheduleChanged, SetSchedule};
use crate::task::{Created, CreatedTask};
use crate::time::NEVER;

pub(super) fn set(txn: &mut Transaction<'_>, request: SetSchedule) -> TransactionResult<ScheduleChanged> {
    txn.require_principal()?;
    let existing = find(txn, &request.name)?;

    let has_changed = existing
        .as_ref()
        .is_none_or(|schedule| !schedule.has_times_of(&request));
    if has_changed {
        let next_run = match &existing {
            // A missed run is still owed.
            Some(schedule) if schedule.next_run <= txn.wall => schedule.next_run,
            _ => request.next_run,
        };
        let schedule = Schedule {
            name: request.name.clone(),
            cron: request.cron,
            zone: request.zone,
            next_run,
            ..existing.unwrap_or_default()
        };
        txn.put_typed(&Schedule::record_name(&request.name), &schedule, NEVER)?;
    }
    Ok(ScheduleChanged {
        name: request.name,
        has_changed,
    })
}

pub(super) fn run(txn: &mut Transaction<'_>, request: RunSchedule) -> TransactionResult<Created> {
    let times = request.schedule;
    let wall = txn.wall;

    // If the following occurrence has passed too, the request was delayed, and would leave the schedule due again.
    let is_due =
        |schedule: &Schedule| schedule.has_times_of(&times) && schedule.next_run <= wall && wall < times.next_run;
    let Some(mut schedule) = find(txn, &times.name)?.filter(is_due) else {
        // These are the task's description and payload.
        txn.refused_blobs.extend([0, 1]);
        return Ok(Created { items: Vec::new() });
    };

    let created_by = format!("schedule:{}", times.name);
    let key = task::insert(txn, request.task, request.options.as_ref(), &created_by)?;
    schedule.next_run = times.next_run;
    schedule.last_run = Some(wall);
    schedule.last_task = Some(key.clone());
    txn.put_typed(&Schedule::record_name(&times.name), &schedule, NEVER)?;

    Ok(Created {
        items: vec![CreatedTask { key, duplicate: false }],
    })
}

pub(super) fn remove(txn: &mut Transaction<'_>, request: RemoveSchedule) -> TransactionResult<ScheduleChanged> {
    txn.require_principal()?;
    let existing = find(txn, &request.name)?;

    let has_changed = existing.is_some();
    if let Some(mut schedule) = existing {
        schedule.is_removed = true;
        // Any expiry takes a record out of the listing.
        txn.put_typed(
            &Schedule::record_name(&request.name),
            &schedule,
            txn.now + limits::DURATION,
        )?;
    }
    Ok(ScheduleChanged {
        name: request.name,
        has_changed,
    })
}

fn find(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<Option<Schedule>> {
    let stored = txn.get_typed::<Schedule>(&Schedule::record_name(name))?;
    Ok(stored.filter(|schedule| !schedule.is_removed))
}
