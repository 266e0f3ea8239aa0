//! The rules for workflows. [`steps`] and [`call_log`] store what a task has done, [`waits`] decides when a waiting
//! task continues, and [`cancellation`] stops what it has started.
//!
//! Apart from saving an `enqueue`, the rules for tasks and approvals don't call these. They leave a [`Cue`], which is handled later in the same
//! transaction.

mod call_log;
mod cancellation;
mod messages;
mod steps;
mod waits;

pub(super) use call_log::{delete_call_log, log};
pub(super) use cancellation::withdraw;
pub(super) use messages::{delete_messages, send};
pub(super) use steps::{delete_step, discard, forget_steps, save, save_enqueue, save_many};
pub(super) use waits::{check_wait, park};

use crate::approval::ApprovalRef;
use crate::error::{Noun, Refusal};
use crate::ids::Id;
use crate::machine::task::Source;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::machine::{approval, task};
use crate::record::TaskRecord;
use crate::task::{Created, CreatedTask, TaskChanged, TaskStatus};
use crate::time::NEVER;
use crate::workflow::{
    AskApproval, CallLogRecord, Origin, RETRY_KIND, RedoStep, RestartTask, SetState, SpawnSubtasks, StepRecord,
    StoredKind, WaitRecord, step_key, steps_of, wait_key,
};

pub(super) fn ask(txn: &mut Transaction<'_>, request: AskApproval) -> TransactionResult<ApprovalRef> {
    let (key, task) = task::require_claim(txn, &request.key, request.token)?;
    steps::record_history(txn, &key, &task)?;
    let requested_by = txn.require_principal()?;
    let (step, mut request) = (request.step, request.approval);

    let name = step.as_ref().unwrap_or(&request.action_type);
    let record_key = step_key(&task.id, StoredKind::Approval.word(), name);
    cancellation::cancel_request(txn, &record_key)?;
    txn.delete_if_stored::<WaitRecord>(&wait_key(&key, StoredKind::Approval.word(), name))?;
    waits::follow_targets(txn, &key, &task, StoredKind::Approval, name)?;

    request.key = None;
    let reply = approval::insert(txn, request, requested_by, Some(key.clone()), step)?;

    let record = StepRecord {
        targets: format!("{},", reply.key),
        ..StepRecord::default()
    };
    steps::put_step(txn, &key, &task.id, &record_key, record)?;
    Ok(reply)
}

pub(super) fn spawn(txn: &mut Transaction<'_>, request: SpawnSubtasks) -> TransactionResult<Created> {
    let (key, task) = task::require_claim(txn, &request.key, request.token)?;
    let created_by = txn.require_principal()?;
    let origin = Origin {
        task: &key,
        step: &request.name,
    };

    let record_key = step_key(&task.id, StoredKind::Subtasks.word(), &request.name);
    let record = txn.get::<StepRecord>(&record_key)?;
    let Some(mut record) = record.filter(|record| record.targets().next_back() == request.after.as_deref()) else {
        return Err(Refusal::WrongState {
            noun: Noun::Task,
            id: key,
            actual: "missing its latest subtasks".to_owned(),
            expected: "up to date".to_owned(),
        }
        .into());
    };

    // A subtask may have been cleaned up since its parent was retried.
    let log = txn.get_typed::<CallLogRecord>(task.id.as_str())?;
    let resume = log.is_some_and(|log| log.is_resumed);
    for key in &request.retry {
        if let Some(subtask) = txn.get::<TaskRecord>(key)?
            && subtask.facts().origin() == Some(origin)
            && subtask.status.is_retriable()
            && (resume || task::find_undone(txn, key, &subtask)?.is_none())
        {
            task::requeue(txn, key, subtask, resume)?;
        }
    }

    let mut all_options = request.options.into_iter();
    let mut items = Vec::with_capacity(request.tasks.len());
    for mut new in request.tasks {
        new.resolve_delay(txn.wall);
        let mut options = all_options.next().unwrap_or_default();
        options.trace_context = options.trace_context.or(task.trace_context.clone());
        task::choose_companion(task.membership.as_ref(), &mut options);

        let key = task::insert(txn, new, options, &created_by, Source::Step(origin))?;
        record.targets += &format!("{key},");
        items.push(CreatedTask::new(key, false));
    }

    txn.put(&record_key, &record)?;
    if !items.is_empty() {
        waits::revive_wait(txn, &wait_key(&key, StoredKind::Subtasks.word(), &request.name), false)?;
    }
    Ok(Created { items })
}

pub(super) fn state(txn: &mut Transaction<'_>, request: SetState) -> TransactionResult<TaskChanged> {
    let (key, mut task) = task::require_claim(txn, request.id.as_str(), request.token)?;
    if task.state_id.as_ref() != Some(&request.blob) {
        delete_state(txn, &mut task);
    }
    task.state_id = Some(request.blob);
    task.status = TaskStatus::InProgress;
    txn.put(&key, &task)?;

    let status = task.status;
    Ok(TaskChanged { key, status })
}

fn delete_state(txn: &mut Transaction<'_>, task: &mut TaskRecord) {
    if let Some(name) = task.state_blob() {
        txn.delete_named_blob(name);
    }
    task.state_id = None;
}

pub(super) fn restart(txn: &mut Transaction<'_>, request: RestartTask) -> TransactionResult<TaskChanged> {
    start_over(txn, &request.key, &[]).map(|(_, changed)| changed)
}

pub(super) fn redo(txn: &mut Transaction<'_>, request: RedoStep) -> TransactionResult<TaskChanged> {
    let earlier = txn.get_typed::<CallLogRecord>(request.id.as_str())?;
    let (id, changed) = start_over(txn, request.id.as_str(), &request.keep)?;
    let log = CallLogRecord {
        blob: request.blob.to_string(),
        // Otherwise, the retry would reopen the last call that's left.
        ended_by: vec![request.name],
        has_stream: earlier.is_some_and(|log| log.has_stream),
        ..CallLogRecord::default()
    };
    txn.put_typed(id.as_str(), &log, NEVER)?;
    Ok(changed)
}

/// Retries a task without its call log, and with only the steps that are named in `keep`. Returns its full ID too.
fn start_over(txn: &mut Transaction<'_>, typed_id: &str, keep: &[String]) -> TransactionResult<(Id, TaskChanged)> {
    txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, typed_id, |record| &record.id)?;
    if !task.status.is_retriable() && !task.facts().is_parked() && task.wait.is_none() {
        return Err(task::wrong_state(
            &key,
            task.status,
            "waiting, failed, cancelled or dead",
        ));
    }
    task::require_latest(txn, &key, &task)?;

    // The handler may build idempotency keys from its task's ID, and a service would still know the old ones.
    let log = txn.get_typed(task.id.as_str())?.unwrap_or_default();
    if keep.is_empty() && (task::may_be_undone(&task, &log) || task::find_undone(txn, &key, &task)?.is_some()) {
        let length = task.renewed_id.as_ref().unwrap_or(&key).len() + 1;
        task.renewed_id = Some(task.id.as_str().chars().take(length).collect());
    }

    cancellation::cancel_outstanding(txn, &key, &task.id, "restarted", keep)?;
    forget_steps(txn, &key, &task.id, keep)?;
    delete_call_log(txn, &task.id)?;
    task::outdate_run(txn, &key)?;

    let id = task.id.clone();
    task.retry_at = None;
    if keep.is_empty() {
        delete_state(txn, &mut task);
        (task.progress, task.percent) = (None, None);
    }
    // A retry from a step gets a new call log.
    task.has_history = Some(true);
    let status = task::requeue(txn, &key, task, false)?;
    Ok((id, TaskChanged { key, status }))
}

/// Handles the cues that the other rules have left, and any that this leads to.
pub(super) fn follow_cues(txn: &mut Transaction<'_>) -> TransactionResult<()> {
    while let Some((cue, key)) = txn.work.cues.pop_front() {
        // The rule may have added a claim to a wait queue that was empty.
        txn.work.empty_queues.clear();

        match cue {
            Cue::TargetEnded => check_wait(txn, &key)?,
            Cue::TargetRevived => waits::revive_wait(txn, &key, true)?,
            Cue::Superseded => task::supersede_if_failed(txn, &key, "system")?,
            Cue::Abandoned => {
                if let Some(task) = txn.get::<TaskRecord>(&key)?.filter(|task| task.has_history.is_some()) {
                    cancellation::cancel_outstanding(txn, &key, &task.id, task.status.word(), &[])?;
                }
            }
            Cue::Retried { resume } => {
                if let Some(task) = txn.get(&key)? {
                    record_retry(txn, &key, &task, resume)?;
                }
            }
            Cue::ChatEnded => {
                if let Some(task) = txn.get(&key)? {
                    messages::pass_on_unread(txn, &key, &task)?;
                }
            }
        }
    }
    Ok(())
}

/// Records a manual retry among a task's steps, so that its handler repeats a wait that went badly.
fn record_retry(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord, resume: bool) -> TransactionResult<()> {
    txn.work
        .cue_wait(Cue::TargetRevived, StoredKind::Subtasks, task.facts().origin());
    call_log::reopen_calls(txn, &task.id, resume)?;
    if txn.scan(&steps_of(&task.id), 1)?.is_empty() {
        return Ok(());
    }

    // The task needs its subtasks again.
    cancellation::stop_cancelling(txn, key)?;
    steps::put_step(
        txn,
        key,
        &task.id,
        &step_key(&task.id, RETRY_KIND, ""),
        StepRecord::default(),
    )
}
