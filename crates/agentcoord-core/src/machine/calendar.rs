//! Makes waits count the time during which the lease clock was paused.
//!
//! Waits are indexed by lease time, which earlier releases rely on, and which stands still between two epochs. So the
//! first step of an epoch starts a pass over the `due` index, which brings each wait forward to its wall time. Doing
//! that twice is harmless, so another epoch simply starts the pass again.

use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::{approval, task, workflow};
use crate::record::{ApprovalRecord, KeyRecord, TaskRecord};
use crate::table::{Range, Table};
use crate::task::{DelayRecord, TaskStatus};

/// Corrects as many waits as fit in this step.
pub(super) fn catch_up(step: &mut Step<'_>) -> StepResult<()> {
    let Some(position) = step.get::<KeyRecord>(KeyKind::CatchUp.prefix())? else {
        return Ok(());
    };
    let mut rest = Range::under(&["due"]);
    rest.from = position.key.into_bytes();

    for (visited, entry) in step.scan(&rest, limits::WORK_PER_STEP + 1)?.into_iter().enumerate() {
        if step.is_full() || visited == limits::WORK_PER_STEP {
            rest.from = entry.0;
            return step.catch_up_from(&rest);
        }

        match entry.parts().get(2).copied().and_then(Table::parse) {
            Some(Table::Approval) => correct_approval(step, entry.key())?,
            Some(Table::Task) => correct_task(step, entry.key())?,
            _ => {}
        }
    }
    step.delete::<KeyRecord>(KeyKind::CatchUp.prefix())
}

fn correct_approval(step: &mut Step<'_>, key: &str) -> StepResult<()> {
    let Some(mut approval) = step.get::<ApprovalRecord>(key)? else {
        return Ok(());
    };
    if !approval::follows_calendar(step, &approval)? {
        return Ok(());
    }

    let left = approval.expires_at.saturating_sub(step.wall);
    if left == 0 {
        approval::expire(step, key)?;
    } else if step.now + left < approval.deadline {
        approval.deadline = step.now + left;
        step.put(key, &approval)?;
    }
    Ok(())
}

fn correct_task(step: &mut Step<'_>, key: &str) -> StepResult<()> {
    let task = step.get::<TaskRecord>(key)?;
    let Some(mut task) = task.filter(|task| task.status == TaskStatus::Scheduled) else {
        return Ok(());
    };

    if let Some(deadline) = workflow::find_deadline(step, key, &task)? {
        if Some(deadline.lease_time(&step.state.clock)) < task.retry_at {
            workflow::recheck(step, key)?;
        }
    } else if let Some(delay) = step.get_typed::<DelayRecord>(key)? {
        let left = delay.ends_at.saturating_sub(step.wall);
        if task.retry_at == Some(delay.retry_at) && step.now + left < delay.retry_at {
            task::delay_task(step, key, &mut task, left)?;
            task::enqueue(step, key, task)?;
        }
    }
    Ok(())
}
