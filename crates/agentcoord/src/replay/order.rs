//! The order in which a handler has got the outcomes of concurrent calls.
//!
//! The order has to be stored before the next call acts, but writing the call log each time would double the writes. So
//! each concurrent step is saved with a sequence number, which is normally also the order of delivery. The call log is
//! only written if a result is delivered out of sequence, or for a failure or a wait. It then lists the whole order so
//! far, and the results that it doesn't list follow by their numbers.
//!
//! The calls inside a step have an order of their own, since a replay skips them once that step has been saved.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use super::log::{Outcome, StoredOrder};

/// The number of every result that an earlier release has saved. The order of saving is all that's known about those.
pub(super) const UNNUMBERED: u32 = 0;
/// The number of a result that had no calls beside it when it was saved.
pub(crate) const NOT_CONCURRENT: u32 = 1;
/// The number of a concurrent result that only the call log can place. Sequence numbers come after this.
pub(crate) const ORDERED_BY_LOG: u32 = 2;

/// The enclosing step, or `None` for the handler's own calls.
type Scope<'a> = Option<&'a str>;

#[derive(Default)]
pub(super) struct Order {
    /// By scope. The handler's own has an empty name.
    queues: BTreeMap<String, Queue>,
    last_result: u32,
    last_failure: u32,
    /// Whether the stored log and numbers would give another order.
    pub(super) is_changed: bool,
}

#[derive(Default)]
struct Queue {
    /// What this run has delivered or skipped.
    passed: Vec<Outcome>,
    /// What earlier runs got after that.
    expected: VecDeque<Outcome>,
    /// The new results that have their sequence numbers, and haven't been delivered yet.
    numbered: VecDeque<Outcome>,
    /// What a replay has skipped after a stall. They keep their places in the lists above, in case they come after all.
    skipped: Vec<Outcome>,
    /// Those that an earlier run has skipped. They may be the losers of races.
    skipped_earlier: Vec<Outcome>,
}

impl Queue {
    /// Moves on to the first outcome that's still expected.
    fn advance_past_skipped(&mut self) {
        while self.expected.front().is_some_and(|next| self.skipped.contains(next)) {
            self.passed.extend(self.expected.pop_front());
        }
    }

    fn retain(&mut self, keep: impl Fn(&Outcome) -> bool) -> bool {
        let count = |queue: &Self| queue.passed.len() + queue.expected.len() + queue.skipped.len();
        let before = count(self);
        self.passed.retain(&keep);
        self.expected.retain(&keep);
        self.skipped.retain(&keep);
        self.advance_past_skipped();
        count(self) < before
    }
}

impl Order {
    /// Combines the stored lists with the outcomes that follow them. The last two arguments are the highest numbers in
    /// use.
    pub(super) fn new(
        stored: BTreeMap<String, StoredOrder>,
        mut implied: Vec<Outcome>,
        last_result: u32,
        last_failure: u32,
    ) -> Self {
        let mut queues = BTreeMap::<String, Queue>::new();
        for (scope, StoredOrder { outcomes, skipped }) in stored {
            let listed: HashSet<_> = outcomes.iter().collect();
            implied.retain(|outcome| !listed.contains(outcome));

            let queue = queues.entry(scope).or_default();
            queue.skipped_earlier.clone_from(&skipped);
            (queue.expected, queue.skipped) = (outcomes.into(), skipped);
            queue.advance_past_skipped();
        }
        if !implied.is_empty() {
            queues.entry(String::new()).or_default().expected.extend(implied);
        }
        Self {
            queues,
            last_result,
            last_failure,
            is_changed: false,
        }
    }

    pub(super) fn to_stored(&self) -> BTreeMap<String, StoredOrder> {
        let store = |(scope, queue): (&String, &Queue)| {
            let outcomes = queue.passed.iter().chain(&queue.expected).cloned().collect();
            let skipped = queue.skipped.clone();
            (scope.clone(), StoredOrder { outcomes, skipped })
        };
        self.queues.iter().map(store).collect()
    }

    /// Returns the next outcome to replay.
    pub(super) fn next(&self, scope: Scope<'_>) -> Option<&Outcome> {
        self.queues.get(scope.unwrap_or_default())?.expected.front()
    }

    pub(super) fn next_call(&self, scope: Scope<'_>) -> Option<String> {
        self.next(scope).map(|next| next.step().to_owned())
    }

    /// Returns whether an outcome is expected, or has been skipped.
    pub(super) fn knows(&self, scope: Scope<'_>, outcome: &Outcome) -> bool {
        let queue = self.queues.get(scope.unwrap_or_default());
        queue.is_some_and(|queue| queue.expected.contains(outcome) || queue.skipped.contains(outcome))
    }

    /// Returns whether an earlier run has continued without an outcome.
    pub(super) fn was_skipped(&self, scope: Scope<'_>, outcome: &Outcome) -> bool {
        let queue = self.queues.get(scope.unwrap_or_default());
        queue.is_some_and(|queue| queue.skipped_earlier.contains(outcome))
    }

    /// Returns the sequence number to save one of the handler's own steps with.
    pub(super) fn number_result(&mut self, step: &str) -> u32 {
        self.queue(None).numbered.push_back(Outcome::Result(step.to_owned()));
        self.last_result = self.last_result.max(ORDERED_BY_LOG) + 1;
        self.last_result
    }

    pub(super) fn number_failure(&mut self) -> u32 {
        self.last_failure += 1;
        self.last_failure
    }

    /// Records that the handler has got an outcome.
    pub(super) fn deliver(&mut self, scope: Scope<'_>, outcome: Outcome, is_concurrent: bool) {
        let place = self.remove(scope, &outcome);
        if place.is_some() || is_concurrent {
            self.is_changed |= place != Some(0);
            let queue = self.queue(scope);
            queue.passed.push(outcome);
            queue.advance_past_skipped();
        }
    }

    /// Records that the handler won't get an outcome after all. Returns whether it was in the order.
    pub(super) fn withdraw(&mut self, scope: Scope<'_>, outcome: &Outcome) -> bool {
        let was_there = self.remove(scope, outcome).is_some();
        if was_there {
            self.is_changed = true;
            self.queue(scope).advance_past_skipped();
        }
        was_there
    }

    /// Counts the outcomes of some calls as delivered, because the section that made them has been saved.
    pub(super) fn pass_saved_section(&mut self, calls: &BTreeSet<String>) {
        for queue in self.queues.values_mut().filter(|_| !calls.is_empty()) {
            let (passed, expected): (VecDeque<_>, _) = queue
                .expected
                .drain(..)
                .partition(|outcome| calls.contains(outcome.step()));
            queue.passed.extend(passed);
            queue.expected = expected;
            queue.advance_past_skipped();
        }
    }

    /// Stops expecting the next outcome.
    pub(super) fn skip(&mut self, scope: Scope<'_>) {
        let queue = self.queue(scope);
        queue.skipped.extend(queue.expected.front().cloned());
        queue.advance_past_skipped();
        self.is_changed = true;
    }

    /// Expects the skipped outcomes again, if this one is among them. Returns whether it is.
    pub(super) fn restore_skipped(&mut self, scope: Scope<'_>, outcome: &Outcome) -> bool {
        let queue = self.queues.get_mut(scope.unwrap_or_default());
        let Some(queue) = queue.filter(|queue| queue.skipped.contains(outcome)) else {
            return false;
        };

        let skipped = std::mem::take(&mut queue.skipped);
        let restored = queue.passed.extract_if(.., |outcome| skipped.contains(outcome));
        queue.expected = restored.chain(queue.expected.drain(..)).collect();
        self.is_changed = true;
        true
    }

    /// Drops the outcomes that have been forgotten.
    pub(super) fn retain(&mut self, keep: impl Fn(&Outcome) -> bool) {
        for queue in self.queues.values_mut() {
            self.is_changed |= queue.retain(&keep);
        }
    }

    /// Drops the order of the calls inside a step that has been saved.
    pub(super) fn remove_scope(&mut self, step: &str) {
        self.queues.remove(step);
    }

    /// Removes an outcome from those that are still to come, and returns how many were ahead of it.
    fn remove(&mut self, scope: Scope<'_>, outcome: &Outcome) -> Option<usize> {
        let Queue { expected, numbered, .. } = self.queues.get_mut(scope.unwrap_or_default())?;
        let place = expected.iter().chain(&*numbered).position(|other| other == outcome)?;
        match place.checked_sub(expected.len()) {
            Some(place) => numbered.remove(place),
            None => expected.remove(place),
        };
        Some(place)
    }

    fn queue(&mut self, scope: Scope<'_>) -> &mut Queue {
        self.queues.entry(scope.unwrap_or_default().to_owned()).or_default()
    }
}
