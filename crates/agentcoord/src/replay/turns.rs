//! Delivers concurrent outcomes to the handler in the [order](super::order) in which it first got them.
//!
//! A replayed outcome is held back until it's at the front of that order, and a new one until the order is used up. If
//! the call at the front is never made, or never polled, the replay *stalls*. The call may only be late, so a worker
//! restarts the run, and only skips the call if the next run stalls too. It's skipped the first time if there's no
//! worker, or if the run has already started a new call.

use super::log::Outcome;
use super::open_calls::{Delivery, OpenCall, Poller};
use super::order::{NOT_CONCURRENT, ORDERED_BY_LOG};
use super::{Replay, Stage};

/// After this many, a task's outcomes are no longer held back.
const MAX_TIMED_OUT_REPLAYS: u32 = 3;

/// Whether the handler may have a call's outcome.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Now,
    /// Ask again once the calls beside it have had a chance to open, as they did in the first run.
    Soon,
    /// It comes after the outcome of this open call.
    After(String),
    /// It comes after the outcome of a call that this run hasn't made yet, and may never make.
    AfterMissing,
}

impl Replay {
    /// Returns the number to save a step's result with, which tells later runs its place in the order.
    pub(crate) fn number_result(&mut self, name: &str) -> u32 {
        self.history.saving.insert(name.to_owned());
        let call = self.open.get_mut(name);
        call.has_result = true;
        if !call.is_concurrent {
            NOT_CONCURRENT
        } else if call.caller.enclosing.is_some() || call.delivery == Delivery::Cancelled {
            ORDERED_BY_LOG
        } else {
            self.history.number_result(name)
        }
    }

    /// Returns whether the handler may have a call's outcome yet.
    pub(crate) fn turn(&mut self, name: &str) -> Turn {
        let turn = self.find_turn(name);
        let call = self.open.get_mut(name);
        call.delivery = match call.delivery {
            Delivery::Cancelled => Delivery::Cancelled,
            _ if turn == Turn::Now => Delivery::Due,
            _ => Delivery::Held,
        };
        turn
    }

    fn find_turn(&mut self, name: &str) -> Turn {
        let call = self.open.get(name);
        let is_waiting = matches!(call.delivery, Delivery::NotReady | Delivery::Held) && self.keeps_order();
        let Some(outcome) = self.outcome_of(name, call).filter(|_| is_waiting) else {
            return Turn::Now;
        };

        let is_late = self.history.order.restore_skipped(call.scope(), &outcome) && self.turns.has_unexplained_skip;
        // Tokio starts spawned tasks in any order anyway, and the order only matters if an earlier run has built on it.
        if is_late && call.caller.poller != Poller::Spawned && self.has_later_saved_calls() {
            self.warn(
                "a replay may have got concurrent results in another order, because it made a call later than the \
                 first run did; unless a deploy caused that, move semaphores, limiters and slow work inside the steps",
            );
        }

        let call = self.open.get(name);
        let Some(next) = self.history.order.next(call.scope()) else {
            let is_replayed_wait = call.method.is_wait() && !call.has_started;
            return if is_replayed_wait && call.delivery == Delivery::NotReady {
                Turn::Soon
            } else {
                Turn::Now
            };
        };

        // A saved result doesn't yield if it's next, since a deadline around it may have passed long ago.
        // A wait's does, so that the waits that it has beaten are opened too, and keep their numbers.
        let yields = call.has_started || call.method.is_wait() || matches!(outcome, Outcome::Failure(..));
        if call.delivery == Delivery::NotReady && yields {
            Turn::Soon
        } else if next.step() == name || (call.has_started && !call.is_concurrent) {
            Turn::Now
        } else if self.has_open_call_for(next) {
            Turn::After(next.step().to_owned())
        } else {
            Turn::AfterMissing
        }
    }

    /// Ends the stall that's holding back a call's outcome, by restarting the run or by skipping what it's waiting for.
    pub(crate) fn end_stall(&mut self, name: &str) {
        if self.context.is_in_worker && self.try_restart_for_stall(name) {
            return;
        }
        self.turns.has_given_up_waiting = true;
        match self.find_turn(name) {
            Turn::AfterMissing => self.skip_missing(name),
            _ => self.open.get_mut(name).delivery = Delivery::Due,
        }
    }

    /// Restarts the run, unless the one before it has stalled too, or a restart could cut a new call short.
    fn try_restart_for_stall(&mut self, name: &str) -> bool {
        let may_restart = self.stage == Stage::Replaying && !self.history.log.was_restarted_for_stall;
        if may_restart {
            self.history.edit_log().was_restarted_for_stall = true;
            self.restart(format!("`{name}` was waiting for an earlier call that didn't come"));
        }
        may_restart
    }

    /// Stops expecting the outcomes that come before the first one of an open call.
    fn skip_missing(&mut self, name: &str) {
        self.advance_clock();
        // A step that has had to run again can hold up calls that used to come after it. That's no mistake.
        let has_rerun = !self.history.log.forgotten.is_empty() || self.open.calls.values().any(|call| call.has_started);
        self.turns.has_unexplained_skip |= !has_rerun;

        let scope = self.open.get(name).scope();
        while self
            .history
            .order
            .next(scope)
            .is_some_and(|next| !self.has_open_call_for(next))
        {
            self.history.order.skip(scope);
        }
    }

    /// Takes a cancelled step out of the order. Returns whether its outcome was being held back.
    pub(super) fn cancel_delivery(&mut self, name: &str) -> bool {
        let call = self.open.get(name);
        let was_held = matches!(call.delivery, Delivery::Held | Delivery::Due);
        let scope = call.caller.enclosing.clone();

        if self.keeps_order()
            && (was_held || call.has_started)
            && let Some(outcome) = self.outcome_of(name, call)
        {
            let may_be_timeout = self.may_have_timed_out_in_replay(call, &outcome);
            if may_be_timeout && self.find_turn(name) == Turn::AfterMissing {
                // The handler's own timer has ended a stall.
                if !self.try_restart_for_stall(name) {
                    self.skip_missing(name);
                    self.restart_after_timeout(name);
                }
            } else if may_be_timeout && self.has_later_saved_calls() {
                // If it had lost a race, that would have been logged before any later call acted.
                self.restart_after_timeout(name);
            } else {
                self.history.withdraw(scope.as_deref(), &outcome);
            }
        }
        self.open.get_mut(name).delivery = Delivery::Cancelled;
        was_held
    }

    /// Whether a timeout, rather than a lost race, may have cancelled a call whose outcome was being replayed.
    fn may_have_timed_out_in_replay(&self, call: &OpenCall, outcome: &Outcome) -> bool {
        let order = &self.history.order;
        if !order.knows(call.scope(), outcome) || order.was_skipped(call.scope(), outcome) {
            return false;
        }

        // No other outcome has arrived since the call opened, so it can't have lost to one.
        if self.turns.last_delivery_at < call.opened_at {
            return true;
        }
        // A spawned task can react to an earlier outcome a moment sooner than in the first run.
        if call.caller.poller != Poller::Handler {
            return false;
        }
        // The handler's own timeout would have let the next outcome through, but a race doesn't.
        order.next(call.scope()) != Some(outcome)
    }

    /// Whether an earlier run got further than this one has.
    pub(super) fn has_later_saved_calls(&self) -> bool {
        let last = self.history.saved.last();
        last.is_some_and(|last| !self.names.tries.contains_key(last))
    }

    /// Restarts the run, because the handler is about to continue without an outcome that it has had before.
    pub(super) fn restart_after_timeout(&mut self, name: &str) {
        self.history.edit_log().timed_out_replays += 1;
        self.restart(format!("step `{name}` was cancelled while it was being replayed"));
        if self.history.log.timed_out_replays == MAX_TIMED_OUT_REPLAYS {
            self.warn(&format!(
                "replays may now take another course, because the handler keeps cancelling `{name}` before it gets its \
                 saved outcome; put the timeout inside the step"
            ));
        }
    }

    pub(super) fn keeps_order(&self) -> bool {
        !self.is_over() && self.history.log.timed_out_replays < MAX_TIMED_OUT_REPLAYS
    }

    /// Records whether the handler has got the outcome of a call that has just been closed.
    pub(super) fn record_delivery(&mut self, name: &str, call: &OpenCall) {
        if call.delivery == Delivery::Due {
            self.turns.last_delivery_at = self.clock;
        }

        let outcome = self.outcome_of(name, call).filter(|_| self.keeps_order());
        let is_ordered = call.is_concurrent || !call.has_started;
        match (call.delivery, outcome) {
            (Delivery::Due, Some(outcome)) => self.history.order.deliver(call.scope(), outcome, is_ordered),
            (Delivery::Held, Some(outcome)) => self.history.withdraw(call.scope(), &outcome),
            _ => {}
        }
    }

    /// Returns the call whose outcome is due next, in the same scope as an open one.
    pub(crate) fn due_beside(&self, name: &str) -> Option<String> {
        self.history.order.next_call(self.open.get(name).scope())
    }

    /// Returns how a call appears in the order. A replayed one only does if it was concurrent.
    fn outcome_of(&self, name: &str, call: &OpenCall) -> Option<Outcome> {
        match self.history.find_failure(&call.id) {
            Some((_, tried)) => Some(Outcome::Failure(name.to_owned(), tried.number?)),
            None => (call.has_started || call.was_concurrent).then(|| Outcome::Result(name.to_owned())),
        }
    }

    /// Returns whether the call for an outcome is open. A step that's waiting to be cancelled again doesn't count,
    /// because that may take so long that the timeouts of the other steps would fire.
    fn has_open_call_for(&self, outcome: &Outcome) -> bool {
        self.open.calls.get(outcome.step()).is_some_and(|call| {
            let failure = self.history.find_failure(&call.id);
            !failure.is_some_and(|(_, tried)| tried.is_cancellation())
        })
    }
}
