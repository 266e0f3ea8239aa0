//! Decides when a stopping worker hands its task over: at the next new call, once the running steps have been saved.
//!
//! A handover ends the run without halting it, so the running steps can still make calls of their own. A new call is
//! held rather than refused, because an error would make the handler cancel those steps.

use super::open_calls::Method;
use super::{Replay, WorkflowError};

/// What a stopping worker does with a call that's about to act.
pub(crate) enum Handover {
    /// The call goes ahead.
    NotHere,
    /// It's held until these steps have finished.
    After(Vec<String>),
    Now,
}

impl Replay {
    /// Decides about a call in a stopping worker. `is_stuck` says that the running steps won't finish while it's held.
    pub(crate) fn plan_handover(&mut self, name: &str, is_stuck: bool) -> Result<Handover, WorkflowError> {
        let call = self.open.get(name);
        // These are quick, and may follow a lot of work that isn't saved. But a handover may have sent the handler down
        // another path.
        let is_quick = call.method == Method::Section || self.matching.is_enqueue(name);
        if call.scope().is_some() || (is_quick && !self.is_handed_over) {
            return Ok(Handover::NotHere);
        }
        self.require_running(false)?;

        let running = Vec::from_iter(self.open.running_steps());
        // A step's function may have started this thread or task, and be waiting for it.
        let may_be_nested = call.caller.is_detached && running.iter().any(|(_, step)| !step.caller.is_detached);

        let handover = if (is_stuck || may_be_nested) && !running.is_empty() && !self.is_handed_over {
            Handover::NotHere
        } else if is_stuck || running.is_empty() {
            Handover::Now
        } else {
            Handover::After(running.iter().map(|(step, _)| (*step).clone()).collect())
        };

        self.open.get_mut(name).is_held_for_handover = !matches!(handover, Handover::NotHere);
        if matches!(handover, Handover::Now) {
            self.hand_over();
        }
        Ok(handover)
    }

    /// Makes the task return to the queue, whatever its handler does next, unless the run has already ended.
    pub(super) fn hand_over(&mut self) {
        self.is_handed_over |= !self.is_over();
    }
}
