//! Folds events into a timeline, one at a time.

use agentcoord::core::record::{Event, LockRecord, LockTicketRecord, SessionRecord, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::time::WallMs;

use super::model::{BackendSwitch, Timeline};
use super::sessions::Sessions;
use super::spans::Spans;
use super::task_waits::TaskWaits;
use super::tasks::{self, Tasks};
use super::{approvals, locks, outcomes, switches};

#[derive(Debug)]
pub(crate) struct TimelineBuilder {
    spans: Spans,
    sessions: Sessions,
    tasks: Tasks,
    held_locks: locks::HeldLocks,
    switches: Vec<BackendSwitch>,
    complete_since: Option<WallMs>,
    /// The time since which every event has been seen.
    earliest: Option<WallMs>,
    /// The time of the latest event. Wall clocks can be set back, and differ between backends, but this only advances.
    latest: WallMs,
}

impl TimelineBuilder {
    pub(crate) fn new(since: WallMs) -> Self {
        Self {
            spans: Spans::new(since),
            sessions: Sessions::default(),
            tasks: Tasks::default(),
            held_locks: locks::HeldLocks::new(),
            switches: Vec::new(),
            complete_since: None,
            earliest: None,
            latest: 0,
        }
    }

    /// Adds the next event. One from before the range only shows what was in progress when the range began.
    pub(crate) fn add_event(&mut self, event: &Event) {
        self.latest = self.latest.max(event.at);
        let at = self.latest;
        let earliest = *self.earliest.get_or_insert(at);

        self.sessions.apply(&mut self.spans, event, at, earliest);
        self.tasks.apply(&mut self.spans, event, at, earliest);
        locks::apply(&mut self.spans, &mut self.held_locks, event, at);
        approvals::apply(&mut self.spans, event, at);
        outcomes::apply(&mut self.spans, event, at);

        if at >= self.spans.since() {
            self.switches.extend(switches::find(event, at));
        }
    }

    /// Notes that some events before `until` are no longer in the log.
    pub(crate) fn note_missing_events(&mut self, until: WallMs) {
        self.spans.close_all(self.latest);
        self.sessions = Sessions::default();
        self.held_locks.clear();
        self.tasks.waits = TaskWaits::default();
        self.earliest = Some(until);

        if until >= self.spans.since() {
            self.complete_since = self.complete_since.max(Some(until));
        }
    }

    /// Adds a current claim, unless the events have already shown it.
    pub(crate) fn add_claim(&mut self, task: &Keyed<TaskRecord>) {
        tasks::open_claim(&mut self.spans, task);
    }

    /// Adds a current lock, unless the events have already shown it.
    pub(crate) fn add_lock(&mut self, lock: &LockRecord) {
        locks::open_hold(&mut self.spans, lock);
        self.held_locks.insert(lock.number.to_string(), lock.clone());
    }

    /// Adds a request that's in a lock's queue, unless the events have already shown it.
    pub(crate) fn add_lock_wait(&mut self, key: &str, ticket: &LockTicketRecord) {
        locks::open_wait(&mut self.spans, &self.held_locks, key, ticket);
    }

    /// Whether an event has shown this session's record.
    pub(crate) fn has_session(&self, id: &str) -> bool {
        self.sessions.has_record(id)
    }

    /// Adds a live session that no event has shown.
    pub(crate) fn add_session(&mut self, id: &str, record: SessionRecord) {
        let earliest = self.earliest.unwrap_or(self.spans.since());
        self.sessions.update(&mut self.spans, id, record, earliest);
    }

    pub(crate) fn build(&self, now: WallMs) -> Timeline {
        let since = self.spans.since();
        let until = now.max(self.latest).max(since);

        let mut spans = self.spans.clone();
        self.sessions.mark_silent(&mut spans, until);

        Timeline {
            since,
            until,
            complete_since: self.complete_since,
            lanes: spans.into_lanes(until),
            tasks: self.tasks.outcomes.clone(),
            delegations: self.tasks.delegations.list(until),
            switches: self.switches.clone(),
        }
    }
}
