//! The approvals that a replay mustn't skip.

use agentcoord_core::workflow::{SavedStep, StepKind};

use super::History;
use crate::replay::order::NOT_CONCURRENT;

impl History {
    /// Lists the approvals that no run has moved past. `steps` are in the order in which they were last saved.
    pub(super) fn list_gates(&self, steps: &[SavedStep]) -> Vec<String> {
        let mut gates = Vec::new();
        for (place, step) in steps.iter().enumerate() {
            if step.kind != StepKind::Approval || step.withdrawn_after.is_some() {
                continue;
            }

            let is_reopened = step.retried_at.is_some() || self.log.bypassed.contains(&step.name);
            if is_reopened || !steps[place + 1..].iter().any(|later| self.follows(later, step)) {
                gates.push(step.name.clone());
            }
        }
        gates
    }

    /// Returns whether a later call shows that the handler has moved past an approval, rather than worked beside it.
    fn follows(&self, later: &SavedStep, approval: &SavedStep) -> bool {
        let is_beside = self.log.ordered_by_log.contains(&later.name);
        match later.kind {
            _ if later.is_enqueue() => false,
            StepKind::Step { order } => approval.value.is_some() || (order <= NOT_CONCURRENT && !is_beside),
            _ => !is_beside,
        }
    }

    /// Returns those among them that haven't been granted.
    pub(in crate::replay) fn closed_gates(&self) -> impl Iterator<Item = &String> {
        self.gates.iter().filter(|gate| self.denied.contains(*gate))
    }

    /// Records that the handler has got an approval's verdict, so that it can move past it.
    pub(in crate::replay) fn record_decided(&mut self, approval: &str) {
        self.changes += u64::from(self.log.bypassed.remove(approval));
    }

    /// Records that a call is about to be saved without the handler having reached an approval.
    pub(in crate::replay) fn record_bypassed(&mut self, approval: String) {
        self.changes += u64::from(self.log.bypassed.insert(approval));
    }
}
