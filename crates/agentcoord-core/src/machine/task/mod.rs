//! The rules for the task queue, covering a task's whole lifecycle. [`dispatch`] matches tasks with claims, [`choice`]
//! picks the tasks that a claim takes, [`assign`] lets people reassign tasks, [`completion`] completes or fails them,
//! [`retry`] handles lost attempts, and [`dependency`] handles tasks that wait for others. [`placement`] decides
//! where a task waits, which is in a [`line`](mod@line) if its [`group`] is full or it has been [`paused`].
//! [`cancelling`] cancels one task or many, as [`replacing`] does, and a [`cleanup`] follows one that hasn't completed.
//! A [`rerun`] merges into the task that had its key, or becomes its [`successor`]. A task whose replay has refused a
//! call may be [`parked`], and [`unsafe_retry`] keeps a retry from building on undone work.
//! Whatever follows a cancelled run waits while that's still [`stopping`].

mod assign;
mod cancel_lists;
mod cancelling;
mod choice;
mod claimed;
mod cleanup;
mod completion;
mod dependency;
mod dispatch;
mod edit;
mod ending;
mod group;
mod keys;
mod line;
mod lineage;
mod parked;
mod paused;
mod pausing;
mod placement;
mod replacing;
mod rerun;
mod retry;
mod stopping;
mod successor;
mod unsafe_retry;
mod wait_queues;

pub(super) use assign::assign;
pub(super) use cancelling::{cancel, cancel_list, cancel_many, continue_cancelling};
use claimed::{changed_reply, stale_claim};
pub(super) use claimed::{end_claim, require_claim, wrong_state};
pub(super) use cleanup::{
    choose_id, is_needed_by_cleanup, list_unfinished as list_unfinished_cleanups, require_stopping_claim,
};
pub(super) use completion::{complete, fail, turn};
pub(super) use dependency::update_dependents;
pub(super) use dispatch::{claim, confirm, remove_waiter, time_out_waiter, withdraw};
use dispatch::{hand_over_task, make_ready, suspend_waiter};
pub(super) use edit::edit;
use ending::finish_task;
pub(super) use group::choose_companion;
pub(super) use keys::{expire_key, find_holder, release_key};
pub(super) use pausing::{pause, resume, sweep, sweep_tag};
pub(super) use placement::enqueue;
use placement::leave_line;
pub(super) use rerun::{delete_texts, supersede_if_failed};
use retry::delay_task;
pub(super) use retry::{handle_crash, may_be_to_blame, redrive, requeue};
pub(super) use stopping::outdate_run;
pub(super) use successor::has_unfinished_predecessor;
pub(super) use unsafe_retry::{find_undone, may_be_undone, require_latest};

use crate::error::Noun;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::machine::{lock, workflow};
use crate::record::{KeyRecord, StepRecord, TaskRecord};
use crate::task::TIMED_OUT;
use crate::task::facts::Origin;
use crate::task::{
    CreateTasks, Created, CreatedTask, DelegateTask, ExtendTask, NewTask, ProgressTask, ProlongTask, Prolonged,
    ReleaseTask, SettleTask, SnoozeTask, StartTask, StoppingRun, TaskChanged, TaskOptions, TaskStatus, VacateTask,
    WakeTask,
};

pub(super) fn create(txn: &mut Transaction<'_>, request: CreateTasks) -> TransactionResult<Created> {
    let created_by = txn.require_principal()?;
    // This comes first, because the new task may replace the one whose handler is enqueuing it.
    let step_key = request
        .step
        .map(|step| workflow::save_enqueue(txn, *step))
        .transpose()?;

    let mut items = Vec::with_capacity(request.tasks.len());
    let mut options = request.options.into_iter();
    let mut blobs = 0..0;
    for task in request.tasks {
        blobs = blobs.end..blobs.end + usize::from(task.has_description) + usize::from(task.input_size.is_some());
        let options = options.next().unwrap_or_default();
        items.push(create_task(
            txn,
            task,
            options,
            &created_by,
            request.guards_old_keys,
            blobs.clone(),
        )?);
    }

    if let Some((step_key, created)) = step_key.zip(items.first())
        && let Some(mut step) = txn.get::<StepRecord>(&step_key)?
    {
        step.targets = format!("{},", created.key);
        txn.put(&step_key, &step)?;
    }
    Ok(Created { items })
}

/// `blobs` has the positions of the task's blobs among the call's.
pub(super) fn create_task(
    txn: &mut Transaction<'_>,
    mut new: NewTask,
    options: TaskOptions,
    created_by: &str,
    guards_old_keys: bool,
    blobs: std::ops::Range<usize>,
) -> TransactionResult<CreatedTask> {
    new.resolve_delay(txn.wall);
    let queues = options.queue_rerun;
    let reruns = queues || options.rerun;
    let holder = match &new.key {
        Some(name) if reruns => rerun::free_key(txn, name, queues, created_by)?,
        _ => None,
    };

    let idempotency_key = new.key.as_deref().map(|key| KeyKind::TaskKey.key(key));
    if let Some(existing) = keys::find_by_key(txn, &new, guards_old_keys)? {
        txn.refused_blobs.extend(blobs);
        return Ok(CreatedTask::new(existing.key, true));
    }

    let digest = new.digest.clone();
    let (key, duplicate) = match holder {
        Some(holder) if queues && rerun::merge(txn, &holder, &mut new, &options, created_by)? => (holder, true),
        Some(holder) => (insert(txn, new, options, created_by, Source::Rerun(&holder))?, false),
        None => (insert(txn, new, options, created_by, Source::Request)?, false),
    };
    txn.put_key_record(idempotency_key, key.clone(), digest, limits::KEY_TTL)?;
    Ok(CreatedTask::new(key, duplicate))
}

/// Where a new task comes from.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Request,
    /// It takes the key of the task with this short ID.
    Rerun(&'a str),
    Step(Origin<'a>),
}

/// Stores a new task, whether or not its idempotency key has been used before. Returns its short ID.
pub(super) fn insert(
    txn: &mut Transaction<'_>,
    new: NewTask,
    options: TaskOptions,
    created_by: &str,
    source: Source<'_>,
) -> TransactionResult<String> {
    let key = txn.allocate_key::<TaskRecord>(&new.id, |record| &record.id)?;
    if options.replace
        && let Some(name) = &options.group
    {
        replacing::replace_tasks(txn, name, &key, created_by)?;
    }

    let depends_on = new.depends_on.clone();
    let seq = txn.next_seq();
    let mut task = TaskRecord {
        seq,
        created_by: created_by.to_owned(),
        created_at: txn.wall,
        membership: group::enroll(&options, seq),
        definition: options.definition,
        cleanup: options.cleanup,
        cleanup_attempts: options.cleanup_attempts,
        trace_context: options.trace_context,
        fingerprint: options.fingerprint,
        is_key_generated: options.is_key_generated.then_some(true),
        is_unclaimed: options.queue_rerun.then_some(true),
        ..new.into()
    };
    if let Source::Step(origin) = source {
        task.parent = Some(origin.task.to_owned());
        task.parent_step = Some(origin.step.to_owned());
    }

    // Link before storing the task, so that it can't depend on itself and dependencies never form a cycle.
    dependency::link_dependencies(txn, &key, &mut task, &depends_on)?;
    if let Source::Rerun(holder) = source {
        for failed in successor::follow(txn, holder, &key, &mut task)? {
            supersede_if_failed(txn, &failed, created_by)?;
        }
    }
    enqueue(txn, &key, task)?;
    Ok(key)
}

pub(super) fn start(txn: &mut Transaction<'_>, request: StartTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;
    task.status = TaskStatus::InProgress;
    txn.put(&key, &task)?;
    Ok(changed_reply(key, task.status))
}

pub(super) fn progress(txn: &mut Transaction<'_>, request: ProgressTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;

    task.status = TaskStatus::InProgress;
    if request.note.is_some() {
        task.set_note(None);
        task.progress = request.note;
    }
    task.percent = request.percent.or(task.percent);

    txn.put(&key, &task)?;
    Ok(changed_reply(key, task.status))
}

pub(super) fn extend(txn: &mut Transaction<'_>, request: ExtendTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;
    task.deadline = Some(txn.now + request.lease);
    txn.put(&key, &task)?;
    Ok(changed_reply(key, task.status))
}

pub(super) fn prolong(txn: &mut Transaction<'_>, request: ProlongTask) -> TransactionResult<Prolonged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;
    let Some(deadline) = task.deadline else {
        return Ok(Prolonged { left: 0 });
    };

    let left = (deadline + request.by)
        .saturating_sub(txn.now)
        .clamp(1, limits::DURATION);
    task.deadline = Some(txn.now + left);
    txn.put(&key, &task)?;
    Ok(Prolonged { left })
}

pub(super) fn delegate(txn: &mut Transaction<'_>, request: DelegateTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;
    txn.require_session(&request.to)?;

    if let Some(previous) = task.session.replace(request.to) {
        lock::release_claim_locks(txn, &previous, &key, request.token)?;
    }
    task.deadline = request.lease.map(|lease| txn.now + lease);
    task.explain(request.note, request.task_reason);

    txn.put(&key, &task)?;
    Ok(changed_reply(key, task.status))
}

pub(super) fn settle(txn: &mut Transaction<'_>, request: SettleTask) -> TransactionResult<TaskChanged> {
    txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, &request.key, |record| &record.id)?;

    // A claimed task belongs to its agent, which has to complete it.
    if !matches!(
        task.status,
        TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending
    ) {
        return Err(wrong_state(&key, task.status, "blocked, scheduled or pending"));
    }

    leave_line(&mut task);
    if request.note.is_some() {
        task.set_note(request.note);
    }
    finish_task(txn, &key, task, TaskStatus::Completed)?;
    txn.work.cue(Cue::Abandoned, &key);
    Ok(changed_reply(key, TaskStatus::Completed))
}

pub(super) fn wake(txn: &mut Transaction<'_>, request: WakeTask) -> TransactionResult<TaskChanged> {
    txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, &request.key, |record| &record.id)?;
    if task.status != TaskStatus::Scheduled {
        return Err(wrong_state(&key, task.status, "scheduled"));
    }

    task.retry_at = None;
    task.set_note(None);
    task.end_wait();
    let status = enqueue(txn, &key, task)?;
    Ok(changed_reply(key, status))
}

pub(super) fn vacate(txn: &mut Transaction<'_>, request: VacateTask) -> TransactionResult<TaskChanged> {
    txn.require_actor()?;
    let (key, task) = txn.resolve::<TaskRecord>(Noun::Task, &request.key, |record| &record.id)?;
    let run = txn.get_typed::<StoppingRun>(&key)?;
    let Some(run) = run.filter(|run| run.token == request.token.0) else {
        return Err(stale_claim(key, &task));
    };
    txn.delete::<KeyRecord>(&KeyKind::Stopping.key(&key))?;

    for follower_key in &run.followers {
        let follower = txn.get::<TaskRecord>(follower_key)?;
        let Some(mut follower) = follower.filter(|follower| follower.retry_at == Some(run.ends)) else {
            continue;
        };
        follower.retry_at = None;
        if follower.status == TaskStatus::Scheduled {
            enqueue(txn, follower_key, follower)?;
        } else {
            txn.put(follower_key, &follower)?;
        }
    }

    // If it has been retried, it needs the place itself.
    if task.status.is_final()
        && let Some(member) = &task.membership
    {
        group::free_place(txn, &key, member)?;
    }
    let status = txn.get::<TaskRecord>(&key)?.unwrap_or(task).status;
    Ok(changed_reply(key, status))
}

pub(super) fn release(txn: &mut Transaction<'_>, request: ReleaseTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;
    end_claim(txn, &key, &mut task)?;

    // A worker that gives a task back hasn't failed, so the attempt doesn't count.
    task.attempt = task.attempt.saturating_sub(1);
    let status = make_ready(txn, &key, task)?;
    Ok(changed_reply(key, status))
}

/// Leaves the task in the same state as a backoff does.
pub(super) fn snooze(txn: &mut Transaction<'_>, request: SnoozeTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = require_claim(txn, &request.key, request.token)?;
    end_claim(txn, &key, &mut task)?;

    task.attempt = task.attempt.saturating_sub(1);
    delay_task(txn, &mut task, request.delay);
    task.explain(request.reason, request.task_reason);

    let status = enqueue(txn, &key, task)?;
    Ok(changed_reply(key, status))
}

/// Handles a task that's due: its claim or offer has expired, its start time has arrived, or it still has to be offered
/// to more waiting claims.
pub(super) fn handle_due(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut task) = txn.get::<TaskRecord>(key)? else {
        return Ok(());
    };

    if task.search.is_some() {
        return hand_over_task(txn, key, task).map(drop);
    }
    if task.status == TaskStatus::Scheduled {
        return enqueue(txn, key, task).map(drop);
    }

    // After a backend switch, the waiter may still be reconnecting.
    if let Some(until) = txn.extend_offer(task.offer) {
        task.offer = Some(until);
        return txn.put(key, &task);
    }

    // A worker sends a heartbeat just before a lease ends, to show that it hasn't died.
    let has_timed_out = match (&task.session, task.deadline) {
        (Some(session), Some(deadline)) => txn.last_heartbeat(session.as_str())? + limits::TIMEOUT_WINDOW >= deadline,
        _ => false,
    };

    match task.ticket {
        Some(ticket) if task.offer.is_some() => suspend_waiter(txn, ticket.as_str())?,
        // The holder is notified through its claim's ticket.
        Some(ticket) => txn.wake(ticket.as_str()),
        None => {}
    }
    let reason = if has_timed_out { TIMED_OUT } else { "its lease ended" };
    handle_crash(txn, key, reason, false)
}
