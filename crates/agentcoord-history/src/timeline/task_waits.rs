//! Follows the agents that are waiting for a task, and what's holding up the tasks that they could take.

use std::collections::BTreeMap;

use agentcoord::core::agent::can_claim;
use agentcoord::core::record::{Event, TaskRecord, TaskTicketRecord};
use agentcoord::core::task::{TaskStatus, WaitCause};
use agentcoord::core::time::WallMs;

use super::model::{Holdup, SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::records::{deleted_keys, written_records};

/// Explaining a wait mustn't cost more with a large backlog.
const MAX_EXAMINED_TASKS: usize = 100;

#[derive(Debug, Default)]
pub(super) struct TaskWaits {
    tickets: BTreeMap<String, TaskTicketRecord>,
    held_up: BTreeMap<(Holdup, String), TaskRecord>,
    /// Whether a wait's reason may have changed since the last event.
    has_changed: bool,
}

impl TaskWaits {
    /// Takes note of a task that an event has written, or deleted if there's no record.
    pub(super) fn follow_task(&mut self, key: &str, task: Option<TaskRecord>) {
        for holdup in [Holdup::Answer, Holdup::Approval, Holdup::OtherTasks] {
            self.has_changed |= self.held_up.remove(&(holdup, key.to_owned())).is_some();
        }
        if let Some(task) = task
            && let Some(holdup) = find_holdup(&task)
        {
            self.held_up.insert((holdup, key.to_owned()), task);
            self.has_changed = true;
        }
    }

    /// Keeps a span open for each waiting agent, and starts a new one whenever its reason changes.
    pub(super) fn apply(&mut self, spans: &mut Spans, event: &Event, at: WallMs) {
        for ticket in written_records::<TaskTicketRecord>(event) {
            let wait = OpenSpan {
                who: agent_lane(&ticket.name),
                start: ticket.since,
                kind: self.explain(&ticket),
                session: Some(ticket.session.to_string()),
            };
            spans.open(Cause::TaskTicket(ticket.key.clone()), wait);
            self.tickets.insert(ticket.key, ticket.record);
        }
        for key in deleted_keys::<TaskTicketRecord>(event) {
            spans.close(&Cause::TaskTicket(key.to_owned()), at);
            self.tickets.remove(key);
        }

        if std::mem::take(&mut self.has_changed) {
            for (key, ticket) in self.tickets.iter().filter(|(_, ticket)| ticket.is_queued()) {
                spans.change_kind(Cause::TaskTicket(key.clone()), self.explain(ticket), at);
            }
        }
    }

    fn explain(&self, ticket: &TaskTicketRecord) -> SpanKind {
        let mut tasks = self.held_up.iter().take(MAX_EXAMINED_TASKS);
        let found = tasks.find(|(_, task)| can_claim(&ticket.tags, &ticket.capabilities, &task.tags, &task.requires));
        SpanKind::Wait(Wait::Task(
            found.map(|((holdup, _), task)| (*holdup, task.title.clone())),
        ))
    }
}

fn find_holdup(task: &TaskRecord) -> Option<Holdup> {
    let facts = task.facts();
    match facts.wait().map(|wait| wait.cause) {
        Some(WaitCause::Approval(_)) => Some(Holdup::Approval),
        _ if facts.is_waiting_for_answer() => Some(Holdup::Answer),
        _ if task.status == TaskStatus::Blocked && facts.hold().is_none() => Some(Holdup::OtherTasks),
        _ => None,
    }
}
