//! Completes or fails claimed tasks, either one at a time or several in a `turn` request that also claims the next
//! ones.

use super::claimed::{changed_reply, end_claim, require_claim_by};
use super::dispatch::claim_best;
use super::ending::finish_task;
use super::parked::{park, would_start_cleanup};
use super::placement::enqueue;
use super::retry::{delay_task, record_failure};
use crate::error::{Noun, Refusal};
use crate::machine::audit;
use crate::machine::transaction::{SessionActor, Transaction, TransactionError, TransactionResult};
use crate::record::TaskRecord;
use crate::task::{CompleteTask, EndTask, FailTask, TaskChanged, TaskStatus, TurnTasks, Turned};
use crate::workflow::CallLogRecord;

pub(in crate::machine) fn complete(txn: &mut Transaction<'_>, request: CompleteTask) -> TransactionResult<TaskChanged> {
    let actor = txn.require_actor()?;
    let end = EndTask::Complete(request);
    let (key, task) = find_task_to_end(txn, &actor, &end)?;
    end_task(txn, key, task, end)
}

pub(in crate::machine) fn fail(txn: &mut Transaction<'_>, request: FailTask) -> TransactionResult<TaskChanged> {
    let actor = txn.require_actor()?;
    let end = EndTask::Fail(request);
    let (key, task) = find_task_to_end(txn, &actor, &end)?;
    end_task(txn, key, task, end)
}

/// Completes or fails tasks, and claims the next ones. If all of those were refused, it claims nothing.
pub(in crate::machine) fn turn(txn: &mut Transaction<'_>, request: TurnTasks) -> TransactionResult<Turned> {
    let actor = txn.require_actor()?;
    let ends = end_tasks(txn, &actor, request.ends)?;

    let may_claim = ends.is_empty() || ends.iter().any(Result::is_ok);
    let claims = match &request.claim {
        Some(filter) if may_claim => claim_best(txn, &actor, filter)?,
        _ => Vec::new(),
    };
    Ok(Turned { ends, claims })
}

/// What became of one task in a `turn` request.
type EndReply = Result<TaskChanged, Refusal>;

/// Completes or fails each task. If the actor may not end one of them, the others still go ahead.
fn end_tasks(txn: &mut Transaction<'_>, actor: &SessionActor, ends: Vec<EndTask>) -> TransactionResult<Vec<EndReply>> {
    let mut replies = Vec::with_capacity(ends.len());
    // The call's blobs are the results, in the same order as the completions.
    let mut blob_index = 0;

    for end in ends {
        let has_blob = matches!(&end, EndTask::Complete(completion) if completion.has_result);
        let reply = match find_task_to_end(txn, actor, &end) {
            Ok((key, task)) => Ok(end_task(txn, key, task, end)?),
            // Nothing has changed for this task yet, so its refusal needn't undo the whole transaction.
            Err(TransactionError::Refused(refusal)) => Err(refusal),
            Err(error) => return Err(error),
        };

        if has_blob {
            if reply.is_err() {
                txn.refused_blobs.insert(blob_index);
            }
            blob_index += 1;
        }
        replies.push(reply);
    }
    Ok(replies)
}

/// Completes or fails a task that [`find_task_to_end`] has returned.
fn end_task(txn: &mut Transaction<'_>, key: String, task: TaskRecord, end: EndTask) -> TransactionResult<TaskChanged> {
    let status = match end {
        EndTask::Complete(request) => complete_task(txn, &key, task, &request)?,
        EndTask::Fail(request) => fail_task(txn, &key, task, request)?,
    };
    Ok(changed_reply(key, status))
}

/// Finds the task to complete or fail, provided that the acting session may do so. It doesn't change anything.
fn find_task_to_end(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    end: &EndTask,
) -> TransactionResult<(String, TaskRecord)> {
    match end {
        EndTask::Fail(request) => require_claim_by(txn, actor, &request.key, request.token),
        EndTask::Complete(request) => {
            let (key, task) = require_claim_by(txn, actor, &request.key, request.token)?;
            // The result is stored under the ID.
            if task.id != request.id {
                return Err(Refusal::NotFound {
                    noun: Noun::Task,
                    id: request.id.as_str().to_owned(),
                }
                .into());
            }
            Ok((key, task))
        }
    }
}

fn complete_task(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    request: &CompleteTask,
) -> TransactionResult<TaskStatus> {
    task.has_result = request.has_result.then_some(true);
    task.is_result_lost = request.is_result_lost.then_some(true);
    finish_task(txn, key, task, TaskStatus::Completed)?;
    Ok(TaskStatus::Completed)
}

/// Schedules a retry after a backoff if the failure is retryable and attempts remain. Otherwise the task is finished.
fn fail_task(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    request: FailTask,
) -> TransactionResult<TaskStatus> {
    // Do this before the claim ends, because the record names its agent.
    record_failure(txn, key, &mut task, &request.reason, false)?;
    task.error = Some(request.reason);
    if request.is_refusal && would_start_cleanup(txn, &task)? {
        return park(txn, key, task);
    }

    let log = txn.get_typed::<CallLogRecord>(task.id.as_str())?;
    let attempts = log.map_or(task.attempt, |log| log.counted_attempts(task.attempt));
    if request.retry && attempts < task.max_attempts {
        let pause = task.backoff.unwrap_or_default().pause(attempts, request.chance);
        end_claim(txn, key, &mut task)?;
        delay_task(txn, &mut task, pause.max(request.min_delay.unwrap_or(0)));
        return enqueue(txn, key, task);
    }

    let status = if request.retry {
        TaskStatus::Dead
    } else {
        TaskStatus::Failed
    };
    finish_task(txn, key, task, status)?;
    audit::append_entry(txn, request.audit)?;
    Ok(status)
}
