//! Matches tasks with claims, and lets claims confirm or return their tasks.
//!
//! A pending task is in the queue of all tasks and in the queue for each of its tags. A waiting claim is in the line
//! for each tag that it asks for, or in the line for any task. Queues are partitioned by what the tasks require, and
//! lines by the agents' capabilities. Each partition is ordered, so its first entry represents all of it (see the
//! `ready` and `want` indexes).
//!
//! No ready task ever matches a waiting claim. Whatever makes a task ready hands it to the longest-waiting matching
//! claim in the same step ([`ready`]), and a new claim takes the best ready task before it waits. If one step can't
//! check all the waiting claims, the task records how far it got and becomes due immediately ([`hand_over`]).

use super::choice::{choose, contains};
use super::claimed::{expect, free, holder};
use crate::engine::LEADER;
use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, RequestNo, Ticket};
use crate::machine::step::{Acting, Ruled, Step, Stop};
use crate::op::{Answer, decode};
use crate::record::{TaskRecord, TaskTicketRecord};
use crate::table::{Range, unwords};
use crate::task::{Claim, ClaimRef, ClaimTask, ConfirmTask, NextTasks, TaskStatus, WithdrawTask, Withdrawn};

/// Waiting claims take turns checking for due items, this many milliseconds apart. The more claims are waiting, the
/// less often each one checks.
const CHECKS_APART: u64 = 10;

pub(in crate::machine) fn claim(step: &mut Step<'_>, body: ClaimTask) -> Ruled<Claim> {
    let acting = step.acting()?;
    match &body.id {
        Some(typed) => claim_named(step, &acting, typed, &body),
        None => next(step, acting, body),
    }
}

fn claim_named(step: &mut Step<'_>, acting: &Acting, typed: &str, wish: &ClaimTask) -> Ruled<Claim> {
    let (key, task) = step.resolve::<TaskRecord>(Noun::Task, typed, |t| &t.id)?;
    // Check this before the state, so that the caller learns which agent has the task.
    if let Some(holder) = holder(&task) {
        return Err(Refusal::Held {
            noun: Noun::Task,
            id: key,
            holder,
        }
        .into());
    }
    expect(&key, task.status, TaskStatus::Pending)?;
    let capabilities = acting.capabilities();
    if let Some(lacking) = task.requires.iter().find(|r| !contains(&capabilities, r)) {
        return Err(Policy::NotCapable.about(lacking).into());
    }
    assign(step, acting, key, task, wish.lease, wish.fallback).map(Claim::Claimed)
}

/// Claims the best matching task, or else waits for one.
fn next(step: &mut Step<'_>, acting: Acting, wish: ClaimTask) -> Ruled<Claim> {
    let capabilities = acting.capabilities();
    if let Some((key, task)) = choose(step, &acting, &wish.tags, &capabilities, 1)?.pop() {
        return assign(step, &acting, key, task, wish.lease, wish.fallback).map(Claim::Claimed);
    }
    if wish.wait == Some(0) {
        return Ok(Claim::Nothing {
            pending: u64::try_from(step.state.counts.pending).unwrap_or(0),
        });
    }
    let ticket = Ticket::of(&step.call.client, step.call.request);
    let waiter = TaskTicketRecord {
        seq: step.next_seq(),
        session: acting.id,
        agent: acting.session.agent,
        name: acting.session.name,
        tags: wish.tags,
        capabilities,
        since: step.wall,
        lease: wish.lease,
        deadline: wish.wait.map(|wait| step.now + wait),
        offered: None,
        away: None,
        fallback: wish.fallback,
    };
    step.put(ticket.as_str(), &waiter)?;
    Ok(queued(step, ticket, &waiter))
}

/// Claims the best matching tasks for a `turn` request. A search that's too complex claims nothing, because a refusal
/// would undo the same request's completions and failures.
pub(super) fn claim_best(step: &mut Step<'_>, acting: &Acting, wish: &NextTasks) -> Ruled<Vec<ClaimRef>> {
    let tasks = match choose(step, acting, &wish.tags, &acting.capabilities(), wish.most) {
        Err(Stop::Refused(Refusal::Policy {
            policy: Policy::TooComplex,
            ..
        })) => Vec::new(),
        tasks => tasks?,
    };
    tasks
        .into_iter()
        .map(|(key, task)| assign(step, acting, key, task, wish.lease, None))
        .collect()
}

/// Builds the reply to a waiting claim, including when to check again, since an expired claim may free a matching task.
fn queued(step: &Step<'_>, ticket: Ticket, waiter: &TaskTicketRecord) -> Claim {
    let pause = u64::try_from(step.state.counts.task_waiters).unwrap_or(0) * CHECKS_APART;
    let at = step
        .state
        .next_due
        .max(step.now + pause)
        .min(waiter.deadline.unwrap_or(u64::MAX));
    Claim::Queued {
        ticket,
        tick_in: (at < crate::time::NEVER).then(|| at.saturating_sub(step.now)),
    }
}

fn assign(
    step: &mut Step<'_>,
    acting: &Acting,
    key: String,
    mut task: TaskRecord,
    lease: Option<u64>,
    fallback: Option<u64>,
) -> Ruled<ClaimRef> {
    let ticket = Ticket::of(&step.call.client, step.call.request);
    take(
        step,
        &mut task,
        &acting.id,
        &acting.session.agent,
        &acting.session.name,
        ticket,
    )?;
    claimed(step, key, task, lease, fallback)
}

pub(super) fn take(
    step: &mut Step<'_>,
    task: &mut TaskRecord,
    session: &Id,
    agent: &str,
    name: &str,
    ticket: Ticket,
) -> Ruled<()> {
    task.status = TaskStatus::Claimed;
    task.attempt += 1;
    task.token = Some(step.next_token()?);
    task.session = Some(session.clone());
    task.agent = Some(agent.to_owned());
    task.name = Some(name.to_owned());
    task.ticket = Some(ticket);
    task.claimed_at = Some(step.wall);
    // The note and progress belong to the previous attempt.
    task.note = None;
    task.percent = None;
    task.search = None;
    task.passed_over = None;
    Ok(())
}

/// Stores a claimed task and returns its claim. The task is sent along with the reply.
fn claimed(
    step: &mut Step<'_>,
    key: String,
    mut task: TaskRecord,
    lease: Option<u64>,
    fallback: Option<u64>,
) -> Ruled<ClaimRef> {
    task.deadline = lease.or(task.lease).or(fallback).map(|lease| step.now + lease);
    step.put(&key, &task)?;
    step.claimed_tasks.push(key.clone());
    let token = task.token.unwrap_or_default();
    Ok(ClaimRef {
        key,
        attempt: task.attempt,
        token,
        claimed_task: None,
    })
}

/// Makes a task ready. It goes straight to the longest-waiting matching claim, or else waits in its queues.
pub(super) fn ready(step: &mut Step<'_>, key: &str, mut task: TaskRecord) -> Ruled<()> {
    task.status = TaskStatus::Pending;
    task.search = None;
    hand_over(step, key, task)
}

/// A partition of a line, holding the claims of agents with the same capabilities. Its first claim represents it.
struct Part {
    seq: String,
    ticket: String,
    range: Range,
}

impl Part {
    fn of(step: &mut Step<'_>, range: Range) -> Ruled<Option<Self>> {
        let Some(first) = step.scan(&range, 1)?.pop() else {
            return Ok(None);
        };
        let [_, _, _, seq, ticket] = first.parts()[..] else {
            return Ok(None);
        };
        Ok(Some(Self {
            seq: seq.to_owned(),
            ticket: ticket.to_owned(),
            range,
        }))
    }
}

/// Hands over a pending task, resuming where an earlier step stopped.
pub(super) fn hand_over(step: &mut Step<'_>, key: &str, mut task: TaskRecord) -> Ruled<()> {
    let from = task.search.take().unwrap_or_default();
    if step.state.counts.task_waiters > 0 {
        let (mut parts, mut reached) = parts_of_lines(step, &task, &from)?;
        let oldest = |parts: &[Part]| {
            (0..parts.len()).min_by(|a, b| {
                let place = |at: &usize| (&parts[*at].seq, &parts[*at].ticket);
                place(a).cmp(&place(b))
            })
        };
        while let Some(part) = oldest(&parts).map(|at| parts.swap_remove(at)) {
            let waiter = step.get::<TaskTicketRecord>(&part.ticket)?;
            if let Some(waiter) = waiter
                && step.live_session(&waiter.session)?.is_some()
            {
                offer(step, key, &mut task, part.ticket, waiter)?;
                reached = None;
                break;
            }
            // A later step can restart at the same position, because the ended sessions' claims seen so far have been
            // deleted.
            if step.work.checks_left == 0 {
                reached = Some(from);
                break;
            }
            step.work.checks_left -= 1;
            drop_ticket(step, &part.ticket)?;
            parts.extend(Part::of(step, part.range)?);
        }
        task.search = reached;
    }
    step.put(key, &task)
}

/// Finds the line partitions whose claims match a task, and where to resume if the step can't check them all.
fn parts_of_lines(step: &mut Step<'_>, task: &TaskRecord, from: &str) -> Ruled<(Vec<Part>, Option<String>)> {
    let mut parts = Vec::new();
    for tag in std::iter::once("").chain(task.tags.iter().map(String::as_str)) {
        // One request can create a hundred tasks with the same tags. Checking every empty line for every task would use
        // up the step's seeks.
        if step.work.empty_lines.contains(tag) {
            continue;
        }
        // Every claim in a line is also in the partition without capabilities.
        let all_claims = Range::under(&["want", tag, ""]);
        let mut range = all_claims.clone();
        if !task.requires.is_empty() {
            range = Range {
                from: range.to,
                to: Range::under(&["want", tag]).to,
            };
        }
        range.from = range.from.max(from.as_bytes().to_vec());
        while range.from < range.to {
            if step.work.seeks_left == 0 {
                return Ok((parts, Some(String::from_utf8_lossy(&range.from).into_owned())));
            }
            step.work.seeks_left -= 1;
            let Some(first) = step.scan(&range, 1)?.pop() else {
                if range == all_claims {
                    step.work.empty_lines.insert(tag.to_owned());
                }
                break;
            };
            let [_, _, capabilities, seq, ticket] = first.parts()[..] else {
                break;
            };
            let part = Range::under(&["want", tag, capabilities]);
            // A partition's first claim has waited longest and has the same capabilities as the rest, so skip those.
            range.from.clone_from(&part.to);
            let words = unwords(capabilities);
            if task.requires.iter().all(|r| words.contains(&r.as_str())) {
                parts.push(Part {
                    seq: seq.to_owned(),
                    ticket: ticket.to_owned(),
                    range: part,
                });
            }
        }
    }
    Ok((parts, None))
}

fn offer(
    step: &mut Step<'_>,
    key: &str,
    task: &mut TaskRecord,
    ticket: String,
    mut waiter: TaskTicketRecord,
) -> Ruled<()> {
    // An offered task leaves its queues, so that no other claim takes it before the waiter confirms.
    take(
        step,
        task,
        &waiter.session,
        &waiter.agent,
        &waiter.name,
        Ticket::from(ticket.clone()),
    )?;
    task.offer = Some(step.state.clock.offer_until());
    waiter.offered = Some(key.to_owned());
    step.put(&ticket, &waiter)?;
    step.wake(ticket);
    Ok(())
}

/// Removes a claim from its lines when it fails to confirm its task in time. It rejoins at the back when it asks again,
/// so that a sleeping waiter can't keep tasks from others.
pub(super) fn miss(step: &mut Step<'_>, ticket: &str) -> Ruled<()> {
    let Some(mut waiter) = step.get::<TaskTicketRecord>(ticket)? else {
        return Ok(());
    };
    waiter.offered = None;
    waiter.away = Some(true);
    waiter.seq = step.next_seq();
    step.put(ticket, &waiter)
}

pub(in crate::machine) fn confirm(step: &mut Step<'_>, body: ConfirmTask) -> Ruled<Claim> {
    let acting = step.acting()?;
    let ticket = body.ticket;
    let Some(mut waiter) = step
        .get::<TaskTicketRecord>(ticket.as_str())?
        .filter(|w| w.session == acting.id)
    else {
        return Ok(Claim::Lapsed { ticket });
    };
    if waiter.is_in_line() {
        return Ok(queued(step, ticket, &waiter));
    }
    let offered = match &waiter.offered {
        Some(key) => step.get::<TaskRecord>(key)?.map(|task| (key.clone(), task)),
        None => None,
    };
    let offered = offered.filter(|(_, task)| task.ticket.as_ref() == Some(&ticket));
    let (key, mut task) = match offered {
        Some(offered) => offered,
        // The offered task went elsewhere, and tasks that became ready in the meantime weren't offered to this claim.
        None => match choose(step, &acting, &waiter.tags, &waiter.capabilities, 1)?.pop() {
            Some((key, mut task)) => {
                take(
                    step,
                    &mut task,
                    &waiter.session,
                    &waiter.agent,
                    &waiter.name,
                    ticket.clone(),
                )?;
                (key, task)
            }
            None => {
                waiter.offered = None;
                waiter.away = None;
                step.put(ticket.as_str(), &waiter)?;
                return Ok(queued(step, ticket, &waiter));
            }
        },
    };
    step.delete::<TaskTicketRecord>(ticket.as_str())?;
    task.offer = None;
    task.claimed_at = Some(step.wall);
    claimed(step, key, task, waiter.lease, waiter.fallback).map(Claim::Claimed)
}

pub(in crate::machine) fn withdraw(step: &mut Step<'_>, body: WithdrawTask) -> Ruled<Withdrawn> {
    let ticket = Ticket::of(&step.call.client, body.request);
    let mut back = None;
    // Either request may have been given the task, or may still be in flight. One that's in flight is voided, so it
    // claims nothing when it arrives.
    for request in body.confirm.into_iter().chain([body.request]) {
        if let Some(key) = key_of(step, request)? {
            back = give_back(step, &key, &ticket)?.or(back);
        }
    }
    if let Some(waiter) = step.get::<TaskTicketRecord>(ticket.as_str())? {
        step.delete::<TaskTicketRecord>(ticket.as_str())?;
        if let Some(key) = waiter.offered {
            back = give_back(step, &key, &ticket)?.or(back);
        }
    }
    Ok(Withdrawn { key: back })
}

/// Puts a task that was claimed under this ticket back in its queue, as if it had never been claimed.
fn give_back(step: &mut Step<'_>, key: &str, ticket: &Ticket) -> Ruled<Option<String>> {
    // The task may have gone to another claim since.
    let Some(mut task) = step
        .get::<TaskRecord>(key)?
        .filter(|t| t.ticket.as_ref() == Some(ticket))
    else {
        return Ok(None);
    };
    free(step, key, &mut task)?;
    task.attempt = task.attempt.saturating_sub(1);
    ready(step, key, task)?;
    Ok(Some(key.to_owned()))
}

/// Finds the task that was claimed in reply to a request. Other verbs' replies won't decode as claims.
fn key_of(step: &mut Step<'_>, request: RequestNo) -> Ruled<Option<String>> {
    let answer = step
        .answer_or_void(request)?
        .map(|answer| decode::<Answer<Claim>>(&answer, "replay slot"));
    Ok(match answer {
        Some(Ok(Answer::Done {
            reply: Claim::Claimed(claim),
            ..
        })) => Some(claim.key),
        _ => None,
    })
}

/// Cancels a waiting claim that has reached its deadline.
pub(in crate::machine) fn give_up(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    step.wake(key);
    drop_ticket(step, key)
}

pub(in crate::machine) fn drop_ticket(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    step.delete::<TaskTicketRecord>(key)
}

/// Notifies a claim that a person or another agent has taken its task. A claim that had only been offered the task asks
/// again and keeps its place in line.
pub(super) fn tell(step: &mut Step<'_>, ticket: Option<Ticket>, is_offer: bool) -> Ruled<()> {
    let Some(ticket) = ticket else { return Ok(()) };
    if is_offer && let Some(mut waiter) = step.get::<TaskTicketRecord>(ticket.as_str())? {
        waiter.offered = None;
        waiter.away = Some(true);
        step.put(ticket.as_str(), &waiter)?;
    }
    step.wake(ticket.as_str());
    Ok(())
}

/// Stores a task as blocked if it's waiting for dependencies, as scheduled if it's waiting for its start time or
/// backoff, and otherwise as ready.
pub(super) fn enqueue(step: &mut Step<'_>, key: &str, mut task: TaskRecord) -> Ruled<TaskStatus> {
    let too_early = task.not_before.filter(|at| *at > step.wall);
    task.retry_at = task.retry_at.filter(|at| *at > step.now && too_early.is_none());
    task.status = match (task.waits_for, too_early, task.retry_at) {
        (Some(_), _, _) => TaskStatus::Blocked,
        (None, None, None) => {
            ready(step, key, task)?;
            return Ok(TaskStatus::Pending);
        }
        (None, too_early, retry_at) => {
            // The leader is asleep until the next deadline that it knew about.
            let sooner = too_early.is_some_and(|at| at < step.state.next_calendar)
                || retry_at.is_some_and(|at| at < step.state.next_due);
            if sooner {
                step.wake(LEADER);
            }
            TaskStatus::Scheduled
        }
    };
    step.put(key, &task)?;
    Ok(task.status)
}
