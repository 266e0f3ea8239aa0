//! Folds events into a timeline, one at a time.

use agentcoord::audit::Entry;
use agentcoord::core::record::{AuditRecord, Event, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::time::WallMs;

use super::model::{BackendSwitch, TaskOutcome, Timeline};
use super::spans::Spans;
use super::{locks, outcomes, sessions, tasks};
use crate::records::written_records;

/// The type of the audit entry that a failover or failback writes.
const SWITCH_ENTRY: &str = "engine_switch";

#[derive(Debug)]
pub(crate) struct TimelineBuilder {
    spans: Spans,
    tasks: Vec<TaskOutcome>,
    switches: Vec<BackendSwitch>,
    complete_since: Option<WallMs>,
    /// The time of the latest event. Wall clocks can be set back, and differ between backends, but this only advances.
    latest: WallMs,
}

impl TimelineBuilder {
    pub(crate) fn new(since: WallMs) -> Self {
        Self {
            spans: Spans::new(since),
            tasks: Vec::new(),
            switches: Vec::new(),
            complete_since: None,
            latest: 0,
        }
    }

    /// Adds a task that's claimed right now, if the claim is older than the range.
    pub(crate) fn add_earlier_claim(&mut self, task: &Keyed<TaskRecord>) {
        if task.claimed_at.is_some_and(|at| at < self.spans.since()) {
            tasks::open_claim(&mut self.spans, task);
        }
    }

    /// Notes that some events before `until` are no longer in the log.
    pub(crate) fn note_missing_events(&mut self, until: WallMs) {
        if until >= self.spans.since() {
            self.complete_since = self.complete_since.max(Some(until));
        }
    }

    /// Adds the next event. Events from before the range are ignored.
    pub(crate) fn add_event(&mut self, event: &Event) {
        self.latest = self.latest.max(event.at);
        let at = self.latest;
        if at < self.spans.since() {
            return;
        }

        // A claim whose start isn't in the log can only be vouched for from the point where the log is complete.
        let earliest = self.complete_since.unwrap_or(self.spans.since());
        self.tasks.extend(tasks::apply(&mut self.spans, event, at, earliest));
        locks::apply(&mut self.spans, event, at);
        outcomes::apply(&mut self.spans, event, at);
        sessions::apply(&mut self.spans, event, at);

        let switches = written_records::<AuditRecord>(event)
            .filter_map(|record| Entry::decode(&record.entry).ok())
            .filter(|entry| entry.decision_type == SWITCH_ENTRY)
            .map(|entry| BackendSwitch {
                at,
                reason: entry.reason,
            });
        self.switches.extend(switches);
    }

    pub(crate) fn build(&self, now: WallMs) -> Timeline {
        let since = self.spans.since();
        let until = now.max(self.latest).max(since);

        Timeline {
            since,
            until,
            complete_since: self.complete_since,
            lanes: self.spans.to_lanes(until),
            tasks: self.tasks.clone(),
            switches: self.switches.clone(),
        }
    }
}
