//! Stops a run that has left the course of the earlier ones, before it acts or completes.
//!
//! Most differences are harmless, such as a new step or an edited prompt. [`super::matching`] deals with the
//! steps that are known by their arguments. Apart from those, three differences aren't harmless:
//!
//! - The run has skipped a *gate*, which is an approval that wasn't granted, and that no earlier run has moved past.
//! - A saved step now has the arguments of another one, as in a loop whose order has changed.
//! - A new step has the function and the arguments of a saved one that the run hasn't made, as after a rename.

use agentcoord_core::workflow::StepIdentity;

use super::open_calls::Method;
use super::{Replay, WorkflowError};
use crate::failure::Failure;

/// The digests of a named step's function and arguments.
pub(super) type CallDigest = (u64, Vec<u64>);

/// Returns the digest by which a step is compared with the others. Only those with names and arguments are.
pub(super) fn call_digest(identity: &StepIdentity) -> Option<CallDigest> {
    (identity.label.is_none() && !identity.arguments.is_empty())
        .then(|| (identity.function, identity.arguments.clone()))
}

impl Replay {
    /// Returns why an open call mustn't act yet. The reason may go away as other branches of the handler catch up.
    pub(crate) fn find_divergence(&self, name: &str) -> Option<Failure> {
        // A task that began before enqueues were saved makes them again, on its way to its approval.
        if self.matching.is_enqueue(name) {
            return self.find_reordering().or_else(|| self.find_rival(name));
        }

        self.find_reordering().or_else(|| self.find_rival(name)).or_else(|| {
            // `--resume` overrules both, so a person has to see both.
            let reasons = [self.find_rename(name), self.find_skipped_gate(name)];
            let reasons: Vec<String> = reasons.into_iter().flatten().collect();
            (!reasons.is_empty()).then(|| self.refusal(name, reasons.join(". Also, ")))
        })
    }

    /// Halts the run if it mustn't complete its task.
    pub(crate) fn check_completion(&mut self) {
        let skipped = self.unreached_gates().next().map(|gate| {
            let reason = format!("the task would complete {}", self.describe_gate(gate));
            self.refusal(gate, reason)
        });
        self.abandon_waits();
        let lost_race = self.find_lost_race();
        // A run that has already ended hasn't had the chance to make its calls.
        if let Some(refusal) = self.find_reordering().or(skipped).or(lost_race)
            && self.halt.is_none()
            && !self.is_handed_over
        {
            self.halt_with(refusal);
        }
    }

    /// Counts the calls of an agent's finished run as reached, including those that its hooks have made in between.
    pub(crate) fn pass_over(&mut self, prefix: &str) {
        let saved = &self.history.saved;
        let first = saved.iter().position(|name| name.starts_with(prefix));
        let last = saved.iter().rposition(|name| name.starts_with(prefix));
        let Some((first, last)) = first.zip(last) else { return };

        for name in &saved[first..=last] {
            self.names.tries.entry(name.clone()).or_default();
        }
    }

    pub(super) fn has_reached(&self, name: &str) -> bool {
        self.names.tries.contains_key(name)
    }

    fn unreached_gates(&self) -> impl Iterator<Item = &String> {
        self.history.closed_gates().filter(|gate| !self.has_reached(gate))
    }

    /// Keeps the call that's starting from counting as progress past the gates that are still ahead.
    pub(super) fn keep_gates_closed(&mut self) {
        for gate in Vec::from_iter(self.unreached_gates().cloned()) {
            self.history.record_bypassed(gate);
        }
    }

    fn find_skipped_gate(&self, name: &str) -> Option<String> {
        let call = self.open.get(name);
        // The other calls have no effects, and an enclosing step has already been checked.
        if !matches!(call.method, Method::Step | Method::Subtasks) || call.scope().is_some() {
            return None;
        }
        // A deploy may have added this step before the gate. But the handler may just as well have skipped the gate, and
        // only a person can tell which.
        if self.history.accepted_call() == Some(name) {
            return None;
        }
        let gate = self.describe_gate(self.unreached_gates().next()?);
        let resume = self.resume_command();
        Some(format!(
            "step `{name}` would run {gate}. If a deploy has only added `{name}` before the approval, {resume} runs that \
             one step without approval"
        ))
    }

    fn describe_gate(&self, gate: &str) -> String {
        format!(
            "without reaching the approval `{gate}`, which wasn't granted; decide whether to ask in a step, so that every \
             run does the same. To forget that request, run {}",
            self.redo_command(gate)
        )
    }

    /// Lists the saved steps that had the function and the arguments that this run has given a call.
    fn list_lookalikes(&self, name: &str) -> &[String] {
        let digest = self.given_identity(name).and_then(call_digest);
        let saved = digest.and_then(|digest| self.history.by_digest.get(&digest));
        saved.map_or(&[], Vec::as_slice)
    }

    /// Stops comparing calls with a new step's lookalikes once they've all been replayed unchanged. A loop that polls
    /// can have thousands.
    pub(super) fn drop_reached_lookalikes(&mut self, name: &str) {
        let is_replayed = |saved: &String| self.has_reached(saved) && !self.has_changed(saved);
        if self.list_lookalikes(name).iter().all(is_replayed)
            && let Some(digest) = self.given_identity(name).and_then(call_digest)
        {
            self.history.by_digest.remove(&digest);
        }
    }

    fn given_identity(&self, name: &str) -> Option<&StepIdentity> {
        self.matching.descriptions.get(name).map(|call| &call.identity)
    }

    /// Returns what this run has given a saved step, and what it was saved with.
    fn compare(&self, name: &str) -> Option<(&StepIdentity, &StepIdentity)> {
        let saved = self.history.identity(name).filter(|_| self.history.is_saved(name));
        self.given_identity(name).zip(saved)
    }

    /// Returns whether this run has given a saved step another function or other arguments.
    fn has_changed(&self, name: &str) -> bool {
        self.compare(name)
            .is_some_and(|(given, saved)| given.function != saved.function || !saved.fits(given, false))
    }

    /// Notes that a saved step's arguments have changed. Fails if it has swapped them with a step that came before it.
    pub(super) fn check_arguments(&mut self, name: &str) -> Result<(), WorkflowError> {
        let pair = self.compare(name);
        if !pair.is_some_and(|(given, saved)| given.function == saved.function && !saved.fits(given, false)) {
            return Ok(());
        }

        let Some(owner) = self.find_displaced(name) else {
            return Ok(());
        };
        if self.has_reached(owner) {
            let refusal = self.refuse_reordering(name, owner);
            return Err(self.halt_with(refusal));
        }
        self.course.moved.push(name.to_owned());
        Ok(())
    }

    /// Returns the saved step whose arguments another one has taken. If it still has them too, that's a coincidence,
    /// as when both get today's date.
    fn find_displaced(&self, name: &str) -> Option<&String> {
        let owners = self.list_lookalikes(name);
        if owners
            .iter()
            .any(|owner| self.has_reached(owner) && !self.has_changed(owner))
        {
            return None;
        }
        owners.first()
    }

    fn find_reordering(&self) -> Option<Failure> {
        let mut moved = self.course.moved.iter();
        moved.find_map(|name| Some(self.refuse_reordering(name, self.find_displaced(name)?)))
    }

    fn refuse_reordering(&self, name: &str, owner: &str) -> Failure {
        let first = self
            .history
            .saved
            .iter()
            .find(|saved| *saved == name || *saved == owner);
        let reason = format!(
            "step `{name}` now has the arguments that `{owner}` was saved with, so it would get another call's result; \
             if they come from a loop, keep its order the same, by making its list in a step. To repeat both steps and \
             everything after them, run {}",
            self.redo_command(first.map_or(name, String::as_str))
        );
        self.refusal(name, reason)
    }

    fn find_rename(&self, name: &str) -> Option<String> {
        let given = self.given_identity(name)?;
        // One answer covers a whole loop.
        let accepted = self.history.accepted_call();
        let accepted = accepted.and_then(|call| self.given_identity(call));
        if accepted.is_some_and(|accepted| accepted.function == given.function) {
            return None;
        }

        let lookalikes = self.list_lookalikes(name);
        let reason = if let Some(saved) = lookalikes.iter().find(|saved| self.has_changed(saved)) {
            format!(
                "step `{name}` would repeat the call that was saved as `{saved}`, which now has other arguments; if they \
                 come from a loop, keep its order the same, by making its list in a step"
            )
        } else {
            let is_complete = |saved: &str| self.history.identity(saved).is_some_and(|saved| saved.is_complete);
            let mut unreached = lookalikes.iter().filter(|saved| !self.has_reached(saved));
            let saved = unreached.find(|saved| is_complete(saved.as_str()))?;
            if !given.is_complete || self.history.has_failed(name) {
                return None;
            }
            format!(
                "step `{name}` has the function and the arguments of the saved step `{saved}`, which this run hasn't \
                 reached, so it would repeat that call; if it has been renamed, restore its name"
            )
        };

        let resume = self.resume_command();
        Some(format!("{reason}. If it's meant to be another call, run {resume}"))
    }

    /// Returns the identity to save a call with.
    pub(crate) fn identity_to_save(&self, name: &str) -> Option<StepIdentity> {
        let mut identity = self.given_identity(name)?.clone();
        identity.is_nested = self.open.get(name).scope().is_some();
        if identity.key.is_some() {
            (identity.arguments, identity.timeless) = Default::default();
        }

        // A healthy replay may make another call that looks the same without reaching this one first: if this one is
        // inside a step that has been saved, or if the other one was running beside it.
        let digest = call_digest(&identity);
        let count = digest.as_ref().and_then(|digest| self.course.digest_counts.get(digest));
        let has_twin = count.is_some_and(|count| *count > 1)
            && self.open.calls.iter().any(|(other, call)| {
                other != name && !call.has_result && self.given_identity(other).and_then(call_digest) == digest
            });
        identity.is_complete &= !has_twin && !identity.is_nested;
        Some(identity)
    }
}
