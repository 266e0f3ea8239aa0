//! The rules for [schedules](crate::schedule).

use crate::limits;
use crate::machine::task::{self, Source};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::schedule::{
    BID_DELAY, BidForSchedule, CLOCK_SLIP, RemoveSchedule, RunSchedule, Schedule, ScheduleChanged, SetSchedule,
};
use crate::task::{Created, CreatedTask};
use crate::time::{NEVER, WallMs};

pub(super) fn set(txn: &mut Transaction<'_>, request: SetSchedule) -> TransactionResult<ScheduleChanged> {
    txn.require_principal()?;
    let mut schedule = find(txn, &request.name)?.unwrap_or_else(|| Schedule {
        name: request.name.clone(),
        next_run: request.next_run,
        ..Schedule::default()
    });

    let has_changed = !schedule.has_times_of(&request);
    // A missed run is still owed.
    if has_changed && schedule.next_run > txn.wall {
        schedule.next_run = request.next_run;
    }
    adopt_times(&mut schedule, &request);
    bring_forward(&mut schedule, &request, txn.wall);

    txn.put_typed(&Schedule::record_name(&request.name), &schedule, NEVER)?;
    Ok(ScheduleChanged {
        name: request.name,
        has_changed,
    })
}

pub(super) fn bid(txn: &mut Transaction<'_>, request: BidForSchedule) -> TransactionResult<ScheduleChanged> {
    let times = request.schedule;
    let reply = |has_changed| ScheduleChanged {
        name: times.name.clone(),
        has_changed,
    };
    let Some(mut schedule) = find(txn, &times.name)? else {
        return Ok(reply(false));
    };

    // A bidder that hasn't come back to take over has died too.
    let age = txn.now.saturating_sub(schedule.bid_at.unwrap_or(0));
    let bidder = schedule.bidder.filter(|_| age < 2 * BID_DELAY);
    if bidder.is_some_and(|bidder| bidder > request.started) {
        return Ok(reply(false));
    }

    let mut has_changed = false;
    if schedule.has_times_of(&times) {
        schedule.bidder = None;
        schedule.bid_at = None;
    } else if bidder != Some(request.started) {
        schedule.bidder = Some(request.started);
        schedule.bid_at = Some(txn.now);
    } else if age >= BID_DELAY && txn.wall < times.next_run {
        // Whatever was due under the dead process's times isn't owed under these.
        schedule.next_run = times.next_run;
        adopt_times(&mut schedule, &times);
        has_changed = true;
    }

    bring_forward(&mut schedule, &times, txn.wall);
    txn.put_typed(&Schedule::record_name(&times.name), &schedule, NEVER)?;
    Ok(reply(has_changed))
}

/// Corrects a next run that was planned while the clock was fast. If the request's own has passed, it was delayed, and
/// that occurrence may have had its run.
fn bring_forward(schedule: &mut Schedule, times: &SetSchedule, wall: WallMs) {
    let has_just_run = schedule.last_run.is_some_and(|at| wall < at && at < wall + CLOCK_SLIP);
    if schedule.has_times_of(times) && wall < times.next_run && !has_just_run {
        schedule.next_run = schedule.next_run.min(times.next_run);
    }
}

fn adopt_times(schedule: &mut Schedule, times: &SetSchedule) {
    schedule.cron.clone_from(&times.cron);
    schedule.zone.clone_from(&times.zone);
    schedule.bidder = None;
    schedule.bid_at = None;
}

pub(super) fn run(txn: &mut Transaction<'_>, request: RunSchedule) -> TransactionResult<Created> {
    let times = request.schedule;
    let wall = txn.wall;

    // If the following occurrence has passed too, the request was delayed, and would leave the schedule due again.
    let is_due =
        |schedule: &Schedule| schedule.has_times_of(&times) && schedule.next_run <= wall && wall < times.next_run;
    let Some(mut schedule) = find(txn, &times.name)?.filter(is_due) else {
        return Ok(create_nothing(txn));
    };
    schedule.next_run = times.next_run;

    let created_by = format!("schedule:{}", times.name);
    if request.skip_if_unfinished && is_last_task_unfinished(txn, &schedule, &created_by)? {
        schedule.skipped_runs += 1;
        txn.put_typed(&Schedule::record_name(&times.name), &schedule, NEVER)?;
        return Ok(create_nothing(txn));
    }

    let key = task::insert(
        txn,
        request.task,
        request.options.unwrap_or_default(),
        &created_by,
        Source::Request,
    )?;
    schedule.skipped_runs = 0;
    schedule.last_run = Some(wall);
    schedule.last_task = Some(key.clone());
    txn.put_typed(&Schedule::record_name(&times.name), &schedule, NEVER)?;

    Ok(Created {
        items: vec![CreatedTask::new(key, false)],
    })
}

fn create_nothing(txn: &mut Transaction<'_>) -> Created {
    // These are the task's description and input.
    txn.refused_blobs.extend([0, 1]);
    Created { items: Vec::new() }
}

fn is_last_task_unfinished(
    txn: &mut Transaction<'_>,
    schedule: &Schedule,
    created_by: &str,
) -> TransactionResult<bool> {
    let Some(key) = &schedule.last_task else {
        return Ok(false);
    };
    // Once a task has been pruned, another may get its short ID.
    let task = txn.get::<TaskRecord>(key)?;
    let Some(task) = task.filter(|task| task.created_by == created_by) else {
        return Ok(false);
    };
    Ok(!task.status.is_final() || !task::list_unfinished_cleanups(txn, key, &task)?.is_empty())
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
