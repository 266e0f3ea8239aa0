//! A run's open waits: which may be delivered, which the handler has dropped, and what to suspend the task on.
//!
//! A wait begins as soon as it's called, but its outcome is only delivered while no step is running, so it can never
//! cut one short. Waits that have already ended go ahead of the steps that have yet to start.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::Result;
use agentcoord_core::task::{Wait, WaitCause};
use agentcoord_core::time::{Deadline, LeaseClock, NEVER};
use agentcoord_core::workflow::{Arrival, StoredKind, Subject, Suspension, Withdrawal};

use super::open_calls::{Method, OpenCall};
use super::{Replay, Stage, WorkflowError};
use crate::failure::Failure;

/// What has happened to this run's waits.
#[derive(Default)]
pub(crate) struct Waits {
    /// Those that the handler has dropped, until that has been stored.
    dropped: BTreeMap<String, Dropped>,
    /// When the handler last got a step's result.
    last_result_at: u64,
    /// When it last had another reason to drop a wait: the outcome of a wait, or a step's failure.
    last_excuse_at: u64,
    /// When it last got a step's failure.
    last_failure_at: u64,
    /// Whether it has got any outcome that wasn't replayed.
    has_new_outcome: bool,
    /// Grows whenever a wait enters another [`Phase`].
    changes: u64,
    /// Whether a task is watching for the waits to end.
    pub(crate) is_watched: bool,
    /// When that last found nothing to deliver. The steps that were opened by then may start.
    checked_at: u64,
    /// The topics on which the handler has got a message.
    pub(crate) topics_in_use: BTreeSet<Subject>,
    /// How many times a call has been opened or closed.
    pub(crate) turnover: u64,
    /// What Python has last said about the handler's other branches.
    pub(crate) branches: BranchReport,
}

#[derive(Default)]
pub(crate) struct BranchReport {
    /// The [`Waits::turnover`] at that time.
    pub(crate) turnover: u64,
    /// Whether they were all waiting too.
    pub(crate) are_idle: bool,
    /// How many reports in a row have had that.
    pub(crate) count: u32,
}

struct Dropped {
    kind: StoredKind,
    after_ms: u64,
    /// Whether it had been saved with its outcome.
    has_result: bool,
    has_lost_to_step: bool,
    /// Whether the run had yet to read what earlier ones had saved.
    is_early: bool,
    at: u64,
    /// Whether a step beside it had failed, so that the error may be on its way out of the handler.
    follows_failure: bool,
    /// Whether a call that was open at that time has had an outcome since.
    has_survivors: bool,
}

/// How far an open wait has got.
pub(crate) enum Phase {
    Opening,
    /// An earlier run has saved its outcome.
    Replaying,
    /// An earlier run has dropped it, and this one is expected to do the same.
    Withdrawn,
    Pending(PendingWait),
    /// It's the next to be delivered, but has yet to notice.
    Chosen(PendingWait, Result<Ending>),
    /// Its outcome is being saved and delivered.
    Ending(Option<Subject>),
    /// The handler has completed without it.
    Abandoned,
}

/// A wait that has been saved, and may end at any time.
#[derive(Clone)]
pub(crate) struct PendingWait {
    pub(crate) cause: WaitCause,
    /// A sleep has none.
    pub(crate) subject: Option<Subject>,
    pub(crate) deadline: Deadline,
    /// Whether it has only just begun, with some time to run, and without any call beside it.
    pub(crate) is_fresh: bool,
}

/// What has ended a wait.
pub(crate) enum Ending {
    Arrival(Arrival),
    Deadline,
}

/// What a run's open calls mean for its waits.
#[derive(Default)]
pub(crate) struct Survey {
    /// Changes whenever anything else here may have.
    pub(crate) version: (u64, u64),
    /// The steps that are running or being replayed.
    pub(crate) steps: Vec<String>,
    /// Whether a call is about to begin or to end.
    pub(crate) is_changing: bool,
    /// Whether the handler has yet to drop a wait that an earlier run has dropped.
    pub(crate) expects_drop: bool,
    /// Whether an asyncio handler reports on its branches.
    pub(crate) has_reports: bool,
    /// In the order in which they were opened.
    pub(crate) pending: Vec<(String, PendingWait)>,
    /// What the waits that the handler isn't polling were about to take.
    pub(crate) reserved: Vec<Subject>,
}

impl Survey {
    pub(crate) fn has_deadline(&self) -> bool {
        self.pending.iter().any(|(_, wait)| wait.deadline != NEVER.into())
    }

    pub(crate) fn find_earliest(&self, clock: &LeaseClock) -> Option<&(String, PendingWait)> {
        self.pending.iter().min_by_key(|(_, wait)| wait.deadline.rank(clock))
    }

    /// Returns the wait that has ended first, if any. `arrival` is the first one for any of them, and was read after
    /// `clock`.
    pub(crate) fn choose(&self, arrival: Option<Arrival>, clock: &LeaseClock) -> Option<(&str, Ending)> {
        let (earliest, timer) = self.find_earliest(clock)?;
        let Some(arrival) = arrival else {
            let has_expired = timer.deadline.lease_time(clock) <= clock.now;
            return has_expired.then_some((earliest, Ending::Deadline));
        };

        // A worker that's late mustn't extend a timeout.
        if !timer.deadline.admits(arrival.lease, arrival.wall) {
            return Some((earliest, Ending::Deadline));
        }
        let is_recipient = |wait: &PendingWait| wait.subject.as_ref() == Some(&arrival.subject);
        let (name, _) = self.pending.iter().find(|(_, wait)| is_recipient(wait))?;
        Some((name, Ending::Arrival(arrival)))
    }

    /// Describes the pending waits, for the task to be suspended on them.
    pub(crate) fn to_suspension(&self, clock: &LeaseClock) -> Option<Suspension> {
        let urgency = |wait: &PendingWait| match wait.cause {
            WaitCause::Approval(_) => 0,
            WaitCause::Message => 1,
            WaitCause::Subtasks(_) => 2,
            _ => 3,
        };
        let pending = self.pending.iter();
        let (name, shown) = pending.min_by_key(|(_, wait)| (urgency(wait), wait.deadline.rank(clock)))?;
        let mut wait = Wait::new(name, shown.cause.clone());
        wait.others = u32::try_from(self.pending.len() - 1).unwrap_or(u32::MAX);

        let steps = [self.find_earliest(clock)?, self.pending.last()?];
        let mut steps = Vec::from(steps.map(|(name, wait)| (StoredKind::from(&wait.cause), name.clone())));
        steps.dedup();
        let subjects = self.pending.iter().filter_map(|(_, wait)| wait.subject.clone());
        Some(Suspension {
            wait,
            subjects: subjects.collect(),
            steps,
        })
    }
}

impl Replay {
    pub(crate) fn set_phase(&mut self, name: &str, phase: Phase) {
        self.waits.changes += 1;
        let call = self.open.get_mut(name);
        if !matches!(call.phase, Phase::Abandoned) {
            call.phase = phase;
        }
    }

    /// Records that a request is about to save a wait, unless it has been abandoned. The run may end before the reply.
    pub(crate) fn begin_request(&mut self, name: &str) -> Result<(), WorkflowError> {
        let call = self.open.get(name);
        if matches!(call.phase, Phase::Abandoned) {
            return Err(WorkflowError::RunEnded);
        }
        self.history.saving.insert(name.to_owned());
        self.history
            .open_waits
            .insert(name.to_owned(), call.method.stored_kind());
        Ok(())
    }

    pub(crate) fn version(&self) -> (u64, u64) {
        (self.clock, self.waits.changes)
    }

    /// Looks at the open calls, or returns `None` if there's no wait left to watch. A wait that `is_neglected` isn't
    /// being polled, so it doesn't count.
    pub(crate) fn survey(&mut self, is_neglected: impl Fn(&str, &OpenCall) -> bool) -> Option<Survey> {
        let mut survey = Survey::default();
        let mut has_waits = false;

        for (name, call) in &mut self.open.calls {
            if call.is_step() {
                let is_replayed =
                    self.history.find_failure(&call.id).is_some() || !self.history.has_nothing_to_replay(name);
                if call.has_started || is_replayed {
                    survey.steps.push(name.clone());
                } else if !call.is_held_for_waits || call.opened_at <= self.waits.checked_at {
                    survey.is_changing |= !is_neglected(name, call);
                }
            }
            if !call.method.is_wait() {
                continue;
            }

            has_waits |= matches!(call.phase, Phase::Pending(_) | Phase::Chosen(..) | Phase::Ending(_));
            survey.has_reports |= call.has_reports;
            if let Phase::Pending(wait) = &mut call.phase {
                wait.is_fresh &= !call.is_concurrent;
            }
            match (&call.phase, is_neglected(name, call)) {
                (Phase::Chosen(wait, _), true) => call.phase = Phase::Pending(wait.clone()),
                (Phase::Ending(subject), true) => survey.reserved.extend(subject.clone()),
                (Phase::Abandoned, _) | (_, true) => {}
                (Phase::Pending(wait), false) => survey.pending.push((name.clone(), wait.clone())),
                (Phase::Withdrawn, false) => survey.expects_drop = true,
                (_, false) => survey.is_changing = true,
            }
        }

        survey.version = self.version();
        (has_waits && !self.is_over()).then_some(survey)
    }

    /// Makes a pending wait the next to be delivered.
    pub(crate) fn choose_wait(&mut self, name: &str, ending: Result<Ending>) {
        if let Phase::Pending(wait) = &self.open.get(name).phase {
            self.set_phase(name, Phase::Chosen(wait.clone(), ending));
        }
    }

    /// Returns how a wait has ended, if it has been chosen.
    pub(crate) fn take_ending(&mut self, name: &str) -> Option<Result<Ending>> {
        self.waits.changes += 1;
        let phase = &mut self.open.get_mut(name).phase;
        match std::mem::replace(phase, Phase::Opening) {
            Phase::Chosen(wait, ending) => {
                *phase = Phase::Ending(wait.subject);
                Some(ending)
            }
            other => {
                *phase = other;
                None
            }
        }
    }

    /// Returns whether an earlier run had a wait that this one has yet to reach, and that may have ended first.
    pub(crate) fn has_missing_waits(&mut self) -> bool {
        let reached = &self.names.tries;
        self.history.expected_waits.retain(|name| !reached.contains_key(name));
        !self.history.expected_waits.is_empty()
    }

    /// Returns whether the handler has learned nothing new since an earlier run stopped at its waits.
    pub(super) fn is_returning_to_waits(&self) -> bool {
        let is_ahead = |name: &String| self.history.earlier.contains_key(name) && !self.names.ended.contains(name);
        !self.waits.has_new_outcome && self.history.open_waits.keys().any(is_ahead)
    }

    /// Returns whether it has also opened all of them, so that nothing shows how much further that run has got.
    pub(crate) fn has_reopened_waits(&self) -> bool {
        self.is_returning_to_waits()
            && self
                .history
                .open_waits
                .keys()
                .all(|name| self.names.tries.contains_key(name))
    }

    /// Returns whether a wait's saved outcome is on its way to the handler, which may then drop a new step.
    pub(crate) fn is_replaying_wait(&self, is_neglected: impl Fn(&str, &OpenCall) -> bool) -> bool {
        let is_replaying = |(name, call): (&String, &OpenCall)| {
            let is_saved = matches!(call.phase, Phase::Opening | Phase::Replaying) && self.is_wait_over(name);
            is_saved && !is_neglected(name, call)
        };
        !self.is_over() && self.open.waits().any(is_replaying)
    }

    /// Returns whether a call is a step that a wait could make the handler drop. An enqueue may block an event loop.
    pub(crate) fn may_yield_to_waits(&self, name: &str) -> bool {
        let call = self.open.get(name);
        self.open.wait_count > 0
            && call.method == Method::Step
            && call.scope().is_none()
            && !self.matching.is_enqueue(name)
    }

    /// Returns whether a new step has to let any waits that have ended go first, and marks it if so.
    pub(crate) fn hold_for_waits(&mut self, step: &str) -> bool {
        let call = self.open.get_mut(step);
        call.is_held_for_waits = self.waits.is_watched && call.opened_at > self.waits.checked_at;
        call.is_held_for_waits
    }

    /// Lets the steps that are open now start. Returns whether that's news.
    pub(crate) fn release_steps(&mut self) -> bool {
        std::mem::replace(&mut self.waits.checked_at, self.clock) < self.clock
    }

    /// Returns whether a new call may have to wait for this run's waits, or to withdraw one.
    pub(crate) fn has_waits(&self) -> bool {
        self.open.wait_count > 0 || !self.waits.dropped.is_empty()
    }

    /// Records that the handler has got the outcome of a call.
    pub(super) fn record_outcome(&mut self, name: &str, call: &OpenCall) {
        self.waits.has_new_outcome |= call.has_started;
        for dropped in self.waits.dropped.values_mut() {
            dropped.has_survivors |= call.opened_at < dropped.at;
        }

        if call.method.is_wait() {
            self.history.open_waits.remove(name);
            self.waits.last_excuse_at = self.clock;
        } else if !call.has_result {
            (self.waits.last_excuse_at, self.waits.last_failure_at) = (self.clock, self.clock);
        } else if call.method == Method::Step && !self.matching.is_enqueue(name) {
            self.waits.last_result_at = self.clock;
        }
    }

    /// Lets the handler drop a wait that has just been opened in the place of another, whatever a step does meanwhile.
    pub(crate) fn record_reopening(&mut self) {
        self.waits.last_excuse_at = self.clock;
    }

    /// Records that the handler has dropped a wait, `after_ms` since it was opened.
    pub(crate) fn drop_wait(&mut self, name: &str, after_ms: u64) {
        // The handler may carry on without an outcome that an earlier run has acted on, but that stays saved.
        let was_used = self.is_wait_over(name) && self.has_later_saved_calls();
        self.cancel_delivery(name);

        let call = self.open.get(name);
        let is_withdrawn = matches!(call.phase, Phase::Withdrawn | Phase::Abandoned);
        if !self.is_over() && !is_withdrawn && !was_used {
            let waits = &mut self.waits;
            let dropped = Dropped {
                kind: call.method.stored_kind(),
                after_ms,
                has_result: call.has_result || matches!(call.phase, Phase::Replaying),
                has_lost_to_step: waits.last_excuse_at < call.opened_at && call.opened_at < waits.last_result_at,
                is_early: self.stage == Stage::Loading,
                at: self.clock + 1,
                follows_failure: call.opened_at < waits.last_failure_at,
                has_survivors: false,
            };
            waits.dropped.insert(name.to_owned(), dropped);
        }
        self.set_phase(name, Phase::Abandoned);
    }

    /// Drops the waits that are still open as the handler completes. Python may still be cancelling them.
    pub(super) fn abandon_waits(&mut self) {
        for name in Vec::from_iter(self.open.waits().map(|(name, _)| name.clone())) {
            if !self.is_wait_over(&name) {
                self.drop_wait(&name, 0);
            }
        }
    }

    /// Returns whether the drop of a wait is news to the backend.
    fn needs_withdrawal(&self, name: &str, dropped: &Dropped) -> bool {
        let earlier = self.history.earlier.get(name);
        !dropped.is_early || earlier.is_none_or(|saved| saved.is_open())
    }

    /// Refuses a wait that the handler has dropped in favour of a step's result. Call this once it has carried on
    /// without the wait, because any error that ends the handler drops waits too.
    pub(crate) fn find_lost_race(&self) -> Option<Failure> {
        let mut dropped = self.waits.dropped.iter();
        let (wait, _) = dropped.find(|(name, wait)| wait.has_lost_to_step && !self.is_wait_over(name))?;
        let reason = format!(
            "the handler dropped `{wait}` after a step beside it had finished. A wait lets the running steps finish \
             first, so it can't win a race against them. To limit a step's time, give it a timeout. To stop on request, \
             cancel the task, or call `receive` with a timeout of zero between the steps"
        );
        (!self.is_over()).then(|| self.refusal(wait, reason))
    }

    /// Returns whether a step's failure has just made the handler drop a wait, and may yet end the run.
    pub(crate) fn may_be_unwinding(&self) -> bool {
        let last_outcome_at = self.waits.last_excuse_at.max(self.waits.last_result_at);
        let mut dropped = self.waits.dropped.values();
        dropped.any(|wait| wait.follows_failure && last_outcome_at < wait.at)
    }

    /// Returns whether a dropped wait is keeping a message from the others.
    pub(crate) fn has_dropped_message(&self) -> bool {
        let mut dropped = self.waits.dropped.values();
        dropped.any(|wait| wait.has_result && wait.kind == StoredKind::Receive)
    }

    /// Lists the dropped waits whose withdrawal has yet to be stored.
    pub(crate) fn list_withdrawals(&mut self) -> Vec<Withdrawal> {
        let mut dropped = std::mem::take(&mut self.waits.dropped);
        dropped.retain(|name, wait| self.needs_withdrawal(name, wait));
        self.waits.dropped = dropped;

        let describe = |(name, wait): (&String, &Dropped)| Withdrawal {
            kind: wait.kind,
            name: name.clone(),
            after: wait.after_ms,
        };
        self.waits.dropped.iter().map(describe).collect()
    }

    /// Lists those that a call withdraws before it acts. A call in another branch doesn't show that the handler has
    /// carried on after an error, and a retry would need the waits that the error has dropped.
    pub(crate) fn list_due_withdrawals(&mut self) -> Vec<Withdrawal> {
        let mut withdrawals = self.list_withdrawals();
        let calls = self.open.calls.values().filter(|call| call.method != Method::Section);
        let oldest = calls
            .filter(|call| !matches!(call.phase, Phase::Abandoned))
            .map(|call| call.opened_at)
            .min();

        withdrawals.retain(|wait| {
            let dropped = &self.waits.dropped[&wait.name];
            let has_survivors = dropped.has_survivors || oldest.is_some_and(|at| at < dropped.at);
            !dropped.follows_failure || !has_survivors || dropped.has_result
        });
        withdrawals
    }

    /// Lists the saved waits that have no outcome, including those that this run hasn't reached.
    pub(crate) fn list_open_waits(&self) -> Vec<Withdrawal> {
        let describe = |(name, kind): (&String, &StoredKind)| Withdrawal {
            kind: *kind,
            name: name.clone(),
            after: 0,
        };
        self.history.open_waits.iter().map(describe).collect()
    }

    /// Lists those that have an approval or subtasks.
    pub(crate) fn list_waits_with_targets(&self) -> Vec<Withdrawal> {
        let mut waits = self.list_open_waits();
        waits.retain(|wait| matches!(wait.kind, StoredKind::Approval | StoredKind::Subtasks));
        waits
    }

    pub(crate) fn record_withdrawal(&mut self, wait: &Withdrawal) {
        self.waits.dropped.remove(&wait.name);
        self.history.record_withdrawn(&wait.name, wait.kind);
    }
}
