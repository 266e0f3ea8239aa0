//! Completes or fails claimed tasks, either one at a time or several in a `turn` request that also claims the next
//! ones.

use super::claimed::{changed, free, owned_by};
use super::dependency::finish;
use super::dispatch::{claim_best, enqueue};
use super::retry::record_failure;
use crate::error::{Noun, Refusal};
use crate::machine::audit;
use crate::machine::step::{Acting, Ruled, Step, Stop};
use crate::record::TaskRecord;
use crate::task::{CompleteTask, EndTask, FailTask, TaskChanged, TaskStatus, TurnTasks, Turned};

pub(in crate::machine) fn complete(step: &mut Step<'_>, body: CompleteTask) -> Ruled<TaskChanged> {
    let acting = step.acting()?;
    end(step, &acting, EndTask::Complete(body))?.map_err(Stop::Refused)
}

pub(in crate::machine) fn fail(step: &mut Step<'_>, body: FailTask) -> Ruled<TaskChanged> {
    let acting = step.acting()?;
    end(step, &acting, EndTask::Fail(body))?.map_err(Stop::Refused)
}

/// Completes or fails tasks, and claims the next ones. If all of those were refused, it claims nothing.
pub(in crate::machine) fn turn(step: &mut Step<'_>, body: TurnTasks) -> Ruled<Turned> {
    let acting = step.acting()?;
    let mut ends = Vec::with_capacity(body.ends.len());
    // The call's blobs are the results, in the same order as the completions.
    let mut blobs = 0;
    for one in body.ends {
        let has_blob = matches!(&one, EndTask::Complete(body) if body.has_result);
        let ended = end(step, &acting, one)?;
        if has_blob {
            if ended.is_err() {
                step.refused_blobs.insert(blobs);
            }
            blobs += 1;
        }
        ends.push(ended);
    }
    let may_claim = ends.is_empty() || ends.iter().any(Result::is_ok);
    let claims = match body.claim.filter(|_| may_claim) {
        Some(wish) => claim_best(step, &acting, &wish)?,
        None => Vec::new(),
    };
    Ok(Turned { ends, claims })
}

/// Completes or fails a claimed task. A refusal that only affects this task is returned as a value, since nothing has
/// changed at that point.
fn end(step: &mut Step<'_>, acting: &Acting, end: EndTask) -> Ruled<Result<TaskChanged, Refusal>> {
    let (key, task) = match task_to_end(step, acting, &end) {
        Ok(found) => found,
        Err(Stop::Refused(refusal)) => return Ok(Err(refusal)),
        Err(failed) => return Err(failed),
    };
    let status = match end {
        EndTask::Complete(body) => complete_task(step, &key, task, &body)?,
        EndTask::Fail(body) => fail_task(step, &key, task, body)?,
    };
    Ok(Ok(changed(key, status)))
}

/// Finds the task to complete or fail, provided that the acting session may do so. It doesn't change anything.
fn task_to_end(step: &mut Step<'_>, acting: &Acting, end: &EndTask) -> Ruled<(String, TaskRecord)> {
    match end {
        EndTask::Fail(body) => owned_by(step, acting, &body.key, body.token),
        EndTask::Complete(body) => {
            let (key, task) = owned_by(step, acting, &body.key, body.token)?;
            // The result is stored under the ID.
            if task.id != body.id {
                return Err(Refusal::NotFound {
                    noun: Noun::Task,
                    id: body.id.as_str().to_owned(),
                }
                .into());
            }
            Ok((key, task))
        }
    }
}

fn complete_task(step: &mut Step<'_>, key: &str, mut task: TaskRecord, body: &CompleteTask) -> Ruled<TaskStatus> {
    task.has_result = body.has_result.then_some(true);
    finish(step, key, task, TaskStatus::Completed)?;
    Ok(TaskStatus::Completed)
}

/// Schedules a retry after a backoff if the failure is retryable and attempts remain. Otherwise the task is finished.
fn fail_task(step: &mut Step<'_>, key: &str, mut task: TaskRecord, body: FailTask) -> Ruled<TaskStatus> {
    // Do this before the claim ends, because the record names its agent.
    record_failure(step, key, &mut task, &body.reason, false)?;
    task.error = Some(body.reason);
    if body.retry && task.attempt < task.max_attempts {
        let pause = task.backoff.unwrap_or_default().pause(task.attempt, body.chance);
        free(step, key, &mut task)?;
        task.retry_at = Some(step.now + pause);
        return enqueue(step, key, task);
    }
    let status = if body.retry {
        TaskStatus::Dead
    } else {
        TaskStatus::Failed
    };
    finish(step, key, task, status)?;
    audit::record(step, body.audit)?;
    Ok(status)
}
