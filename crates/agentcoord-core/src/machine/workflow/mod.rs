//! The rules for workflows. [`steps`] and [`call_log`] store what a task has done, [`waits`] decides when a waiting
//! task continues, and [`cancellation`] stops what it has started.
//!
//! The rules for tasks and approvals don't call these. They leave a [`Cue`], which is handled later in the same step.

mod call_log;
mod cancellation;
mod messages;
mod steps;
mod waits;

pub(super) use call_log::{delete_call_log, log};
pub(super) use cancellation::continue_cancelling;
pub(super) use messages::{delete_messages, send};
pub(super) use steps::{delete_step, save};
pub(super) use waits::{find_deadline, park, recheck};

use crate::approval::ApprovalRef;
use crate::error::{Noun, Refusal};
use crate::ids::Id;
use crate::machine::step::{Step, StepResult};
use crate::machine::work::Cue;
use crate::machine::{approval, task};
use crate::record::TaskRecord;
use crate::task::{Created, CreatedTask, TaskChanged};
use crate::time::NEVER;
use crate::workflow::{
    AskApproval, CallLogRecord, Origin, RETRY_KIND, RedoStep, RestartTask, SpawnBatch, StepKind, StepRecord, step_key,
    steps_of,
};

pub(super) fn ask(step: &mut Step<'_>, request: AskApproval) -> StepResult<ApprovalRef> {
    let (key, task) = task::require_claim(step, &request.key, request.token)?;
    let requested_by = step.require_principal()?;
    let mut request = request.approval;

    let record_key = step_key(&task.id, StepKind::Approval.word(), &request.action_type);
    cancellation::cancel_request(step, &record_key)?;

    let origin = Origin {
        task: &key,
        step: &request.action_type,
    };
    request.key = Some(origin.to_key());
    let reply = approval::insert(step, request, requested_by)?;

    let record = StepRecord {
        targets: format!("{},", reply.key),
        until: NEVER,
        ..StepRecord::default()
    };
    steps::put_step(step, &task.id, &record_key, record)?;
    Ok(reply)
}

pub(super) fn spawn(step: &mut Step<'_>, request: SpawnBatch) -> StepResult<Created> {
    let SpawnBatch {
        spawn: request,
        options,
    } = request;
    let (key, task) = task::require_claim(step, &request.key, request.token)?;
    let created_by = step.require_principal()?;
    let origin = Some(
        Origin {
            task: &key,
            step: &request.name,
        }
        .to_key(),
    );

    let record_key = step_key(&task.id, StepKind::Subtasks.word(), &request.name);
    let record = steps::get_step(step, &record_key)?;
    let Some(mut record) = record.filter(|record| record.targets().next_back() == request.after.as_deref()) else {
        return Err(Refusal::WrongState {
            noun: Noun::Task,
            id: key,
            actual: "missing its latest subtasks".to_owned(),
            expected: "up to date".to_owned(),
        }
        .into());
    };

    for key in &request.retry {
        if let Some(subtask) = step.get::<TaskRecord>(key)?
            && subtask.key == origin
            && subtask.status.is_retriable()
        {
            task::requeue(step, key, subtask)?;
        }
    }

    let mut items = Vec::with_capacity(request.tasks.len());
    for (index, mut new) in request.tasks.into_iter().enumerate() {
        new.key.clone_from(&origin);
        let key = task::insert(step, new, options.get(index), &created_by)?;
        record.targets += &format!("{key},");
        items.push(CreatedTask { key, duplicate: false });
    }

    step.put(&record_key, &record.encode())?;
    Ok(Created { items })
}

pub(super) fn restart(step: &mut Step<'_>, request: RestartTask) -> StepResult<TaskChanged> {
    start_over(step, &request.key, &[]).map(|(_, changed)| changed)
}

pub(super) fn redo(step: &mut Step<'_>, request: RedoStep) -> StepResult<TaskChanged> {
    let (id, changed) = start_over(step, request.id.as_str(), &request.keep)?;
    let log = CallLogRecord {
        blob: request.blob.to_string(),
        // Otherwise, the retry would reopen the last call that's left.
        ended_by: vec![request.name],
        ..CallLogRecord::default()
    };
    step.put_typed(id.as_str(), &log, NEVER)?;
    Ok(changed)
}

/// Retries a task without its call log, and with only the steps that are named in `keep`. Returns its full ID too.
fn start_over(step: &mut Step<'_>, typed_id: &str, keep: &[String]) -> StepResult<(Id, TaskChanged)> {
    step.require_principal()?;
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, typed_id, |record| &record.id)?;
    if !task.status.is_retriable() && !waits::is_waiting(step, &key, &task)? {
        return Err(task::wrong_state(
            &key,
            task.status,
            "waiting, failed, cancelled or dead",
        ));
    }

    waits::forget_wait(step, &key)?;
    cancellation::cancel_outstanding(step, &key, &task.id, "restarted", keep)?;
    // These go all at once, however many there are, or an ordinary retry could continue from half of them.
    for entry in steps::list_except(step, &steps_of(&task.id), keep)? {
        delete_step(step, &task.id, entry.key())?;
    }
    delete_call_log(step, &task.id)?;

    let id = task.id.clone();
    task.retry_at = None;
    let status = task::requeue(step, &key, task)?;
    Ok((id, TaskChanged { key, status }))
}

/// Handles the cues that the other rules have left, and any that this leads to.
pub(super) fn follow_cues(step: &mut Step<'_>) -> StepResult<()> {
    while let Some((cue, key)) = step.work.cues.pop_front() {
        let Some(task) = step.get::<TaskRecord>(&key)? else {
            continue;
        };
        // The rule may have added a claim to a wait queue that was empty.
        step.work.empty_queues.clear();

        match cue {
            Cue::TargetEnded => recheck(step, &key).map(drop)?,
            Cue::TargetRevived => waits::rewind(step, &key)?,
            Cue::Abandoned => abandon(step, &key, task)?,
            Cue::Retried => record_retry(step, &key, &task)?,
        }
    }
    Ok(())
}

fn abandon(step: &mut Step<'_>, key: &str, mut task: TaskRecord) -> StepResult<()> {
    // The note says what it was waiting for. A task that was completed by hand may have been given another.
    if waits::forget_wait(step, key)? && task.status.is_retriable() {
        task.note = None;
        step.put(key, &task)?;
    }
    cancellation::cancel_outstanding(step, key, &task.id, task.status.word(), &[])
}

/// Records a manual retry among a task's steps, so that its handler repeats a wait that went badly.
fn record_retry(step: &mut Step<'_>, key: &str, task: &TaskRecord) -> StepResult<()> {
    if let Some(origin) = task.facts().origin() {
        waits::rewind(step, origin.task)?;
    }
    call_log::reopen_calls(step, &task.id)?;
    if step.scan(&steps_of(&task.id), 1)?.is_empty() {
        return Ok(());
    }

    // The task needs its subtasks again.
    cancellation::stop_cancelling(step, key)?;
    steps::put_step(
        step,
        &task.id,
        &step_key(&task.id, RETRY_KIND, ""),
        StepRecord::default(),
    )
}
