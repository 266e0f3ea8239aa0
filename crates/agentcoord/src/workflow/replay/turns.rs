//! Hands concurrent outcomes to the handler in the [order](super::order) in which it first got them.

use super::Replay;
use super::log::Outcome;
use super::open_call::{Handover, OpenCall, Poller};
use super::order::{ALONE, UNPROMISED};
use crate::task::failure::Failure;

/// After this many, a task's outcomes are no longer held back.
const MAX_FALSE_STARTS: u32 = 3;

/// Whether the handler may have a call's outcome.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::workflow) enum Turn {
    Now,
    /// Ask again once the calls beside it have had a chance to open, as they did in the first run.
    Soon,
    /// It comes after the outcome of this open call.
    After(String),
    /// It comes after the outcome of a call that this run hasn't made yet, and may never make.
    AfterMissing,
}

impl Replay {
    /// Returns the number to save a step's result with, which tells later runs when the handler will have got it.
    pub(in crate::workflow) fn number_result(&mut self, name: &str) -> u32 {
        self.history.record_saving(name);
        let call = self.call_mut(name);
        call.has_result = true;
        if !call.has_rivals {
            ALONE
        } else if call.caller.enclosing.is_some() || call.handover == Handover::Cancelled {
            UNPROMISED
        } else {
            self.history.promise(name)
        }
    }

    pub(in crate::workflow) fn has_rivals(&self, name: &str) -> bool {
        self.open[name].has_rivals
    }

    /// Returns whether the handler may have a call's outcome yet. A new outcome comes after those of earlier runs.
    pub(in crate::workflow) fn turn(&mut self, name: &str) -> Turn {
        let turn = self.find_turn(name);
        let handover = &mut self.call_mut(name).handover;
        if *handover != Handover::Cancelled {
            *handover = if turn == Turn::Now {
                Handover::Due
            } else {
                Handover::Held
            };
        }
        turn
    }

    fn find_turn(&mut self, name: &str) -> Turn {
        let call = &self.open[name];
        let is_waiting = matches!(call.handover, Handover::NotReady | Handover::Held) && self.keeps_order();
        let Some(outcome) = self.outcome_of(name, call).filter(|_| is_waiting) else {
            return Turn::Now;
        };

        let scope = call.caller.enclosing.as_deref();
        if self.history.order.welcome_back(scope, &outcome) && self.has_waited_in_vain {
            self.warn(
                "a replay may have got concurrent results in another order, because it made a call later than the \
                 first run did; unless a deploy caused that, move semaphores, limiters and slow work inside the steps",
            );
        }

        let call = &self.open[name];
        let Some(next) = self.history.order.next(call.caller.enclosing.as_deref()) else {
            return Turn::Now;
        };

        // A saved result doesn't yield if it's next, since a deadline around it may have passed long ago.
        if call.handover == Handover::NotReady && (call.has_started || matches!(outcome, Outcome::Failure(..))) {
            Turn::Soon
        } else if next.step() == name || (call.has_started && !call.has_rivals) {
            Turn::Now
        } else if self.is_coming(next) {
            Turn::After(next.step().to_owned())
        } else {
            Turn::AfterMissing
        }
    }

    /// Gives up on whatever a call's outcome has been waiting for. Returns the call whose outcome is due next, if any.
    pub(in crate::workflow) fn stop_waiting(&mut self, name: &str) -> Option<String> {
        match self.find_turn(name) {
            Turn::AfterMissing => self.skip_missing(name),
            Turn::After(_) => self.call_mut(name).handover = Handover::Due,
            Turn::Now | Turn::Soon => {}
        }
        self.due_beside(name)
    }

    /// Stops expecting the outcomes that come before the first one of an open call.
    fn skip_missing(&mut self, name: &str) {
        self.tick();
        // A step that has had to run again can hold up calls that used to come after it. That's no mistake.
        let has_rerun = self.history.has_forgotten_failures() || self.open.values().any(|call| call.has_started);
        self.has_waited_in_vain |= !has_rerun;

        let scope = self.open[name].caller.enclosing.as_deref();
        while self.history.order.next(scope).is_some_and(|next| !self.is_coming(next)) {
            self.history.order.skip(scope);
        }
    }

    /// Takes a cancelled step out of the order. Returns whether its outcome was being held back.
    pub(super) fn cancel_turn(&mut self, name: &str) -> bool {
        let call = &self.open[name];
        let was_held = matches!(call.handover, Handover::Held | Handover::Due);
        let scope = call.caller.enclosing.clone();

        if self.keeps_order()
            && (was_held || call.has_started)
            && let Some(outcome) = self.outcome_of(name, call)
        {
            let may_be_timeout = self.may_have_timed_out_in_replay(call, &outcome);
            if may_be_timeout && self.find_turn(name) == Turn::AfterMissing {
                self.skip_missing(name);
                self.record_false_start(name);
            } else if may_be_timeout && self.has_later_saved_calls() {
                // If it had lost a race, that would have been logged before any later call acted.
                self.record_false_start(name);
            } else {
                self.history.withdraw(scope.as_deref(), &outcome);
            }
        }
        self.call_mut(name).handover = Handover::Cancelled;
        was_held
    }

    /// Whether a timeout, rather than a lost race, may have cancelled a call whose outcome was being replayed.
    fn may_have_timed_out_in_replay(&self, call: &OpenCall, outcome: &Outcome) -> bool {
        let scope = call.caller.enclosing.as_deref();
        let order = &self.history.order;
        if !order.knows(scope, outcome) || order.was_skipped(scope, outcome) {
            return false;
        }

        // No other outcome has arrived since the call opened, so it can't have lost to one.
        if self.last_handover_at < call.opened_at {
            return true;
        }
        // A spawned task can react to an earlier outcome a moment sooner than in the first run.
        if call.caller.poller != Poller::Handler {
            return false;
        }
        // The handler's own timeout would have let the next outcome through, but a race doesn't.
        order.next(scope) != Some(outcome)
    }

    /// Whether an earlier run got further than this one has.
    fn has_later_saved_calls(&self) -> bool {
        self.history
            .last_saved()
            .is_some_and(|last| !self.tries.contains_key(last))
    }

    /// Ends the run, because the handler is about to go on without an outcome that it has had before. A timeout has
    /// probably fired while that was held back.
    fn record_false_start(&mut self, name: &str) {
        self.history.record_false_start();
        self.halt_with(Failure::put_back(format!(
            "step `{name}` was cancelled while its saved outcome was waiting for its turn; release the task"
        )));
        if self.history.false_starts() == MAX_FALSE_STARTS {
            self.warn(&format!(
                "concurrent results may now be replayed in another order, because the handler keeps cancelling `{name}` \
                 before its turn; put the timeout inside the step"
            ));
        }
    }

    fn keeps_order(&self) -> bool {
        !self.is_over() && self.history.false_starts() < MAX_FALSE_STARTS
    }

    /// Records whether the handler has got the outcome of a call that has ended. Returns the call that's due next.
    pub(super) fn pass_turn(&mut self, name: &str, call: &OpenCall) -> Option<String> {
        if call.handover == Handover::Due {
            self.last_handover_at = self.clock;
        }

        let scope = call.caller.enclosing.as_deref();
        let outcome = self.outcome_of(name, call).filter(|_| self.keeps_order());
        let is_ordered = call.has_rivals || !call.has_started;
        match (call.handover, outcome) {
            (Handover::Due, Some(outcome)) => self.history.order.receive(scope, outcome, is_ordered),
            (Handover::Held, Some(outcome)) => self.history.withdraw(scope, &outcome),
            _ => {}
        }
        self.next_due(call)
    }

    /// Returns the call whose outcome is due next, of those beside an open one.
    pub(in crate::workflow) fn due_beside(&self, name: &str) -> Option<String> {
        self.next_due(&self.open[name])
    }

    fn next_due(&self, beside: &OpenCall) -> Option<String> {
        let next = self.history.order.next(beside.caller.enclosing.as_deref())?;
        Some(next.step().to_owned())
    }

    /// Returns how a call appears in the order. A replayed one only does if it had rivals.
    fn outcome_of(&self, name: &str, call: &OpenCall) -> Option<Outcome> {
        match self.history.find_failure(&call.id) {
            Some((_, tried)) => Some(Outcome::Failure(name.to_owned(), tried.number?)),
            None => (call.has_started || call.had_rivals).then(|| Outcome::Result(name.to_owned())),
        }
    }

    /// Returns whether the call for an outcome is open. A step that's waiting to be cancelled again doesn't count,
    /// because that may take so long that the timeouts of the other steps would fire.
    fn is_coming(&self, outcome: &Outcome) -> bool {
        self.open.get(outcome.step()).is_some_and(|call| {
            let failure = self.history.find_failure(&call.id);
            !failure.is_some_and(|(_, tried)| tried.is_cancellation())
        })
    }
}
