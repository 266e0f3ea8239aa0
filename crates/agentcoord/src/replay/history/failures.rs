//! Which failures are replayed, and which are forgotten, so that their steps run again.
//!
//! A failure is *settled* once a call that started after it, other than a sleep, has succeeded or begun to wait. It has
//! *escaped* if it's the cause of the error or the snooze that ended the handler.

use super::History;
use crate::replay::log::{Entry, FailedTry, Fault, Outcome, Role};
use crate::replay::open_calls::{OpenCall, Place};

const MAX_QUOTED_CHARS: usize = 200;

impl History {
    /// Returns the failures, with their places in the log.
    pub(super) fn failures(&self) -> impl DoubleEndedIterator<Item = (usize, &FailedTry)> {
        let entries = self.log.entries.iter().enumerate();
        entries.filter_map(|(index, entry)| Some((index, entry.as_failure()?)))
    }

    pub(super) fn failures_mut(&mut self) -> impl Iterator<Item = &mut FailedTry> {
        self.log.entries.iter_mut().filter_map(|entry| match entry {
            Entry::Failed(tried) => Some(tried),
            Entry::Started { .. } => None,
        })
    }

    pub(in crate::replay) fn find_failure(&self, call: &str) -> Option<(usize, &FailedTry)> {
        self.failures()
            .find(|(_, tried)| tried.calls.iter().any(|id| id == call))
    }

    /// Returns whether a step has failed before, even if that has been forgotten.
    pub(in crate::replay) fn has_failed(&self, step: &str) -> bool {
        self.log.forgotten.contains_key(step) || self.failures().any(|(_, tried)| tried.step == step)
    }

    /// Returns the calls that have settled the failure at `index`, with their places in the log.
    fn settling_calls(&self, index: usize) -> impl Iterator<Item = (usize, &String)> {
        let later = self.log.entries.iter().enumerate().skip(index);
        later.filter_map(|(index, entry)| match entry {
            Entry::Started { name, .. } if self.is_saved(name) => Some((index, name)),
            _ => None,
        })
    }

    fn first_settling_call(&self, index: usize) -> Option<usize> {
        self.settling_calls(index).next().map(|(index, _)| index)
    }

    fn may_be_settled(&self, index: usize) -> bool {
        let may_settle = |entry: &Entry| matches!(entry, Entry::Started { name, .. } if self.may_be_saved(name));
        self.log.entries[index..].iter().any(may_settle)
    }

    fn may_be_saved(&self, name: &str) -> bool {
        self.is_saved(name) || self.saving.contains(name)
    }

    fn is_before_answer(&self, index: usize) -> bool {
        self.settling_calls(index)
            .any(|(_, name)| self.denied.contains(name) || self.answered.contains(name))
    }

    /// Lists the IDs of the failures that a Rust step may be a reaction to. Rust has no `except`, so that's all those
    /// that came first, unless the step is the same one in a later round of a loop.
    pub(in crate::replay) fn list_failures_before(&self, call: &OpenCall) -> Vec<String> {
        let seen = self
            .failures()
            .filter(|(_, tried)| tried.was_seen_before(call.opened_at));
        let elsewhere = seen.filter(|(_, tried)| tried.place.is_none() || tried.place != call.caller.place);
        elsewhere.flat_map(|(_, tried)| tried.calls.clone()).collect()
    }

    pub(in crate::replay) fn has_nothing_to_replay(&self, step: &str) -> bool {
        let is_due = |tried: &FailedTry| tried.step == step && tried.calls.len() < tried.count;
        !self.earlier.contains_key(step) && !self.failures().any(|(_, tried)| is_due(tried))
    }

    /// Logs a call that's about to act, behind the failures that the handler had seen when it made the call.
    pub(in crate::replay) fn record_start(&mut self, name: &str, role: Role, opened_at: u64) {
        let Some((index, _)) = self.failures().rfind(|(_, tried)| tried.was_seen_before(opened_at)) else {
            return;
        };
        // One more step would say nothing new, so it doesn't cost a write.
        let is_redundant = role == Role::Step && self.first_settling_call(index).is_some();
        let later = &self.log.entries[index + 1..];
        if is_redundant || later.iter().any(|entry| entry.is_start_of(name)) {
            return;
        }

        let place = index + 1 + later.iter().take_while(|entry| entry.as_failure().is_none()).count();
        let name = name.to_owned();
        self.edit_log().entries.insert(place, Entry::Started { name, role });
    }

    /// Logs a failure. For any steps inside the one that failed, this is the end of a try, with these `causes`.
    pub(in crate::replay) fn record_failure(&mut self, mut tried: FailedTry, causes: &[String]) {
        // A saved result may depend on the failures before it, even if the handler has cancelled its step.
        if !self.may_be_saved(&tried.step) {
            self.log.entries.retain(|entry| !entry.is_start_of(&tried.step));
        }
        let panic = match &tried.fault {
            Fault::Error { reason, .. } if causes.is_empty() => self.find_quoted_panic(reason),
            _ => None,
        };
        let is_inside = |inner: &FailedTry| inner.enclosing.as_ref() == Some(&tried.step);
        let is_cause = |_: &Self, _, inner: &FailedTry| {
            // A call in another thread or task doesn't know which step it's in.
            let may_be_inside = is_inside(inner) || inner.seen_at > Some(tried.opened_at);
            // Steps beside each other may well panic with the same message.
            let may_have_panicked = is_inside(inner) || tried.fault.panic_message().is_none();
            may_be_inside && (inner.is_among(causes) || (may_have_panicked && inner.is_among(panic.as_slice())))
        };
        self.forget_with_cancellations(is_cause, is_inside);
        self.forget(|history, index, inner| is_inside(inner) && !history.may_be_settled(index));

        tried.saved_before = self.saved.len();
        match self.log.entries.last_mut() {
            Some(Entry::Failed(last)) if last.is_repeated_by(&tried) => {
                last.count += 1;
                last.calls.append(&mut tried.calls);
            }
            _ => self.log.entries.push(Entry::Failed(tried)),
        }
        self.changes += 1;
    }

    /// Gives a call the next failure of its step that this run hasn't replayed, or the one that it already has.
    pub(in crate::replay) fn replay_failure(&mut self, step: &str, call: &str) -> Option<Fault> {
        if let Some((_, tried)) = self.find_failure(call) {
            return Some(tried.fault.clone());
        }
        let tried = self
            .failures_mut()
            .find(|tried| tried.step == step && tried.calls.len() < tried.count)?;
        tried.calls.push(call.to_owned());
        Some(tried.fault.clone())
    }

    /// Records when the handler received a call's failure, if it had one.
    pub(in crate::replay) fn mark_seen(&mut self, call: &str, now: u64, place: Option<Place>) {
        if let Some(tried) = self
            .failures_mut()
            .find(|tried| tried.calls.last().is_some_and(|id| id == call))
        {
            (tried.seen_at, tried.place) = (Some(now), place);
        }
    }

    /// Returns the call whose panic an error quotes. Nothing else links the two, whether the panic has unwound the
    /// handler or has become a `JoinError`.
    pub(in crate::replay) fn find_quoted_panic(&self, reason: &str) -> Option<String> {
        let reason = strip_quoting(reason);
        let is_quoted = |message| {
            // The error may have been cut short.
            let start: String = strip_quoting(message).chars().take(MAX_QUOTED_CHARS).collect();
            reason.contains("panic") && reason.contains(&start)
        };
        let seen = self.failures().filter(|(_, tried)| tried.seen_at.is_some());
        let quoted = seen.filter(|(_, tried)| tried.fault.panic_message().is_some_and(is_quoted));
        let (_, latest) = quoted.max_by_key(|(_, tried)| tried.seen_at)?;
        latest.calls.last().cloned()
    }

    /// Forgets the failure that a call has been given, and returns `true`, unless a denial has followed it.
    pub(in crate::replay) fn discard_failure(&mut self, call: &str) -> bool {
        let found = self.find_failure(call).map(|(index, _)| index);
        if found.is_some_and(|index| self.is_before_answer(index)) {
            return false;
        }
        self.forget(|_, index, _| Some(index) == found);
        true
    }

    /// Returns the steps whose failures have escaped.
    pub(in crate::replay) fn escaped_steps(&self, causes: &[String]) -> Vec<String> {
        let escaped = self.failures().filter(|(_, tried)| tried.is_among(causes));
        escaped.map(|(_, tried)| tried.step.clone()).collect()
    }

    /// Forgets the failures that have escaped, unless a denial has followed them, and the cancellations next to those.
    pub(in crate::replay) fn forget_escaped(&mut self, causes: &[String]) {
        let has_escaped =
            |history: &Self, index, tried: &FailedTry| tried.is_among(causes) && !history.is_before_answer(index);
        self.forget_with_cancellations(has_escaped, |_| true);
    }

    /// Forgets the failures that have escaped, and the cancellations next to them that they may have caused.
    fn forget_with_cancellations(
        &mut self,
        has_escaped: impl Fn(&Self, usize, &FailedTry) -> bool,
        may_be_caused: impl Fn(&FailedTry) -> bool,
    ) {
        let escaped = self
            .failures()
            .filter(|(index, tried)| has_escaped(self, *index, tried));
        // An earlier timeout that the handler has dealt with was settled by another call.
        let settling_calls: Vec<_> = escaped.map(|(index, _)| self.first_settling_call(index)).collect();

        self.forget(|history, index, tried| {
            let is_beside = || may_be_caused(tried) && settling_calls.contains(&history.first_settling_call(index));
            has_escaped(history, index, tried) || (tried.is_cancellation() && is_beside())
        });
    }

    /// Returns whether a call's saved cancellation came after a failure that's been forgotten, which may have caused it.
    pub(in crate::replay) fn may_follow_from_forgotten_failure(&self, call: &str) -> bool {
        let first_forgotten = self.log.forgotten.values().min();
        let found = self.find_failure(call).zip(first_forgotten);
        found.is_some_and(|((_, tried), place)| tried.is_cancellation() && *place <= tried.saved_before)
    }

    /// Forgets the failures that haven't been settled, and returns the step of the last one.
    pub(in crate::replay) fn forget_unsettled(&mut self) -> Option<String> {
        self.forget(|history, index, _| !history.may_be_settled(index))
    }

    fn forget(&mut self, matches: impl Fn(&Self, usize, &FailedTry) -> bool) -> Option<String> {
        let found = self.failures().filter(|(index, tried)| matches(self, *index, tried));
        let found: Vec<_> = found
            .map(|(index, tried)| (index, tried.step.clone(), tried.saved_before))
            .collect();

        for (index, step, saved_before) in found.iter().rev() {
            if let Entry::Failed(FailedTry {
                number: Some(number), ..
            }) = self.log.entries.remove(*index)
            {
                let forgotten = Outcome::Failure(step.clone(), number);
                self.order.retain(|outcome| *outcome != forgotten);
            }
            let place = self.log.forgotten.entry(step.clone()).or_insert(*saved_before);
            *place = (*place).min(*saved_before);
            self.changes += 1;
        }
        found.into_iter().next_back().map(|(_, step, _)| step)
    }

    /// Returns the last step whose failure this run has replayed, and the next run will too, and the steps saved since.
    pub(in crate::replay) fn last_replayed(&self) -> Option<(String, Vec<String>)> {
        let is_replayed = |tried: &FailedTry| !tried.is_new && !tried.calls.is_empty();
        let (_, tried) = self
            .failures()
            .rfind(|(_, tried)| is_replayed(tried) && !self.is_saved(&tried.step))?;
        Some((
            tried.step.clone(),
            self.saved.iter().skip(tried.saved_before).cloned().collect(),
        ))
    }
}

/// Reduces a text to what stays the same if it's quoted with `{:?}`.
fn strip_quoting(text: &str) -> String {
    let text = ["\\n", "\\r", "\\t"]
        .iter()
        .fold(text.to_owned(), |text, escape| text.replace(escape, ""));
    text.chars().filter(|character| character.is_alphanumeric()).collect()
}
