//! Parks a task, and returns it to the queue when its wait is over.
//!
//! Whether a wait is over is always worked out from the approval, subtasks or messages themselves. Nothing is counted,
//! so checking twice is harmless. Waits are also rechecked on a timer, because nothing else notices a subtask that's
//! stuck behind an indirect dependency.

use super::steps::get_step;
use crate::approval::ApprovalStatus;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{ApprovalRecord, KeyRecord, TaskRecord};
use crate::table::index;
use crate::task::{TaskChanged, TaskStatus};
use crate::time::{Deadline, LeaseMs, NEVER};
use crate::workflow::{ParkTask, StepRecord, StoredKind, letter_name, step_key};

/// The wait that a task is parked in.
///
/// It's stored in a [`KeyRecord`] that expires along with the task's snooze. If anything else wakes the task, the two
/// times stop matching, so the record is ignored until it expires.
struct Parking {
    /// The key of the step's record.
    step_key: String,
    /// How many bytes of the step's targets are subtasks that have finished or can never run.
    offset: usize,
}

impl Parking {
    fn load(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<Option<Self>> {
        if task.status != TaskStatus::Scheduled {
            return Ok(None);
        }

        let stored = txn.get::<KeyRecord>(&wait_key(key))?;
        let current = stored.filter(|record| Some(record.expires) == task.retry_at);
        Ok(current.map(|record| Self {
            step_key: record.key,
            // Starting over is always correct.
            offset: record.digest.parse().unwrap_or(0),
        }))
    }

    fn store(self, txn: &mut Transaction<'_>, key: &str, expires: LeaseMs) -> TransactionResult<()> {
        let record = KeyRecord {
            key: self.step_key,
            digest: self.offset.to_string(),
            expires,
        };
        txn.put(&wait_key(key), &record)
    }

    fn is_for(&self, kind: StoredKind) -> bool {
        self.step_key.split('/').nth(2) == Some(kind.word())
    }
}

fn wait_key(task: &str) -> String {
    KeyKind::Wait.key(task)
}

pub(in crate::machine) fn park(txn: &mut Transaction<'_>, request: ParkTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = task::require_claim(txn, &request.key, request.token)?;
    task::end_claim(txn, &key, &mut task)?;
    task.attempt = task.attempt.saturating_sub(1);
    task.explain(Some(request.note), request.task_reason);
    task.percent = None;

    let step_key = step_key(&task.id, request.kind.word(), &request.name);
    if request.kind == StoredKind::Approval {
        detach_request(txn, &step_key)?;
    }

    let status = check_wait(txn, &key, task, Parking { step_key, offset: 0 })?;
    Ok(TaskChanged { key, status })
}

/// Stops a request from making its worker look as if it were waiting too.
fn detach_request(txn: &mut Transaction<'_>, step_key: &str) -> TransactionResult<()> {
    for key in get_step(txn, step_key)?.unwrap_or_default().targets() {
        if let Some(mut approval) = txn.get::<ApprovalRecord>(key)? {
            approval.session = None;
            txn.put(key, &approval)?;
        }
    }
    Ok(())
}

/// Checks whether a task's wait is over. Returns `false` if the task isn't waiting.
pub(in crate::machine) fn recheck(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<bool> {
    let Some(task) = txn.get::<TaskRecord>(key)? else {
        return Ok(false);
    };
    let Some(parking) = Parking::load(txn, key, &task)? else {
        return Ok(false);
    };
    check_wait(txn, key, task, parking)?;
    Ok(true)
}

/// Makes a waiting task look at all of its subtasks again, because one of them may run after all.
pub(super) fn rewind(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    match txn.get::<KeyRecord>(&wait_key(key))? {
        Some(record) => Parking {
            step_key: record.key,
            offset: 0,
        }
        .store(txn, key, record.expires),
        None => Ok(()),
    }
}

pub(super) fn is_waiting(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<bool> {
    Ok(Parking::load(txn, key, task)?.is_some())
}

/// Returns the deadline of the wait that a task is parked in.
pub(in crate::machine) fn find_deadline(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<Option<Deadline>> {
    let Some(parking) = Parking::load(txn, key, task)? else {
        return Ok(None);
    };
    Ok(get_step(txn, &parking.step_key)?.map(|record| record.deadline()))
}

/// Deletes the record of a task's wait. Returns whether there was one.
pub(super) fn forget_wait(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<bool> {
    txn.delete_if_stored::<KeyRecord>(&wait_key(key))
}

/// Returns a task to the queue if its wait is over, and otherwise makes sure that it will be checked again.
fn check_wait(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    mut parking: Parking,
) -> TransactionResult<TaskStatus> {
    let Some(check_at) = find_next_check(txn, &task.id, &mut parking)? else {
        forget_wait(txn, key)?;
        task.retry_at = None;
        task.set_note(None);
        return task::enqueue(txn, key, task);
    };

    // A check that's already scheduled will do, so that a parent isn't rewritten for each of its subtasks.
    if let Some(scheduled) = task.retry_at.filter(|at| txn.now < *at && *at <= check_at) {
        parking.store(txn, key, scheduled)?;
        return Ok(TaskStatus::Scheduled);
    }

    parking.store(txn, key, check_at)?;
    task.retry_at = Some(check_at);
    task::enqueue(txn, key, task)
}

/// Returns when to check a wait again, or `None` if it's over.
///
/// A missing record ends the wait, which leaves it to the handler to repeat the step or to report the loss.
fn find_next_check(txn: &mut Transaction<'_>, task: &Id, parking: &mut Parking) -> TransactionResult<Option<LeaseMs>> {
    let Some(record) = get_step(txn, &parking.step_key)? else {
        return Ok(None);
    };
    let until = record.deadline().lease_time(&txn.state.clock);
    if until <= txn.now {
        return Ok(None);
    }
    if parking.is_for(StoredKind::Sleep) && record.total > 0 {
        // Every sender checks the wait, so it needs no checks in between.
        let letter = txn.get::<KeyRecord>(&KeyKind::Letter.key(letter_name(task, record.total)))?;
        return Ok(letter.is_none().then(|| until.min(txn.now + limits::DURATION)));
    }
    if parking.is_for(StoredKind::Sleep) && until < NEVER {
        return Ok(Some(until));
    }

    let mut reads = 0;
    for key in record
        .targets
        .get(parking.offset..)
        .unwrap_or_default()
        .split_terminator(',')
    {
        if reads >= limits::WAIT_READS {
            return Ok(Some(txn.now + 1));
        }
        reads += 1;

        let is_open = if parking.is_for(StoredKind::Approval) {
            let approval = txn.get::<ApprovalRecord>(key)?;
            approval.is_some_and(|approval| approval.status == ApprovalStatus::Pending)
        } else {
            may_still_run(txn, key, &mut reads)?
        };
        if is_open {
            return Ok(Some(until.min(recheck_time(txn, &record))));
        }
        parking.offset += key.len() + 1;
    }
    Ok(None)
}

/// Pauses for as long as the wait has lasted, which doubles the pause each time.
fn recheck_time(txn: &Transaction<'_>, record: &StepRecord) -> LeaseMs {
    let waited = txn.wall.saturating_sub(record.at);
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

            let is_earlier_subtask = dependency.key == subtask.key;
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
