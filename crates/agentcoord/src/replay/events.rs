//! What can happen to a call between its opening and its end.

use agentcoord_core::Error;
use agentcoord_core::approval::ApprovalStatus;

use super::log::{FailedTry, Fault};
use super::open_calls::{Delivery, Method};
use super::{Replay, Stage, WorkflowError};
use crate::failure::Failure;

/// Something that has happened to an open call.
pub(crate) enum Event<'a> {
    /// A step's result has been saved, or a wait has begun.
    Saved,
    /// A step has failed, or the handler has given up on it. `causes` are the IDs of the calls that led to that.
    Failed { fault: Fault, causes: &'a [String] },
    /// People have decided the request with this short ID.
    Decided { id: &'a str, status: ApprovalStatus },
    /// A wait has taken a message, or has timed out.
    Answered,
    /// The wait returns a subtask with this ID that hasn't completed, or has the ID of its own call and no message.
    Unsuccessful(&'a str),
    /// The handler has asked for the list of subtasks with this digest.
    Listed(String),
}

impl Replay {
    pub(crate) fn record(&mut self, name: &str, event: Event<'_>) {
        match event {
            Event::Saved => {
                self.reset_tries(name);
                self.history
                    .record_saved(name, self.open.get(name).method.stored_kind());
            }
            Event::Failed { fault, causes } => self.record_fault(name, fault, causes),
            Event::Decided { id, status } => {
                self.history.record_decided(name);
                self.history.record_verdict(name, status == ApprovalStatus::Approved);
                if status == ApprovalStatus::Rejected {
                    self.outcomes.rejected.insert(name.to_owned());
                }
                if status != ApprovalStatus::Approved {
                    self.outcomes.unsuccessful.insert(id.to_owned(), name.to_owned());
                }
            }
            Event::Answered => self.history.record_answer(name),
            Event::Unsuccessful(id) => drop(self.outcomes.unsuccessful.insert(id.to_owned(), name.to_owned())),
            Event::Listed(digest) => drop(self.history.edit_log().subtask_lists.insert(name.to_owned(), digest)),
        }
    }

    fn record_fault(&mut self, name: &str, fault: Fault, causes: &[String]) {
        // The step has only timed out or lost a race because it was held, so nothing may follow from that.
        if self.open.get(name).is_held_for_handover {
            self.hand_over();
        }

        let is_cancellation = matches!(fault, Fault::Cancelled { .. });
        let was_held = is_cancellation && self.cancel_delivery(name);
        if self.is_over() {
            return;
        }

        self.reset_tries(name);
        self.record_unsaved(name);

        let now = self.advance_clock();
        let call = self.open.get(name);
        let mut tried = FailedTry {
            step: name.to_owned(),
            enclosing: call.caller.enclosing.clone(),
            count: 1,
            saved_before: 0,
            is_concurrent: !self.open.concurrent_scopes.is_empty(),
            fault,
            number: None,
            calls: vec![call.id.clone()],
            opened_at: call.opened_at,
            seen_at: Some(now),
            is_new: true,
            place: None,
        };
        // A saved result that has lost a race has to lose it in later runs too.
        let is_own_outcome = call.has_started || (was_held && call.has_result && call.is_concurrent);
        if is_cancellation {
            self.open.last_cancelled = Some(call.id.clone());
        } else if call.is_concurrent {
            tried.number = Some(self.history.order.number_failure());
        }

        if is_own_outcome {
            self.history.record_failure(tried, causes);
        } else if self.stage > Stage::Loading {
            // A saved result that had no race to lose can only have been too slow for the handler's timer.
            let could_lose = self.open.get(name).is_concurrent;
            if !self.cancel_unstarted(tried) && !could_lose && self.context.is_in_worker {
                if self.keeps_order() {
                    self.restart_after_timeout(name);
                } else {
                    let reason = "the handler keeps cancelling it before it gets its saved result; put the timeout \
                                  inside the step";
                    self.fail_task(name, reason);
                }
            }
        } else {
            self.early_cancellations.push(tried);
        }
    }

    /// Logs the cancellation of a step whose function hadn't been called. Returns `false` if it has a saved result.
    pub(super) fn cancel_unstarted(&mut self, tried: FailedTry) -> bool {
        let call = &tried.calls[0];
        if self.history.replay_failure(&tried.step, call).is_some() {
            self.history.mark_seen(call, tried.seen_at.unwrap_or(self.clock), None);
        } else if self.history.is_saved(&tried.step) {
            return false;
        } else {
            self.history.record_failure(tried, &[]);
        }
        true
    }

    /// Fails the task, because a call's failure can't be replayed. If that was a cancellation whose cause has been
    /// forgotten, it's forgotten too, and the step runs again.
    pub(crate) fn discard_failure(&mut self, name: &str, reason: &str) -> Result<(), WorkflowError> {
        let id = &self.open.get(name).id;
        if !self.history.may_follow_from_forgotten_failure(id) || !self.history.discard_failure(id) {
            return Err(self.refuse_failure(name, reason));
        }
        self.open.get_mut(name).delivery = Delivery::NotReady;
        Ok(())
    }

    /// Fails the task, because running a step again could repeat what the handler has done about its failure.
    pub(crate) fn refuse_failure(&mut self, step: &str, reason: &str) -> WorkflowError {
        let reason = format!(
            "step `{step}`: its earlier failure can't be rebuilt ({reason}); catch that error inside the step. To then \
             repeat the step and everything after it, run {}",
            self.redo_command(step)
        );
        self.halt_with(Failure::refusal(step, reason))
    }

    /// Keeps a deploy that changes the type of a message or a reply from changing whether the handler has acted on it.
    pub(crate) fn check_reading(&mut self, name: &str, problem: Option<&str>) -> Result<(), WorkflowError> {
        let call = self.open.get(name);
        let has_fitted = self.history.settle_reading(name, problem.is_none());
        let is_message = call.method == Method::Receive;
        if is_message && !has_fitted {
            self.outcomes.misfits.push((call.id.clone(), name.to_owned()));
        }

        let noun = if is_message { "message" } else { "reply" };
        match (has_fitted, problem) {
            (true, Some(problem)) => {
                let reason = format!(
                    "an earlier run has acted on its {noun}, which no longer fits its type ({problem}); make the type \
                     accept it"
                );
                Err(self.fail_task(name, reason))
            }
            (false, None) => {
                let allowed = format!(
                    "one that fitted its type at the time; to read it again, run {}",
                    self.redo_command(name)
                );
                Err(Error::invalid(noun, "one that an earlier run rejected", allowed).into())
            }
            _ => Ok(()),
        }
    }
}
