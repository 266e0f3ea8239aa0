//! What each Python step's function and arguments were, and what a person has said about changes to them.

use agentcoord_core::workflow::StepIdentity;

use super::History;
use crate::replay::log::Doubt;

impl History {
    /// Returns the identity of a step that has been saved or tried.
    pub(in crate::replay) fn identity(&self, name: &str) -> Option<&StepIdentity> {
        let saved = || self.earlier.get(name)?.identity.as_deref();
        let unsaved = || self.log.unsaved.get(name).filter(|_| !self.earlier.contains_key(name));
        self.log.kept.get(name).or_else(saved).or_else(unsaved)
    }

    /// Returns whether a saved step is an enqueue.
    pub(in crate::replay) fn is_enqueue(&self, name: &str) -> bool {
        let is_earlier = || self.identity(name).is_some_and(|identity| identity.is_enqueue);
        self.new_enqueues.contains(name) || is_earlier()
    }

    pub(in crate::replay) fn drop_enqueue(&mut self, name: String) {
        self.edit_log().dropped_enqueues.insert(name);
    }

    /// Returns the identity of a step's first failure.
    pub(in crate::replay) fn failed_identity(&self, name: &str) -> Option<&StepIdentity> {
        self.log.kept.get(name).or(self.log.unsaved.get(name))
    }

    /// Returns whether a replay has a result or a failure for a step.
    pub(in crate::replay) fn has_outcome(&self, name: &str) -> bool {
        self.is_saved(name) || self.failures().any(|(_, tried)| tried.step == name)
    }

    pub(in crate::replay) fn set_unsaved(&mut self, name: &str, identity: StepIdentity) {
        let is_first_failure = !self.failures().any(|(_, tried)| tried.step == name);
        if is_first_failure && self.log.unsaved.get(name) != Some(&identity) {
            let log = self.edit_log();
            log.kept.remove(name);
            log.unsaved.insert(name.to_owned(), identity);
        }
    }

    /// Drops the identities that nothing needs any more, because their steps have been saved with their own.
    pub(super) fn prune_identities(&mut self) {
        let mut unsaved = std::mem::take(&mut self.log.unsaved);
        unsaved.retain(|name, _| !self.is_saved(name) || self.failures().any(|(_, tried)| tried.step == *name));
        self.log.unsaved = unsaved;
    }

    pub(in crate::replay) fn set_doubt(&mut self, doubt: Doubt) {
        let earlier = self.accepted_doubt().map(|earlier| &earlier.steps);
        // A step without an identity can't be kept for a call, so the answer about it has to last.
        let lasting = earlier
            .into_iter()
            .flatten()
            .filter(|step| self.identity(step).is_none());
        let steps = lasting.cloned().chain(doubt.steps).collect();
        self.edit_log().doubt = Some(Doubt { steps, ..doubt });
    }

    /// Returns what the last stop was about, if a person has overruled it.
    pub(in crate::replay) fn accepted_doubt(&self) -> Option<&Doubt> {
        let doubt = self.log.doubt.as_ref();
        doubt.filter(|doubt| self.accepted_call() == Some(&doubt.call))
    }

    pub(in crate::replay) fn is_accepted(&self, step: &str) -> bool {
        self.accepted_doubt().is_some_and(|doubt| doubt.steps.contains(step))
    }

    /// Makes this run and later ones match a saved step to the call with this identity.
    pub(in crate::replay) fn keep_for(&mut self, step: &str, identity: &StepIdentity) {
        let log = self.edit_log();
        log.kept.insert(step.to_owned(), identity.clone());
        if let Some(doubt) = &mut log.doubt {
            doubt.steps.remove(step);
        }
    }
}
