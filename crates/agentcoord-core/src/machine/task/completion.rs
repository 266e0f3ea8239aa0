//! Completes or fails claimed tasks, either one at a time or several in a `turn` request that also claims the next
//! ones.

use super::claimed::{changed_reply, end_claim, require_claim_by};
use super::dependency::finish_task;
use super::dispatch::claim_best;
use super::placement::enqueue;
use super::retry::{delay_task, record_failure};
use crate::error::{Noun, Refusal};
use crate::machine::audit;
use crate::machine::step::{SessionActor, Step, StepError, StepResult};
use crate::record::TaskRecord;
use crate::task::{CompleteTask, EndTask, FailTask, TaskChanged, TaskStatus, TurnTasks, Turned};
use crate::workflow::CallLogRecord;

pub(in crate::machine) fn complete(step: &mut Step<'_>, request: CompleteTask) -> StepResult<TaskChanged> {
    let actor = step.require_actor()?;
    let end = EndTask::Complete(request);
    let (key, task) = find_task_to_end(step, &actor, &end)?;
    end_task(step, key, task, end)
}

pub(in crate::machine) fn fail(step: &mut Step<'_>, request: FailTask) -> StepResult<TaskChanged> {
    let actor = step.require_actor()?;
    let end = EndTask::Fail(request);
    let (key, task) = find_task_to_end(step, &actor, &end)?;
    end_task(step, key, task, end)
}

/// Completes or fails tasks, and claims the next ones. If all of those were refused, it claims nothing.
pub(in crate::machine) fn turn(step: &mut Step<'_>, request: TurnTasks) -> StepResult<Turned> {
    let actor = step.require_actor()?;
    let ends = end_tasks(step, &actor, request.ends)?;

    let may_claim = ends.is_empty() || ends.iter().any(Result::is_ok);
    let claims = match &request.claim {
        Some(filter) if may_claim => claim_best(step, &actor, filter)?,
        _ => Vec::new(),
    };
    Ok(Turned { ends, claims })
}

/// What became of one task in a `turn` request.
type EndReply = Result<TaskChanged, Refusal>;

/// Completes or fails each task. If the actor may not end one of them, the others still go ahead.
fn end_tasks(step: &mut Step<'_>, actor: &SessionActor, ends: Vec<EndTask>) -> StepResult<Vec<EndReply>> {
    let mut replies = Vec::with_capacity(ends.len());
    // The call's blobs are the results, in the same order as the completions.
    let mut blob_index = 0;

    for end in ends {
        let has_blob = matches!(&end, EndTask::Complete(completion) if completion.has_result);
        let reply = match find_task_to_end(step, actor, &end) {
            Ok((key, task)) => Ok(end_task(step, key, task, end)?),
            // Nothing has changed for this task yet, so its refusal needn't undo the whole step.
            Err(StepError::Refused(refusal)) => Err(refusal),
            Err(error) => return Err(error),
        };

        if has_blob {
            if reply.is_err() {
                step.refused_blobs.insert(blob_index);
            }
            blob_index += 1;
        }
        replies.push(reply);
    }
    Ok(replies)
}

/// Completes or fails a task that [`find_task_to_end`] has returned.
fn end_task(step: &mut Step<'_>, key: String, task: TaskRecord, end: EndTask) -> StepResult<TaskChanged> {
    let status = match end {
        EndTask::Complete(request) => complete_task(step, &key, task, &request)?,
        EndTask::Fail(request) => fail_task(step, &key, task, request)?,
    };
    Ok(changed_reply(key, status))
}

/// Finds the task to complete or fail, provided that the acting session may do so. It doesn't change anything.
fn find_task_to_end(step: &mut Step<'_>, actor: &SessionActor, end: &EndTask) -> StepResult<(String, TaskRecord)> {
    match end {
        EndTask::Fail(request) => require_claim_by(step, actor, &request.key, request.token),
        EndTask::Complete(request) => {
            let (key, task) = require_claim_by(step, actor, &request.key, request.token)?;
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
    step: &mut Step<'_>,
    key: &str,
    mut task: TaskRecord,
    request: &CompleteTask,
) -> StepResult<TaskStatus> {
    task.has_result = request.has_result.then_some(true);
    finish_task(step, key, task, TaskStatus::Completed)?;
    Ok(TaskStatus::Completed)
}

/// Schedules a retry after a backoff if the failure is retryable and attempts remain. Otherwise the task is finished.
fn fail_task(step: &mut Step<'_>, key: &str, mut task: TaskRecord, request: FailTask) -> StepResult<TaskStatus> {
    // Do this before the claim ends, because the record names its agent.
    record_failure(step, key, &mut task, &request.reason, false)?;
    task.error = Some(request.reason);

    let log = step.get_typed::<CallLogRecord>(task.id.as_str())?;
    let attempts = log.map_or(task.attempt, |log| log.counted_attempts(task.attempt));
    if request.retry && attempts < task.max_attempts {
        let pause = task.backoff.unwrap_or_default().pause(attempts, request.chance);
        end_claim(step, key, &mut task)?;
        delay_task(step, key, &mut task, pause)?;
        return enqueue(step, key, task);
    }

    let status = if request.retry {
        TaskStatus::Dead
    } else {
        TaskStatus::Failed
    };
    finish_task(step, key, task, status)?;
    audit::append_entry(step, request.audit)?;
    Ok(status)
}
