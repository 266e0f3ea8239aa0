//! What a reader remembers about a task's steps, so that its next read only has to fetch the changes.
//!
//! A value never changes, because each save gives its blob a new name. A finished step's record is *settled*, unless a
//! retry has reopened it. Only two things affect settled records:
//!
//! - A retry either replaces the task's retry record, or deletes every step.
//! - A restore, or a crash of Redis, loses the newest steps first.
//!
//! So if the retry record and the newest settled record haven't changed, neither has any other.

use std::collections::{BTreeSet, HashMap};

use super::{RETRY_KIND, SaveStep, SavedStep, StepRecord, StoredKind, step_key, tail_key};
use crate::ids::Id;
use crate::limits;
use crate::table::Keyed;

/// Roughly how much memory a record takes with its key.
const RECORD_BYTES: usize = 400;

fn outcomes_name(wait: &StepRecord) -> String {
    format!("{}/outcomes", wait.blob)
}

/// What's known about one task's steps. It's checked on every read, so it may be out of date.
#[derive(Debug, Default)]
pub struct KnownSteps {
    pub(crate) settled: HashMap<String, StepRecord>,
    pub(crate) retry: Option<StepRecord>,
    /// The keys of the other steps, and of those that have probably been saved since.
    unsettled: BTreeSet<String>,
    /// By the name of their blob. A finished wait for an approval or subtasks may have its outcome here too.
    values: HashMap<String, String>,
    value_bytes: usize,
    /// The steps that a retry has left for the next run to delete, as `KIND/NAME` and in the order to do so.
    pub forgotten: Vec<String>,
}

impl KnownSteps {
    /// Notes that a step is about to be saved. It does no harm if that never happens.
    pub fn expect_step(&mut self, task: &Id, kind: StoredKind, name: &str) {
        let key = step_key(task, kind.word(), name);
        self.settled.remove(&key);
        self.unsettled.insert(key);
    }

    /// Keeps the value that a request saves, so that it never has to be read back.
    pub fn expect_value(&mut self, request: &SaveStep) {
        if let (Some(blob), Some(value)) = (&request.blob, &request.value) {
            self.keep_value(blob.as_str(), value);
        }
    }

    /// Estimates how much memory this takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.value_bytes + RECORD_BYTES * (self.settled.len() + self.unsettled.len())
    }

    /// Returns what [`KnownSteps::keep_outcomes`] was given for a wait, unless that has been reopened or saved again.
    #[must_use]
    pub fn outcomes(&self, task: &Id, kind: StoredKind, name: &str) -> Option<&str> {
        self.values
            .get(&self.locate_outcomes(task, kind, name)?)
            .map(String::as_str)
    }

    /// Keeps what a settled wait for an approval or subtasks returns. That can't change: a decision is final, and the
    /// wait's value has the outcomes of the subtasks that aren't.
    pub fn keep_outcomes(&mut self, task: &Id, kind: StoredKind, name: &str, outcomes: &str) {
        if let Some(name) = self.locate_outcomes(task, kind, name) {
            self.keep_value(&name, outcomes);
        }
    }

    fn locate_outcomes(&self, task: &Id, kind: StoredKind, name: &str) -> Option<String> {
        let key = step_key(task, kind.word(), name);
        self.settled.get(&key).map(outcomes_name)
    }

    /// Adds a step that has just been read. `earlier` has the values that were known before.
    pub(crate) fn remember(
        &mut self,
        key: String,
        record: StepRecord,
        step: &SavedStep,
        earlier: &HashMap<String, String>,
    ) {
        if let Some(value) = step.value.as_ref().filter(|_| !record.blob.is_empty()) {
            self.keep_value(&record.blob, value);
        }
        if !step.targets.is_empty()
            && let Some((name, outcomes)) = earlier.get_key_value(&outcomes_name(&record))
        {
            self.keep_value(name, outcomes);
        }
        if step.value.is_some() && step.retried_at.is_none() {
            self.settled.insert(key, record);
        } else {
            self.unsettled.insert(key);
        }
    }

    fn keep_value(&mut self, blob: &str, value: &str) {
        if self.value_bytes + value.len() <= limits::STEP_CACHE_BYTES / 2 {
            self.value_bytes += value.len();
            self.values.insert(blob.to_owned(), value.to_owned());
        }
    }

    pub(crate) fn into_values(self) -> HashMap<String, String> {
        self.values
    }

    /// Lists the keys to read again: those that may have changed, and the two that vouch for the rest.
    pub(crate) fn keys_to_check(&self, task: &Id) -> Vec<String> {
        let keys = self.unsettled.iter().chain(self.newest_settled().map(|(key, _)| key));
        keys.cloned()
            .chain([tail_key(task), step_key(task, RETRY_KIND, "")])
            .collect()
    }

    /// Returns whether the settled records still hold, given what was found under [`Self::keys_to_check`].
    pub(crate) fn is_confirmed_by(&self, task: &Id, found: &[Keyed<StepRecord>]) -> bool {
        let find = |key: &str| found.iter().find(|step| step.key == key).map(|step| &step.record);
        find(&step_key(task, RETRY_KIND, "")) == self.retry.as_ref()
            && self
                .newest_settled()
                .is_none_or(|(key, record)| find(key) == Some(record))
    }

    fn newest_settled(&self) -> Option<(&String, &StepRecord)> {
        self.settled.iter().max_by_key(|(_, record)| record.seq)
    }
}
