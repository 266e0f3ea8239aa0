//! Reads what sessions hold and wait for, and how their handlers are doing.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{try_join, try_join_all, try_join5};

use super::{Store, record_keys};
use crate::agent::{HandlerPulse, PulseRecord};
use crate::boxed;
use crate::error::Result;
use crate::lock::LockPath;
use crate::record::{ApprovalRecord, LockRecord, LockTicketRecord, TaskRecord};
use crate::table::{Entry, Keyed, Range, Table};
use crate::time::{LeaseMs, WallMs};

/// A running handler and its task.
#[derive(Clone, Debug)]
pub(super) struct Handler {
    pub(super) task_key: String,
    pub(super) title: String,
    pub(super) pulse: HandlerPulse,
}

/// What an agent's sessions hold and are waiting for.
#[derive(Clone, Debug, Default)]
pub(super) struct Holdings {
    pub(super) locks: Vec<LockRecord>,
    pub(super) tasks: Vec<TaskRecord>,
    pub(super) handlers: Vec<Handler>,
    wants_task: bool,
    waits: Vec<String>,
    /// Pending approvals, and when each was requested.
    approvals: Vec<(String, WallMs)>,
}

impl Holdings {
    pub(super) fn add(&mut self, other: &Self) {
        self.locks.extend(other.locks.iter().cloned());
        self.tasks.extend(other.tasks.iter().cloned());
        self.handlers.extend(other.handlers.iter().cloned());
        self.wants_task |= other.wants_task;
        self.waits.extend(other.waits.iter().cloned());
        self.approvals.extend(other.approvals.iter().cloned());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.locks.is_empty() && self.tasks.is_empty()
    }

    /// Lists each locked path once, even if it has both an explicit lock and a hook's.
    pub(super) fn list_paths(&self) -> Vec<LockPath> {
        let mut seen = BTreeSet::new();
        let paths = self.locks.iter().flat_map(|lock| &lock.paths);
        paths.filter(|path| seen.insert(*path)).cloned().collect()
    }

    /// Lists the handlers that are neither waiting nor busy, quietest first.
    pub(super) fn list_active_handlers(&self, now: LeaseMs) -> Vec<&Handler> {
        let mut active: Vec<&Handler> = self.handlers.iter().collect();
        active.retain(|Handler { pulse, .. }| !pulse.is_waiting && pulse.busy_until.is_none_or(|until| until <= now));
        active.sort_by_cached_key(|handler| handler.pulse.progress);
        active
    }

    /// Lists what the agent is waiting for. An approval doesn't count if the agent has taken a lock or a task since
    /// requesting it.
    pub(super) fn describe_waits(&self, now: LeaseMs) -> Vec<String> {
        let locked_at = self.locks.iter().map(|lock| lock.since);
        let claimed_at = self.tasks.iter().filter_map(|task| task.claimed_at);
        let last_acquired_at = locked_at.chain(claimed_at).max();

        let mut waits = self.waits.clone();
        waits.dedup();
        // An agent that already has a task isn't held up by the wait for another.
        if self.wants_task && self.tasks.is_empty() {
            waits.insert(0, "a task".to_owned());
        }
        for (name, since) in self.list_limiters() {
            waits.push(with_duration(format!("limiter {name}"), now.saturating_sub(since)));
        }
        for (key, requested_at) in &self.approvals {
            if last_acquired_at.is_none_or(|at| at <= *requested_at) {
                waits.push(format!("approval {key}"));
            }
        }
        waits
    }

    /// Lists the limiters that its handlers are waiting in, each with the start of the longest wait.
    fn list_limiters(&self) -> BTreeMap<&str, LeaseMs> {
        let mut limiters = BTreeMap::new();
        for Handler { pulse, .. } in &self.handlers {
            if let Some((name, since)) = pulse.limiter.as_deref().zip(pulse.limited_since) {
                let earliest = limiters.entry(name).or_insert(since);
                *earliest = since.min(*earliest);
            }
        }
        limiters
    }

    /// Describes what the agent is doing: its newest task's title, or else its own description, or else the reason for
    /// its newest lock.
    pub(super) fn describe_activity(&self, working_on: Option<&String>) -> Option<String> {
        let newest_task = self.tasks.iter().max_by_key(|task| task.claimed_at);
        let locks_with_intent = self.locks.iter().filter(|lock| lock.intent.is_some());
        let newest_lock = locks_with_intent.max_by_key(|lock| lock.since);

        let title = newest_task.map(|task| &task.title);
        let intent = newest_lock.and_then(|lock| lock.intent.as_ref());
        title.or(working_on).or(intent).cloned()
    }
}

fn with_duration(wait: String, millis: u64) -> String {
    match millis / 60_000 {
        0 => wait,
        minutes => format!("{wait} ({minutes}m so far)"),
    }
}

#[doc(hidden)]
impl Store {
    /// Returns the limiter that a claimed task's handler is waiting in, and since when, as of its last heartbeat.
    #[boxed]
    pub async fn awaited_limiter(&self, task: &TaskRecord) -> Result<Option<(String, WallMs)>> {
        let handler = self.read_handler(task).await?;
        let Some((name, since)) = handler.and_then(|handler| handler.limiter.zip(handler.limited_since)) else {
            return Ok(None);
        };
        Ok(Some((name, self.state().await?.clock.wall_at(since))))
    }

    /// Returns when the [running step](Self::running_step) began.
    #[boxed]
    pub async fn running_step_start(&self, task: &TaskRecord) -> Result<Option<WallMs>> {
        let Some(since) = self.read_handler(task).await?.and_then(|handler| handler.step_since) else {
            return Ok(None);
        };
        Ok(Some(self.state().await?.clock.wall_at(since)))
    }

    /// Returns when a claimed task's handler last made progress, unless it's waiting or no heartbeat has mentioned it.
    #[boxed]
    pub async fn handler_progress(&self, task: &TaskRecord) -> Result<Option<WallMs>> {
        let Some(handler) = self.read_handler(task).await?.filter(|handler| !handler.is_waiting) else {
            return Ok(None);
        };
        let active_until = handler.progress.max(handler.busy_until.unwrap_or(0));
        Ok(Some(self.state().await?.clock.wall_at(active_until)))
    }

    pub(super) async fn read_handler(&self, task: &TaskRecord) -> Result<Option<HandlerPulse>> {
        let Some(session) = &task.session else { return Ok(None) };
        let pulse = self.get::<PulseRecord>(session.as_str()).await?;
        let mut handlers = pulse.and_then(|pulse| pulse.handlers).into_iter().flatten();
        Ok(handlers.find(|handler| Some(handler.token) == task.token))
    }

    /// Reads an index that's keyed by session, either for the given sessions or for all of them.
    #[boxed]
    async fn scan_by_session(&self, index: &str, sessions: Option<&[String]>) -> Result<Vec<Entry>> {
        let Some(sessions) = sessions else {
            return self.scan_all(Range::under(&[index])).await;
        };

        let scans = sessions
            .iter()
            .map(|session| self.scan_all(Range::under(&[index, session])));
        Ok(try_join_all(scans).await?.concat())
    }

    #[boxed]
    pub(super) async fn read_holdings(&self, sessions: Option<&[String]>) -> Result<BTreeMap<String, Holdings>> {
        let (owned, requested) = try_join(
            self.scan_by_session("own", sessions),
            self.scan_by_session("asks", sessions),
        )
        .await?;

        let mut by_session: BTreeMap<String, Holdings> = BTreeMap::new();
        let mut lock_keys = Vec::new();
        let mut ticket_keys = Vec::new();
        let mut task_keys = Vec::new();
        let mut claimants = Vec::new();
        for entry in owned {
            let [_, session, table, key] = entry.parts()[..] else {
                continue;
            };
            match Table::parse(table) {
                Some(Table::Lock) => lock_keys.push(key.to_owned()),
                Some(Table::LockTicket) => ticket_keys.push(key.to_owned()),
                Some(Table::Task) => {
                    task_keys.push(key.to_owned());
                    claimants.push(session.to_owned());
                }
                Some(Table::TaskTicket) => by_session.entry(session.to_owned()).or_default().wants_task = true,
                _ => {}
            }
        }

        claimants.dedup();
        let (locks, tickets, tasks, pulses, approvals) = try_join5(
            self.get_all::<LockRecord>(&lock_keys),
            self.get_all::<LockTicketRecord>(&ticket_keys),
            self.get_keyed::<TaskRecord>(task_keys),
            self.get_keyed::<PulseRecord>(claimants),
            self.get_keyed::<ApprovalRecord>(record_keys(&requested)),
        )
        .await?;

        for lock in locks.into_iter().flatten() {
            by_session.entry(lock.session.to_string()).or_default().locks.push(lock);
        }
        for ticket in tickets.into_iter().flatten() {
            let paths: Vec<&str> = ticket.paths.iter().map(LockPath::as_str).collect();
            let holdings = by_session.entry(ticket.session.to_string()).or_default();
            holdings.waits.push(paths.join(", "));
        }

        // A delegated claim keeps its token, but is no longer its handler's concern.
        let mut by_claim = BTreeMap::new();
        for Keyed { key: session, record } in pulses {
            for handler in record.handlers.unwrap_or_default() {
                by_claim.insert((session.clone(), handler.token), handler);
            }
        }
        for Keyed { key, record: task } in tasks {
            let Some(session) = &task.session else { continue };
            let holdings = by_session.entry(session.to_string()).or_default();
            if let Some(pulse) = task
                .token
                .and_then(|token| by_claim.remove(&(session.to_string(), token)))
            {
                holdings.handlers.push(Handler {
                    task_key: key,
                    title: task.title.clone(),
                    pulse,
                });
            }
            holdings.tasks.push(task);
        }
        for Keyed { key, record } in approvals {
            let Some(session) = &record.session else { continue };
            let holdings = by_session.entry(session.to_string()).or_default();
            holdings.approvals.push((key, record.requested_at));
        }
        Ok(by_session)
    }
}
