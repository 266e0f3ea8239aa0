//! Matches tasks with claims, and lets claims confirm or return their tasks.
//!
//! A pending task is in the ready queue of all tasks, and in the one for each of its tags. A waiting claim is in the
//! wait queue for each tag that it asks for, or in the one for any task. Ready queues are partitioned by what the tasks
//! require, and wait queues by the agents' capabilities. Each partition is ordered, so its first entry represents all
//! of it (see the `ready` and `want` indexes).
//!
//! No ready task ever matches a waiting claim. Whatever makes a task ready hands it to the longest-waiting matching
//! claim in the same transaction ([`make_ready`]), and a new claim takes the best ready task before it waits. If one
//! transaction can't check all the waiting claims, the task saves its position and becomes due immediately
//! ([`hand_over_task`]).

use super::cancel_lists::is_being_cancelled;
use super::choice::{Choice, Wanted, capabilities_for, choose_tasks, has_capability};
use super::claimed::{end_claim, holder_name, require_status, wrong_state};
use super::paused::{find_pause, set_aside};
use super::wait_queues::{Partition, find_matching_partitions, pop_oldest};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, RequestNo, Ticket};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{SessionActor, Transaction, TransactionResult};
use crate::op::{Answer, decode};
use crate::record::{KeyRecord, TaskRecord, TaskTicketRecord};
use crate::task::{Claim, ClaimRef, ClaimTask, ConfirmTask, Hold, NextTasks, TaskStatus, WithdrawTask, Withdrawn};
use crate::time::NEVER;
use crate::workflow::steps_of;

/// Waiting claims take turns checking for due items, this many milliseconds apart. The more claims are waiting, the
/// less often each one checks.
const CHECK_INTERVAL_MS: u64 = 10;

/// The fields of a [`ClaimTask`] that apply to the task that it gets.
#[derive(Clone, Copy)]
struct Terms {
    lease: Option<u64>,
    fallback: Option<u64>,
    default_attempts: u32,
}

impl From<&ClaimTask> for Terms {
    fn from(request: &ClaimTask) -> Self {
        Self {
            lease: request.lease,
            fallback: request.fallback,
            default_attempts: request.default_attempts,
        }
    }
}

pub(in crate::machine) fn claim(txn: &mut Transaction<'_>, request: ClaimTask) -> TransactionResult<Claim> {
    let actor = txn.require_actor()?;
    match &request.id {
        Some(id) => claim_by_id(txn, &actor, id, &request),
        None => claim_next(txn, actor, request),
    }
}

fn claim_by_id(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    id: &str,
    request: &ClaimTask,
) -> TransactionResult<Claim> {
    let (key, task) = txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?;

    // Check this before the state, so that the caller learns which agent has the task.
    if let Some(holder) = holder_name(&task) {
        return Err(Refusal::Held {
            noun: Noun::Task,
            id: key,
            holder,
        }
        .into());
    }
    require_not_held(txn, &key, &task)?;
    require_status(&key, task.status, TaskStatus::Pending)?;
    if is_being_cancelled(txn, &key)? {
        return Err(wrong_state(&key, TaskStatus::Cancelled, TaskStatus::Pending.word()));
    }

    let capabilities = actor.capabilities();
    if let Some(missing) = task
        .requires
        .iter()
        .find(|required| !has_capability(&capabilities, required))
    {
        return Err(Policy::NotCapable.refuse_value(missing).into());
    }
    assign_to_actor(txn, actor, key, task, Terms::from(request)).map(Claim::Claimed)
}

fn require_not_held(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    let hold = match task.status {
        TaskStatus::Pending => find_pause(txn, task)?.map(|_| Hold::Pause),
        _ => task.facts().hold(),
    };
    let Some(hold) = hold else { return Ok(()) };

    Err(Refusal::WrongState {
        noun: Noun::Task,
        id: key.to_owned(),
        actual: hold.note().to_owned(),
        expected: TaskStatus::Pending.word().to_owned(),
    }
    .into())
}

/// Claims the best matching task, or else waits for one.
fn claim_next(txn: &mut Transaction<'_>, actor: SessionActor, request: ClaimTask) -> TransactionResult<Claim> {
    let capabilities = capabilities_for(&actor, &request.tags);
    let wanted = Wanted::new(&request.tags, &capabilities);
    let Choice { mut tasks, is_partial } = choose_tasks(txn, &actor, wanted, 1)?;
    if let Some((key, task)) = tasks.pop() {
        return assign_to_actor(txn, &actor, key, task, Terms::from(&request)).map(Claim::Claimed);
    }

    if request.wait == Some(0) {
        return Ok(Claim::Nothing {
            pending: u64::try_from(txn.state.counts.pending).unwrap_or(0),
        });
    }

    let ticket = Ticket::of(&txn.call.client, txn.call.request);
    // It mustn't wait while a matching task may be ready. A client asks again if its ticket lapses early.
    if is_partial {
        return Ok(Claim::Lapsed { ticket });
    }

    let waiter = TaskTicketRecord {
        seq: txn.next_seq(),
        session: actor.id,
        agent: actor.session.agent,
        name: actor.session.name,
        tags: request.tags,
        capabilities,
        since: txn.wall,
        lease: request.lease,
        deadline: request.wait.map(|wait| txn.now + wait),
        offered: None,
        away: None,
        fallback: request.fallback,
        default_attempts: Some(request.default_attempts),
    };

    txn.put(ticket.as_str(), &waiter)?;
    Ok(queued_reply(txn, ticket, &waiter))
}

/// Claims the best matching tasks for a `turn` request. A search that's too complex claims nothing, because a refusal
/// would undo the same request's completions and failures.
pub(super) fn claim_best(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    filter: &NextTasks,
) -> TransactionResult<Vec<ClaimRef>> {
    let capabilities = capabilities_for(actor, &filter.tags);
    let wanted = Wanted::new(&filter.tags, &capabilities);
    let tasks = match choose_tasks(txn, actor, wanted, filter.most) {
        Err(error) if error.is_too_complex() => Vec::new(),
        result => result?.tasks,
    };

    let terms = Terms {
        lease: filter.lease,
        fallback: None,
        default_attempts: filter.default_attempts,
    };
    tasks
        .into_iter()
        .map(|(key, task)| assign_to_actor(txn, actor, key, task, terms))
        .collect()
}

/// Builds the reply to a waiting claim, including when to check again, since an expired claim may free a matching task.
fn queued_reply(txn: &Transaction<'_>, ticket: Ticket, waiter: &TaskTicketRecord) -> Claim {
    let delay = u64::try_from(txn.state.counts.task_waiters).unwrap_or(0) * CHECK_INTERVAL_MS;
    let next_check = txn.state.next_due.max(txn.now + delay);
    let tick_at = next_check.min(waiter.deadline.unwrap_or(NEVER));

    Claim::Queued {
        ticket,
        tick_in: (tick_at < NEVER).then(|| tick_at.saturating_sub(txn.now)),
    }
}

fn assign_to_actor(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    key: String,
    mut task: TaskRecord,
    terms: Terms,
) -> TransactionResult<ClaimRef> {
    let ticket = Ticket::of(&txn.call.client, txn.call.request);
    let SessionActor { id, session } = actor;
    begin_claim(txn, &mut task, id, &session.agent, &session.name, ticket)?;
    store_claim(txn, key, task, terms)
}

/// Assigns a task to a session. The caller then stores it.
pub(super) fn begin_claim(
    txn: &mut Transaction<'_>,
    task: &mut TaskRecord,
    session: &Id,
    agent: &str,
    name: &str,
    ticket: Ticket,
) -> TransactionResult<()> {
    task.status = TaskStatus::Claimed;
    task.attempt += 1;
    task.token = Some(txn.next_token()?);
    task.session = Some(session.clone());
    task.agent = Some(agent.to_owned());
    task.name = Some(name.to_owned());
    task.ticket = Some(ticket);
    task.claimed_at = Some(txn.wall);

    task.set_note(None);
    task.search = None;
    task.passed_over = None;
    task.is_unclaimed = None;
    Ok(())
}

/// Stores a claimed task and returns its claim. The task is sent along with the reply.
fn store_claim(
    txn: &mut Transaction<'_>,
    key: String,
    mut task: TaskRecord,
    terms: Terms,
) -> TransactionResult<ClaimRef> {
    // The claim's lease overrides the task's own. With no lease at all, the claim lasts as long as its session.
    task.deadline = terms
        .lease
        .or(task.lease)
        .or(terms.fallback)
        .map(|lease| txn.now + lease);
    if task.has_default_attempts.is_some() {
        task.max_attempts = terms.default_attempts;
    }
    txn.put(&key, &task)?;
    txn.claimed_tasks.push(key.clone());
    if task.has_history.is_none() || !has_history(txn, &task.id)? {
        txn.new_claims.extend(task.token);
    }

    Ok(ClaimRef {
        key,
        attempt: task.attempt,
        token: task.token.unwrap_or_default(),
        claimed_task: None,
    })
}

/// Returns whether earlier runs of a task have left anything to replay.
fn has_history(txn: &mut Transaction<'_>, task: &Id) -> TransactionResult<bool> {
    let has_log = txn.get::<KeyRecord>(&KeyKind::CallLog.key(task))?.is_some();
    Ok(has_log || !txn.scan(&steps_of(task), 1)?.is_empty())
}

/// Makes a task ready. It goes straight to the longest-waiting matching claim, or else waits in its queues.
/// Returns `Pending` either way, or `Blocked` if it's paused.
pub(super) fn make_ready(txn: &mut Transaction<'_>, key: &str, mut task: TaskRecord) -> TransactionResult<TaskStatus> {
    task.status = TaskStatus::Pending;
    task.search = None;
    hand_over_task(txn, key, task)
}

/// Hands over a pending task, resuming where an earlier transaction stopped.
pub(super) fn hand_over_task(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
) -> TransactionResult<TaskStatus> {
    if let Some(tag) = find_pause(txn, &task)? {
        set_aside(txn, &tag, key, task)?;
        return Ok(TaskStatus::Blocked);
    }

    let from = task.search.take().unwrap_or_default();
    if txn.state.counts.task_waiters > 0 {
        task.search = offer_to_oldest_waiter(txn, key, &mut task, from)?;
    }
    if task.status == TaskStatus::Pending && txn.wall > task.created_at {
        task.ready_since = Some(txn.wall);
    }
    txn.put(key, &task)?;
    Ok(TaskStatus::Pending)
}

/// Offers a task to the longest-waiting matching claim. Returns where to resume if the transaction can't check them
/// all.
fn offer_to_oldest_waiter(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    from: String,
) -> TransactionResult<Option<String>> {
    let (mut partitions, resume_at) = find_matching_partitions(txn, task, &from)?;

    while let Some(partition) = pop_oldest(&mut partitions) {
        if let Some(waiter) = txn.get::<TaskTicketRecord>(&partition.ticket)?
            && txn.live_session(&waiter.session)?.is_some()
        {
            offer_task(txn, key, task, partition.ticket, waiter)?;
            return Ok(None);
        }

        // A later transaction can restart at the same position, because the ended sessions' claims seen so far have
        // been deleted.
        if txn.work.checks_left == 0 {
            return Ok(Some(from));
        }
        txn.work.checks_left -= 1;
        remove_waiter(txn, &partition.ticket)?;
        partitions.extend(Partition::read(txn, partition.range)?);
    }
    Ok(resume_at)
}

fn offer_task(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    ticket: String,
    mut waiter: TaskTicketRecord,
) -> TransactionResult<()> {
    // An offered task leaves its queues, so that no other claim takes it before the waiter confirms.
    let claim_ticket = Ticket::from(ticket.clone());
    begin_claim(txn, task, &waiter.session, &waiter.agent, &waiter.name, claim_ticket)?;

    task.offer = Some(txn.state.clock.offer_until());
    waiter.offered = Some(key.to_owned());
    txn.put(&ticket, &waiter)?;
    txn.wake(ticket);
    Ok(())
}

/// Removes a claim from its wait queues when it fails to confirm its task in time. It rejoins at the back when it asks
/// again, so that a sleeping waiter can't keep tasks from others.
pub(super) fn suspend_waiter(txn: &mut Transaction<'_>, ticket: &str) -> TransactionResult<()> {
    let Some(mut waiter) = txn.get::<TaskTicketRecord>(ticket)? else {
        return Ok(());
    };
    waiter.offered = None;
    waiter.away = Some(true);
    waiter.seq = txn.next_seq();
    txn.put(ticket, &waiter)
}

pub(in crate::machine) fn confirm(txn: &mut Transaction<'_>, request: ConfirmTask) -> TransactionResult<Claim> {
    // Asking again isn't progress, but getting a task is.
    let actor = txn.require_actor_without_heartbeat()?;
    txn.record_actor_heartbeat(&actor, false)?;
    let ticket = request.ticket;
    let waiter = txn.get::<TaskTicketRecord>(ticket.as_str())?;
    let Some(mut waiter) = waiter.filter(|waiter| waiter.session == actor.id) else {
        return Ok(Claim::Lapsed { ticket });
    };
    if waiter.is_queued() {
        return Ok(queued_reply(txn, ticket, &waiter));
    }

    let (key, mut task) = if let Some(key) = &waiter.offered
        && let Some(task) = txn.get::<TaskRecord>(key)?
        && task.ticket.as_ref() == Some(&ticket)
    {
        if is_being_cancelled(txn, key)? {
            remove_waiter(txn, ticket.as_str())?;
            return_to_queue(txn, key, &ticket)?;
            return Ok(Claim::Lapsed { ticket });
        }
        (key.clone(), task)
    } else {
        // The offered task went elsewhere, and tasks that became ready in the meantime weren't offered to this claim.
        let wanted = Wanted::new(&waiter.tags, &waiter.capabilities);
        let Choice { mut tasks, is_partial } = choose_tasks(txn, &actor, wanted, 1)?;
        if is_partial {
            remove_waiter(txn, ticket.as_str())?;
            return Ok(Claim::Lapsed { ticket });
        }
        let Some((key, mut task)) = tasks.pop() else {
            waiter.offered = None;
            waiter.away = None;
            txn.put(ticket.as_str(), &waiter)?;
            return Ok(queued_reply(txn, ticket, &waiter));
        };
        begin_claim(
            txn,
            &mut task,
            &waiter.session,
            &waiter.agent,
            &waiter.name,
            ticket.clone(),
        )?;
        (key, task)
    };

    txn.record_heartbeat(&actor.id, true)?;
    txn.delete::<TaskTicketRecord>(ticket.as_str())?;
    task.offer = None;
    task.claimed_at = Some(txn.wall);
    let terms = Terms {
        lease: waiter.lease,
        fallback: waiter.fallback,
        default_attempts: waiter.default_attempts.unwrap_or(limits::MAX_ATTEMPTS),
    };
    store_claim(txn, key, task, terms).map(Claim::Claimed)
}

pub(in crate::machine) fn withdraw(txn: &mut Transaction<'_>, request: WithdrawTask) -> TransactionResult<Withdrawn> {
    let ticket = Ticket::of(&txn.call.client, request.request);

    let mut returned_key = None;
    // Either request may have been given the task, or may still be in flight. One that's in flight is voided, so it
    // claims nothing when it arrives.
    for number in request.confirm.into_iter().chain([request.request]) {
        if let Some(key) = find_claimed_key(txn, number)? {
            returned_key = return_to_queue(txn, &key, &ticket)?.or(returned_key);
        }
    }

    if let Some(waiter) = txn.get::<TaskTicketRecord>(ticket.as_str())? {
        txn.delete::<TaskTicketRecord>(ticket.as_str())?;
        if let Some(key) = waiter.offered {
            returned_key = return_to_queue(txn, &key, &ticket)?.or(returned_key);
        }
    }
    Ok(Withdrawn { key: returned_key })
}

/// Puts a task that was claimed under this ticket back in its queue, as if it had never been claimed.
fn return_to_queue(txn: &mut Transaction<'_>, key: &str, ticket: &Ticket) -> TransactionResult<Option<String>> {
    // The task may have gone to another claim since.
    let task = txn.get::<TaskRecord>(key)?;
    let Some(mut task) = task.filter(|task| task.ticket.as_ref() == Some(ticket)) else {
        return Ok(None);
    };

    end_claim(txn, key, &mut task)?;
    task.attempt = task.attempt.saturating_sub(1);
    make_ready(txn, key, task)?;
    Ok(Some(key.to_owned()))
}

/// Finds the task that was claimed in reply to a request. Other verbs' replies won't decode as claims.
fn find_claimed_key(txn: &mut Transaction<'_>, request: RequestNo) -> TransactionResult<Option<String>> {
    let Some(answer) = txn.find_reply_or_void(request)? else {
        return Ok(None);
    };

    match decode::<Answer<Claim>>(&answer, "replay slot") {
        Ok(Answer::Done {
            reply: Claim::Claimed(claim),
            ..
        }) => Ok(Some(claim.key)),
        _ => Ok(None),
    }
}

/// Cancels a waiting claim that has reached its deadline.
pub(in crate::machine) fn time_out_waiter(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    txn.wake(key);
    remove_waiter(txn, key)
}

pub(in crate::machine) fn remove_waiter(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    txn.delete::<TaskTicketRecord>(key)
}

/// Notifies a claim that a person or another agent has taken its task. A claim that had only been offered the task asks
/// again and keeps its place in the queue.
pub(super) fn notify_claim(txn: &mut Transaction<'_>, ticket: Option<Ticket>, is_offer: bool) -> TransactionResult<()> {
    let Some(ticket) = ticket else { return Ok(()) };
    if is_offer && let Some(mut waiter) = txn.get::<TaskTicketRecord>(ticket.as_str())? {
        waiter.offered = None;
        waiter.away = Some(true);
        txn.put(ticket.as_str(), &waiter)?;
    }
    txn.wake(ticket.as_str());
    Ok(())
}
