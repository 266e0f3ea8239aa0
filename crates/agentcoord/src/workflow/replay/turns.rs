//! Hands concurrent outcomes to the handler in the [order](super::order) in which it first got them.

use super::Replay;
use super::calls::OpenCall;
use super::log::Outcome;
use super::order::UNORDERED;
use crate::task::failure::Failure;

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

/// How far a call's outcome is on its way to the handler.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Handover {
    #[default]
    NotReady,
    Held,
    Due,
    Cancelled,
}

impl Replay {
    /// Returns the number to save a step's result with, which tells later runs when the handler will have got it.
    pub(in crate::workflow) fn number_result(&mut self, name: &str) -> u32 {
        let call = self.call_mut(name);
        call.has_result = true;
        if call.has_rivals && call.caller.enclosing.is_none() && call.handover != Handover::Cancelled {
            self.history.promise(name)
        } else {
            UNORDERED
        }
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
        let is_waiting = matches!(call.handover, Handover::NotReady | Handover::Held) && !self.is_over();
        let Some(outcome) = self.outcome_of(name, call).filter(|_| is_waiting) else {
            return Turn::Now;
        };

        let scope = call.caller.enclosing.as_deref();
        self.history.order.welcome_back(scope, &outcome);
        let Some(next) = self.history.order.next(scope) else {
            return Turn::Now;
        };

        if call.handover == Handover::NotReady {
            Turn::Soon
        } else if next.step() == name || !(call.has_rivals || self.history.order.expects(scope, &outcome)) {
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
        self.next_due(&self.open[name])
    }

    /// Stops expecting the outcomes that come before the first one of an open call.
    fn skip_missing(&mut self, name: &str) {
        self.tick();
        let scope = self.open[name].caller.enclosing.as_deref();
        while self.history.order.next(scope).is_some_and(|next| !self.is_coming(next)) {
            self.history.order.skip(scope);
        }
    }

    /// Takes a cancelled step out of the order. Returns whether its outcome was being held back.
    pub(super) fn cancel_turn(&mut self, name: &str) -> bool {
        let call = &self.open[name];
        let was_held = matches!(call.handover, Handover::Held | Handover::Due);
        let outcome = self.outcome_of(name, call);

        if let Some(outcome) = outcome.filter(|_| !self.is_over() && (was_held || call.has_started)) {
            let scope = call.caller.enclosing.clone();
            // A timeout has fired in a wait that the first run didn't have, so the handler is about to go astray.
            let is_astray =
                self.history.order.expects(scope.as_deref(), &outcome) && self.find_turn(name) == Turn::AfterMissing;
            if is_astray {
                self.skip_missing(name);
                self.halt_with(Failure::put_back(format!(
                    "step `{name}` was cancelled while the replay was waiting for an earlier call; release the task"
                )));
            }
            self.history.withdraw(scope.as_deref(), &outcome);
        }
        self.call_mut(name).handover = Handover::Cancelled;
        was_held
    }

    /// Records whether the handler has got the outcome of a call that has ended. Returns the call that's due next.
    pub(super) fn pass_turn(&mut self, name: &str, call: &OpenCall) -> Option<String> {
        let scope = call.caller.enclosing.as_deref();
        match (call.handover, self.outcome_of(name, call).filter(|_| !self.is_over())) {
            (Handover::Due, Some(outcome)) => self.history.order.receive(scope, outcome, call.has_rivals),
            (Handover::Held, Some(outcome)) => self.history.withdraw(scope, &outcome),
            _ => {}
        }
        self.next_due(call)
    }

    fn next_due(&self, beside: &OpenCall) -> Option<String> {
        let next = self.history.order.next(beside.caller.enclosing.as_deref())?;
        Some(next.step().to_owned())
    }

    /// Returns how a call appears in the order. A failure only does if it had rivals.
    fn outcome_of(&self, name: &str, call: &OpenCall) -> Option<Outcome> {
        match self.history.find_failure(&call.id) {
            Some((_, tried)) => Some(Outcome::Failure(name.to_owned(), tried.number?)),
            None => Some(Outcome::Result(name.to_owned())),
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
