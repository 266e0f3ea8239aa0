//! What can happen to a call between its opening and its end.

use agentcoord_core::Error;
use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::workflow::StepKind;

use super::log::{FailedTry, Fault};
use super::open_calls::Delivery;
use super::{Replay, Stage, WorkflowError};

/// Something that has happened to an open call.
pub(in crate::workflow) enum Event<'a> {
    /// A step's result has been saved, or a wait has begun.
    Saved,
    /// A step has failed, or the handler has given up on it. `causes` are the IDs of the calls that led to that.
    Failed { fault: Fault, causes: &'a [String] },
    /// People have decided the request with this short ID.
    Decided { id: &'a str, status: ApprovalStatus },
    /// A wait has taken the message with this number, or has timed out.
    Answered(Option<u32>),
    /// The wait returns a subtask with this ID that hasn't completed, or has the ID of its own call and no message.
    Unsuccessful(&'a str),
    /// The handler has asked for `count` subtasks, with this digest.
    Listed { count: u32, digest: String },
    /// The handler has probably made this mistake.
    LikelyMistake(&'a str),
}

impl Replay {
    /// Records an event. Fails if that has ended the run.
    pub(in crate::workflow) fn record(&mut self, name: &str, event: Event<'_>) -> Result<(), WorkflowError> {
        match event {
            Event::Saved => self.history.record_saved(name),
            Event::Failed { fault, causes } => self.record_fault(name, fault, causes),
            Event::Decided { id, status } => {
                self.history.record_verdict(name, status == ApprovalStatus::Approved);
                if status == ApprovalStatus::Rejected {
                    self.waits.rejected.insert(name.to_owned());
                }
                if status != ApprovalStatus::Approved {
                    self.waits.unsuccessful.insert(id.to_owned(), name.to_owned());
                }
            }
            Event::Answered(number) => {
                self.waits.open_receive = None;
                self.history.record_answer(name, number);
            }
            Event::Unsuccessful(id) => drop(self.waits.unsuccessful.insert(id.to_owned(), name.to_owned())),
            Event::Listed { count, digest } => return self.check_list(name, count, digest),
            Event::LikelyMistake(mistake) => return self.report_mistake(name, mistake),
        }
        Ok(())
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

        let now = self.advance_clock();
        let call = self.open.get(name);
        let mut tried = FailedTry {
            step: name.to_owned(),
            enclosing: call.caller.enclosing.clone(),
            count: 1,
            saved_before: 0,
            is_concurrent: !self.open.concurrent_scopes.is_empty(),
            is_side_branch: false,
            fault,
            number: None,
            calls: vec![call.id.clone()],
            opened_at: call.opened_at,
            seen_at: Some(now),
            is_new: true,
            reaction: None,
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
            if !self.cancel_unstarted(tried) && !could_lose && self.context.is_in_worker && self.keeps_order() {
                self.restart_after_timeout(name);
            }
        } else {
            self.early_cancellations.push(tried);
        }
    }

    /// Logs the cancellation of a step whose function hadn't been called. Returns `false` if it has a saved result.
    pub(super) fn cancel_unstarted(&mut self, tried: FailedTry) -> bool {
        let call = &tried.calls[0];
        if self.history.replay_failure(&tried.step, call).is_some() {
            self.history.mark_seen(call, tried.seen_at.unwrap_or(self.clock));
        } else if self.history.is_saved(&tried.step) {
            return false;
        } else {
            self.history.record_failure(tried, &[]);
        }
        true
    }

    /// Forgets the failure that a call has been given, so that its step runs again. If that isn't allowed, this fails
    /// the task.
    pub(in crate::workflow) fn discard_failure(&mut self, name: &str, reason: &str) -> Result<(), WorkflowError> {
        let problem = format!("its earlier failure can't be rebuilt ({reason})");
        let id = &self.open.get(name).id;
        let is_mistake = !self.history.may_follow_from_forgotten_failure(id);
        if (is_mistake && self.context.is_strict) || !self.history.discard_failure(id) {
            let redo = self.redo_command(name);
            let reason = format!(
                "{problem}; catch that error inside the step. To then repeat the step and everything after it, run {redo}"
            );
            return Err(self.fail_task(name, reason));
        }

        self.open.get_mut(name).delivery = Delivery::NotReady;
        if is_mistake {
            self.warn(&format!(
                "step `{name}` runs again, because {problem}; catch that error inside the step"
            ));
        }
        Ok(())
    }

    /// Ends the run, because the handler needs part of a replayed exception that wasn't saved. The next run discards
    /// that failure.
    pub(in crate::workflow) fn start_over(&mut self, step: &str, reason: &str) -> WorkflowError {
        self.history.edit_log().unusable.insert(step.into(), reason.into());
        self.restart(format!("the failure of step `{step}` can't be rebuilt ({reason})"))
    }

    /// Records that a wait can't go ahead yet, if any steps are running.
    pub(in crate::workflow) fn record_blocked_wait(&mut self, name: &str) {
        if self.open.has_steps() {
            self.waits.blocked.insert(name.to_owned());
        }
    }

    /// Call this once the handler has carried on without the wait, because any error that ends it drops waits too.
    pub(super) fn warn_about_dropped_wait(&mut self, wait: &str) {
        self.warn(&format!(
            "the handler dropped `{wait}` while it was waiting for steps to finish. A wait can't win a race against \
             steps. To limit a step's time, put a timeout inside it. To stop on request, cancel the task, or call \
             `receive` with a timeout of zero between the steps"
        ));
    }

    /// Keeps a deploy that changes a message's type from changing whether the handler has acted on the message.
    pub(in crate::workflow) fn check_reading(
        &mut self,
        name: &str,
        problem: Option<&str>,
    ) -> Result<(), WorkflowError> {
        match (self.history.settle_reading(name, problem.is_none()), problem) {
            (true, Some(problem)) => {
                let reason = format!(
                    "an earlier run has acted on its message, which no longer fits its type ({problem}); make the type \
                     accept it, and retry the task"
                );
                Err(self.fail_task(name, reason))
            }
            (false, None) => {
                let allowed = format!(
                    "one that fitted its type at the time; to read it again, run {}",
                    self.redo_command(name)
                );
                Err(Error::invalid("message", "one that an earlier run rejected", allowed).into())
            }
            _ => Ok(()),
        }
    }

    /// Records a new list of subtasks, or compares it with the one that the subtasks were created from.
    fn check_list(&mut self, name: &str, count: u32, digest: String) -> Result<(), WorkflowError> {
        let saved = self.history.earlier.get(name);
        let Some(saved) = saved.filter(|saved| saved.value.is_some() || !saved.targets.is_empty()) else {
            self.history.edit_log().subtask_lists.insert(name.to_owned(), digest);
            return Ok(());
        };

        // An earlier release has only saved the length.
        let has_same_length = saved.kind == StepKind::Subtasks { count };
        if has_same_length && !self.history.has_other_list(name, &digest) {
            return Ok(());
        }
        let mistake = format!(
            "its list of subtasks has changed, so the outcomes belong to the earlier one; make the list in a step, and \
             sort it if it comes from a set or a hash map. To use the new list, run {}",
            self.redo_command(name)
        );
        self.report_mistake(name, &mistake)
    }

    /// Reports a likely mistake. In a strict worker, that fails the task.
    fn report_mistake(&mut self, name: &str, mistake: &str) -> Result<(), WorkflowError> {
        if self.context.is_strict {
            return Err(self.fail_task(name, mistake));
        }
        self.warn(&format!("step `{name}`: {mistake}"));
        Ok(())
    }
}
