//! Completes or fails claimed tasks, either one at a time or several in a `turn` request that also claims the next
//! ones.

use super::claimed::{changed_reply, end_claim, require_claim_by};
use super::dependency::finish_task;
use super::dispatch::{claim_best, enqueue};
use super::retry::record_failure;
use crate::error::{Noun, Refusal};
use crate::machine::audit;
use crate::machine::step::{SessionActor, Step, StepError, StepResult};
use crate::record::TaskRecord;
use crate::task::{CompleteTask, EndTask, FailTask, TaskChanged, TaskStatus, TurnTasks, Turned};

pub(in crate::machine) fn complete(step: &mut Step<'_>, request: CompleteTask) -> StepResult<TaskChanged> {
    let actor = step.require_actor()?;
    end_task(step, &actor, EndTask::Complete(request))?.map_err(StepError::Refused)
}

pub(in crate::machine) fn fail(step: &mut Step<'_>, request: FailTask) -> StepResult<TaskChanged> {
    let actor = step.require_actor()?;
    end_task(step, &actor, EndTask::Fail(request))?.map_err(StepError::Refused)
}

/// Completes or fails tasks, and claims the next ones. If all of those were refused, it claims nothing.
pub(in crate::machine) fn turn(step: &mut Step<'_>, request: TurnTasks) -> StepResult<Turned> {
    let actor = step.require_actor()?;

    let mut ends = Vec::with_capacity(request.ends.len());
    // The call's blobs are the results, in the same order as the completions.
    let mut blob_index = 0;
    for outcome in request.ends {
        let has_blob = matches!(&outcome, EndTask::Complete(completion) if completion.has_result);
        let ended = end_task(step, &actor, outcome)?;

        if has_blob {
            if ended.is_err() {
                step.refused_blobs.insert(blob_index);
            }
            blob_index += 1;
        }
        ends.push(ended);
    }

    let may_claim = ends.is_empty() || ends.iter().any(Result::is_ok);
    let claims = match &request.claim {
        Some(filter) if may_claim => claim_best(step, &actor, filter)?,
        _ => Vec::new(),
    };
    Ok(Turned { ends, claims })
}

/// Completes or fails a claimed task. A refusal that only affects this task is returned as a value, since nothing has
/// changed at that point.
fn end_task(step: &mut Step<'_>, actor: &SessionActor, end: EndTask) -> StepResult<Result<TaskChanged, Refusal>> {
    let (key, task) = match find_task_to_end(step, actor, &end) {
        Ok(found) => found,
        Err(StepError::Refused(refusal)) => return Ok(Err(refusal)),
        Err(error) => return Err(error),
    };

    let status = match end {
        EndTask::Complete(request) => complete_task(step, &key, task, &request)?,
        EndTask::Fail(request) => fail_task(step, &key, task, request)?,
    };
    Ok(Ok(changed_reply(key, status)))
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

    if request.retry && task.attempt < task.max_attempts {
        let pause = task.backoff.unwrap_or_default().pause(task.attempt, request.chance);
        end_claim(step, key, &mut task)?;
        task.retry_at = Some(step.now + pause);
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
