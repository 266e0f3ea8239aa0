//! The rules for [schedules](crate::schedule).

use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::task;
use crate::schedule::{RemoveSchedule, RunSchedule, Schedule, ScheduleChanged, SetSchedule};
use crate::task::{Created, CreatedTask};
use crate::time::NEVER;

pub(super) fn set(step: &mut Step<'_>, request: SetSchedule) -> StepResult<ScheduleChanged> {
    step.require_principal()?;
    let existing = find(step, &request.name)?;

    let has_changed = existing
        .as_ref()
        .is_none_or(|schedule| !schedule.has_times_of(&request));
    if has_changed {
        let next_run = match &existing {
            // A missed run is still owed.
            Some(schedule) if schedule.next_run <= step.wall => schedule.next_run,
            _ => request.next_run,
        };
        let schedule = Schedule {
            name: request.name.clone(),
            cron: request.cron,
            zone: request.zone,
            next_run,
            ..existing.unwrap_or_default()
        };
        step.put_typed(&Schedule::record_name(&request.name), &schedule, NEVER)?;
    }
    Ok(ScheduleChanged {
        name: request.name,
        has_changed,
    })
}

pub(super) fn run(step: &mut Step<'_>, request: RunSchedule) -> StepResult<Created> {
    let times = request.schedule;
    let wall = step.wall;

    // If the following occurrence has passed too, the request was delayed, and would leave the schedule due again.
    let is_due =
        |schedule: &Schedule| schedule.has_times_of(&times) && schedule.next_run <= wall && wall < times.next_run;
    let Some(mut schedule) = find(step, &times.name)?.filter(is_due) else {
        // These are the task's description and payload.
        step.refused_blobs.extend([0, 1]);
        return Ok(Created { items: Vec::new() });
    };

    let created_by = format!("schedule:{}", times.name);
    let key = task::insert(step, request.task, request.options.as_ref(), &created_by)?;
    schedule.next_run = times.next_run;
    schedule.last_run = Some(wall);
    schedule.last_task = Some(key.clone());
    step.put_typed(&Schedule::record_name(&times.name), &schedule, NEVER)?;

    Ok(Created {
        items: vec![CreatedTask { key, duplicate: false }],
    })
}

pub(super) fn remove(step: &mut Step<'_>, request: RemoveSchedule) -> StepResult<ScheduleChanged> {
    step.require_principal()?;
    let existing = find(step, &request.name)?;

    let has_changed = existing.is_some();
    if let Some(mut schedule) = existing {
        schedule.is_removed = true;
        // Any expiry takes a record out of the listing.
        step.put_typed(
            &Schedule::record_name(&request.name),
            &schedule,
            step.now + limits::DURATION,
        )?;
    }
    Ok(ScheduleChanged {
        name: request.name,
        has_changed,
    })
}

fn find(step: &mut Step<'_>, name: &str) -> StepResult<Option<Schedule>> {
    let stored = step.get_typed::<Schedule>(&Schedule::record_name(name))?;
    Ok(stored.filter(|schedule| !schedule.is_removed))
}
