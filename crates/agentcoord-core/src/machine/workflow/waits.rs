//! Notices when a wait's approval or subtasks have ended, and puts a task aside until one of its waits has.
//!
//! That's always worked out from the approval or the subtasks themselves. Nothing is counted, so checking twice is
//! harmless. Subtasks are also rechecked on a timer, because nothing else notices one that's stuck behind an indirect
//! dependency.

use std::collections::HashSet;

use crate::approval::ApprovalStatus;
use crate::engine::LEADER;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{ApprovalRecord, TaskRecord};
use crate::table::index;
use crate::task::{TaskChanged, TaskStatus};
use crate::time::{LeaseMs, NEVER, WallMs};
use crate::workflow::{
    Arrival, ParkTask, StepRecord, StoredKind, Subject, Suspension, WaitRecord, split_step_key, step_key, wait_key,
};

pub(in crate::machine) fn park(txn: &mut Transaction<'_>, request: ParkTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = task::require_claim(txn, &request.key, request.token)?;
    task::end_claim(txn, &key, &mut task)?;
    task.attempt = task.attempt.saturating_sub(1);
    task.set_note(None);

    let Suspension { wait, subjects, steps } = request.suspension;
    let (mut lease_end, mut wall_end) = (txn.now + limits::DURATION, NEVER);
    for (kind, name) in &steps {
        match txn.get::<StepRecord>(&step_key(&task.id, kind.word(), name))? {
            Some(step) => {
                lease_end = lease_end.min(step.deadline().lease_time(&txn.state.clock));
                wall_end = wall_end.min(step.deadline().wall);
            }
            // That leaves it to the handler to repeat the step.
            None => lease_end = txn.now,
        }
    }

    if lease_end > txn.now && !has_arrival(txn, &task, &subjects)? {
        let topics = Vec::from_iter(subjects.iter().filter_map(Subject::topic).map(str::to_owned));
        task.wait = Some(wait);
        task.wait_topics = (!topics.is_empty()).then_some(topics);
        task.retry_at = Some(lease_end);
        task.retry_wall = (wall_end < NEVER).then_some(wall_end);
    }
    let status = task::enqueue(txn, &key, task)?;
    Ok(TaskChanged { key, status })
}

fn has_arrival(txn: &mut Transaction<'_>, task: &TaskRecord, subjects: &[Subject]) -> TransactionResult<bool> {
    let subjects: HashSet<&Subject> = subjects.iter().collect();
    let entries = txn.scan(
        &index::arrivals(task.id.as_str()),
        limits::TASK_MESSAGES + limits::STEPS_AT_ONCE,
    )?;
    let mut arrivals = entries.iter().filter_map(Arrival::parse);
    Ok(arrivals.any(|arrival| subjects.contains(&arrival.subject)))
}

/// Lets a task know of an arrival. If it's waiting, it returns to the queue, unless that's a message on another topic.
pub(super) fn announce(txn: &mut Transaction<'_>, key: &str, topic: Option<&str>) -> TransactionResult<()> {
    let Some(mut task) = txn.get::<TaskRecord>(key)? else {
        return Ok(());
    };
    if let Some(ticket) = &task.ticket {
        txn.wake(ticket.as_str());
    }

    let is_awaited = |topic: &str| task.wait_topics.iter().flatten().any(|awaited| awaited == topic);
    if task.wait.is_some() && topic.is_none_or(is_awaited) {
        task.retry_at = None;
        task::enqueue(txn, key, task)?;
    }
    Ok(())
}

/// Starts to follow a wait's approval or subtasks. If they're being followed already, they keep their place in the order.
pub(super) fn follow_targets(
    txn: &mut Transaction<'_>,
    task_key: &str,
    task: &TaskRecord,
    kind: StoredKind,
    name: &str,
) -> TransactionResult<String> {
    let key = wait_key(task_key, kind.word(), name);
    if txn.get::<WaitRecord>(&key)?.is_none() {
        let wait = WaitRecord {
            task: task.id.clone(),
            since: txn.wall,
            offset: 0,
            check_at: (kind == StoredKind::Subtasks).then(|| recheck_time(txn, txn.wall)),
            ended: None,
        };
        put_open_wait(txn, &key, &wait)?;
    }
    Ok(key)
}

fn put_open_wait(txn: &mut Transaction<'_>, key: &str, wait: &WaitRecord) -> TransactionResult<()> {
    // The leader is asleep until the next deadline that it knew about.
    if wait.check_at.is_some_and(|at| at < txn.state.next_due) {
        txn.wake(LEADER);
    }
    txn.put(key, wait)
}

/// Checks a wait again, even if it had ended, because it has more subtasks to wait for. They may be `anywhere` in its
/// list, or else at the end.
pub(super) fn revive_wait(txn: &mut Transaction<'_>, key: &str, anywhere: bool) -> TransactionResult<()> {
    let Some(mut wait) = txn.get::<WaitRecord>(key)? else {
        return Ok(());
    };
    if wait.ended.is_some() || (anywhere && wait.offset > 0) {
        wait.ended = None;
        wait.offset = if anywhere { 0 } else { wait.offset };
        txn.put(key, &wait)?;
    }
    check_wait(txn, key)
}

/// Ends a wait if its targets have ended, and otherwise makes sure that it will be checked again.
pub(in crate::machine) fn check_wait(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(stored) = txn.get::<WaitRecord>(key)?.filter(|wait| wait.ended.is_none()) else {
        return Ok(());
    };
    let [task, kind, name] = split_step_key(key);
    let step = txn.get::<StepRecord>(&step_key(&stored.task, kind, name))?;
    let targets = step.unwrap_or_default().targets;

    let mut wait = stored.clone();
    let (mut lease_end, mut wall_end) = (txn.now, txn.wall);
    let is_open = if kind == StoredKind::Approval.word() {
        let approval = txn.get::<ApprovalRecord>(targets.trim_end_matches(','))?;
        wait.check_at = None;
        // If nothing was running, a later timer may be due by now too.
        if let Some(expired) = approval
            .as_ref()
            .filter(|approval| approval.status == ApprovalStatus::Expired)
        {
            (lease_end, wall_end) = (lease_end.min(expired.deadline), wall_end.min(expired.expires_at));
        }
        approval.is_some_and(|approval| approval.status == ApprovalStatus::Pending)
    } else {
        let check_at = find_next_check(txn, &mut wait, &targets)?;
        // A check that's already scheduled will do.
        let scheduled = wait.check_at.filter(|at| txn.now < *at && Some(*at) <= check_at);
        wait.check_at = scheduled.or(check_at);
        check_at.is_some()
    };

    if !is_open {
        wait.ended = Some((txn.next_seq(), lease_end, wall_end));
        txn.put(key, &wait)?;
        return announce(txn, task, None);
    }
    if wait == stored {
        return Ok(());
    }
    put_open_wait(txn, key, &wait)
}

/// Returns when to check a wait's subtasks again, or `None` if none can still run. Moves its offset past the others.
fn find_next_check(
    txn: &mut Transaction<'_>,
    wait: &mut WaitRecord,
    targets: &str,
) -> TransactionResult<Option<LeaseMs>> {
    let mut reads = 0;
    let remaining = targets.get(wait.offset as usize..).unwrap_or_default();
    for key in remaining.split_terminator(',') {
        if reads >= limits::WAIT_READS {
            return Ok(Some(txn.now + 1));
        }
        reads += 1;

        if may_still_run(txn, key, &mut reads)? {
            return Ok(Some(recheck_time(txn, wait.since)));
        }
        wait.offset += u32::try_from(key.len() + 1).unwrap_or(0);
    }
    Ok(None)
}

/// Pauses for as long as the wait has lasted, which doubles the pause each time.
fn recheck_time(txn: &Transaction<'_>, since: WallMs) -> LeaseMs {
    let waited = txn.wall.saturating_sub(since);
    let pause = waited.clamp(limits::RECHECK_FIRST, limits::RECHECK_MOST);
    let time = txn.now + pause;
    time - time % limits::RECHECK_BATCH
}

/// Returns whether a subtask may still run, given that none of the earlier ones in its step can.
fn may_still_run(txn: &mut Transaction<'_>, key: &str, reads: &mut usize) -> TransactionResult<bool> {
    let Some(subtask) = txn.get::<TaskRecord>(key)? else {
        return Ok(false);
    };
    if subtask.status != TaskStatus::Blocked {
        return Ok(!subtask.status.is_final());
    }
    if subtask.lost.is_some() {
        return Ok(false);
    }

    // A task only counts its own lost dependencies, so look at the blocked tasks that it depends on too.
    let max_reads = *reads + limits::WAIT_READS;
    let mut blocked = vec![key.to_owned()];
    let mut visited = 0;
    while visited < blocked.len() && *reads < max_reads {
        for entry in txn.scan(&index::needs(&blocked[visited]), limits::DEPENDENCIES)? {
            *reads += 1;
            // A dependency record's key is `<dependency>/<dependent>`.
            let (key, _) = entry.key().split_once('/').unwrap_or_default();
            let Some(dependency) = txn
                .get::<TaskRecord>(key)?
                .filter(|task| task.status == TaskStatus::Blocked)
            else {
                continue;
            };

            let is_earlier_subtask = dependency.facts().origin() == subtask.facts().origin();
            if is_earlier_subtask || dependency.lost.is_some() {
                return Ok(false);
            }
            if !blocked.iter().any(|seen| seen == key) {
                blocked.push(key.to_owned());
            }
        }
        visited += 1;
    }
    Ok(true)
}
