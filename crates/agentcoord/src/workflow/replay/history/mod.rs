//! What a task has done in all its runs, kept up to date in memory. Nothing here talks to the backend.

mod failures;

use std::collections::HashSet;

use agentcoord_core::record::TaskRecord;
use agentcoord_core::workflow::{CallLogRecord, FailureSite, SavedStep};
use agentcoord_core::{Error, Result, json, limits};

use super::log::{CallLog, Entry, Fault};

/// How many failed steps the record names. Each version of it is copied into the event log.
const MAX_LISTED_FAILURES: usize = 20;

/// Each new failure rewrites the whole log, so it should stay far below its limit.
const CROWDED_BYTES: usize = 256 * 1024;

#[derive(Default)]
pub(in crate::workflow) struct History {
    record: CallLogRecord,
    log: CallLog,
    /// The steps that have succeeded and the waits that have begun, in order.
    saved: Vec<String>,
    /// The approvals among those that haven't been granted.
    denied: HashSet<String>,
    /// The waits that have ended with a message, or for lack of one.
    answered: HashSet<String>,
    /// The numbers of the messages that those have taken. `--from-step` can leave gaps.
    read_messages: HashSet<u32>,
    /// The wait for a message that this run has begun, and hasn't seen the end of.
    open_receive: Option<String>,
    /// How often this run has changed the log, and how many of those changes have been stored.
    changes: u64,
    stored_changes: u64,
}

/// A version of the log that has yet to be stored.
pub(in crate::workflow) struct Draft {
    pub(in crate::workflow) record: CallLogRecord,
    pub(in crate::workflow) entries: String,
    pub(in crate::workflow) changes: u64,
}

impl History {
    pub(in crate::workflow) fn new(steps: &[SavedStep], record: CallLogRecord, entries: Option<&str>) -> Result<Self> {
        let log: CallLog =
            serde_json::from_str(entries.unwrap_or("{}")).map_err(|error| Error::corrupt("the call log", error))?;

        let mut saved: Vec<String> = steps.iter().map(|step| step.name.clone()).collect();
        for (place, name) in &log.places {
            if let Some(later) = saved.iter().position(|step| step == name).filter(|later| later > place) {
                saved[*place..=later].rotate_right(1);
            }
        }
        Ok(Self {
            record,
            log,
            saved,
            answered: steps
                .iter()
                .filter(|step| step.is_receive() && step.value.is_some())
                .map(|step| step.name.clone())
                .collect(),
            read_messages: SavedStep::list_read_messages(steps),
            ..Self::default()
        })
    }

    /// Returns what to store, unless the stored log is up to date.
    pub(in crate::workflow) fn draft(&mut self) -> Result<Option<Draft>> {
        if self.changes == self.stored_changes {
            return Ok(None);
        }

        let mut seen = HashSet::new();
        let failed = self.failures().map(|(_, tried)| &tried.step);
        let mut failed: Vec<String> = failed.filter(|step| seen.insert(*step)).cloned().collect();
        self.record.failed_steps = failed.split_off(failed.len().saturating_sub(MAX_LISTED_FAILURES));
        self.record.revision += 1;
        Ok(Some(Draft {
            record: self.record.clone(),
            entries: json::encode("call log", &self.log)?,
            changes: self.changes,
        }))
    }

    pub(in crate::workflow) fn mark_stored(&mut self, changes: u64) {
        self.stored_changes = changes;
    }

    pub(super) fn is_saved(&self, name: &str) -> bool {
        self.saved.iter().any(|saved| saved == name)
    }

    pub(super) fn last_saved(&self) -> Option<&String> {
        self.saved.last()
    }

    /// Returns the calls that were saved before this one, and that a replay reaches.
    pub(super) fn saved_before(&self, name: &str) -> Vec<String> {
        let earlier = self.saved.iter().take_while(|saved| *saved != name);
        earlier
            .filter(|saved| !self.log.unreached.contains(*saved))
            .cloned()
            .collect()
    }

    /// Returns the call that was saved next after an approval, if that was denied.
    pub(in crate::workflow) fn saved_after_denial(&self, name: &str) -> Option<String> {
        let next = self.saved.iter().skip_while(|saved| *saved != name).nth(1);
        next.filter(|_| self.denied.contains(name)).cloned()
    }

    /// Records that replays shouldn't wait for these steps. That only saves time, so it isn't worth a write of its own.
    pub(super) fn mark_unreached(&mut self, names: impl IntoIterator<Item = String>) {
        self.log.unreached.extend(names);
    }

    /// Records that a step has succeeded, or that a wait has begun.
    pub(in crate::workflow) fn record_saved(&mut self, name: &str) {
        if !self.is_saved(name) {
            self.saved.push(name.to_owned());
            self.update_refund();
        }
    }

    /// Records where a wait was among the steps, before it's saved again.
    pub(in crate::workflow) fn keep_place(&mut self, name: &str) {
        let place = self.saved.iter().position(|saved| saved == name);
        if let Some(place) = place.filter(|place| place + 1 < self.saved.len()) {
            self.log.places.insert(place, name.to_owned());
            self.changes += 1;
        }
    }

    pub(in crate::workflow) fn record_verdict(&mut self, name: &str, is_approved: bool) {
        if is_approved {
            self.denied.remove(name);
        } else {
            self.denied.insert(name.to_owned());
        }
    }

    pub(in crate::workflow) fn first_unread_message(&self) -> u32 {
        let mut number = 1;
        while self.read_messages.contains(&number) {
            number += 1;
        }
        number
    }

    /// Records that a wait for a message has begun. Returns an earlier one that the handler has abandoned.
    pub(in crate::workflow) fn begin_receive(&mut self, name: &str) -> Option<String> {
        self.open_receive.replace(name.to_owned())
    }

    pub(in crate::workflow) fn record_answer(&mut self, name: &str, message_number: Option<u32>) {
        self.open_receive = None;
        self.answered.insert(name.to_owned());
        self.read_messages.extend(message_number);
    }

    pub(in crate::workflow) fn subtask_list(&self, name: &str) -> Option<String> {
        self.log.subtask_lists.get(name).cloned()
    }

    pub(in crate::workflow) fn record_subtask_list(&mut self, name: &str, digest: String) {
        self.log.subtask_lists.insert(name.to_owned(), digest);
        self.changes += 1;
    }

    /// Adds a warning, and returns whether it's new. The oldest one makes room for it.
    pub(in crate::workflow) fn warn(&mut self, warning: &str) -> bool {
        let warnings = &mut self.record.warnings;
        if warnings.iter().any(|earlier| earlier == warning) {
            return false;
        }
        if warnings.len() >= limits::TASK_WARNINGS {
            warnings.remove(0);
        }
        warnings.push(warning.to_owned());
        self.changes += 1;
        true
    }

    /// Sets what a person should know before retrying the task.
    pub(in crate::workflow) fn set_advice(&mut self, advice: Option<String>) {
        let advice = advice.unwrap_or_default();
        self.changes += u64::from(self.record.advice != advice);
        self.record.advice = advice;
    }

    pub(in crate::workflow) fn set_failure_site(&mut self, task: &TaskRecord, site: FailureSite) {
        self.changes += u64::from(site != FailureSite::default());
        self.record.set_failure_site(task, site);
    }

    /// Returns whether the log is so large that further exceptions should leave out their bulky parts.
    pub(super) fn is_crowded(&self) -> bool {
        let sizes = self.failures().map(|(_, tried)| match &tried.fault {
            Fault::Exception(json) => json.len(),
            Fault::Error { .. } | Fault::Cancelled { .. } => 0,
        });
        sizes.sum::<usize>() > CROWDED_BYTES
    }

    pub(in crate::workflow) fn set_ended_by(&mut self, calls: Vec<String>) {
        self.changes += u64::from(self.record.ended_by != calls);
        self.record.ended_by = calls;
    }

    /// Drops the charges for attempts that weren't used after all, because of a crash or a manual retry.
    pub(in crate::workflow) fn begin_attempt(&mut self, attempt: u32) {
        self.changes += self.log.charges.split_off(&attempt).len() as u64;
        self.update_refund();
    }

    /// Records that an attempt was spent on a step. It's refunded once that step has succeeded.
    pub(in crate::workflow) fn charge(&mut self, attempt: u32, step: &str) {
        // Otherwise, a handler could fail for free forever.
        if !self.is_saved(step) {
            self.log.charges.insert(attempt, step.to_owned());
            self.changes += 1;
        }
    }

    fn update_refund(&mut self) {
        let refunded = self
            .log
            .charges
            .values()
            .map(|step| u32::from(self.is_saved(step)))
            .sum();
        self.changes += u64::from(self.record.refunded_attempts != refunded);
        self.record.refunded_attempts = refunded;
    }

    pub(in crate::workflow) fn counted_attempts(&self, attempt: u32) -> u32 {
        self.record.counted_attempts(attempt)
    }

    /// Lists the saved calls by name, followed by the steps that have failed and never succeeded.
    pub(in crate::workflow) fn names(&self) -> Vec<&str> {
        let failed = self.failures().map(|(_, tried)| &tried.step);
        let all = self.saved.iter().chain(failed).chain(self.log.forgotten.keys());

        let mut seen = HashSet::new();
        all.map(String::as_str).filter(|name| seen.insert(*name)).collect()
    }

    /// Forgets a call, from its first try on, and everything after it. Returns the steps and the entries that are left.
    pub(in crate::workflow) fn cut_at(mut self, name: &str) -> Result<(Vec<String>, String)> {
        let mut place = self
            .saved
            .iter()
            .position(|saved| saved == name)
            .unwrap_or(self.saved.len());
        // A failure that has been forgotten only leaves its place.
        let forgotten = self.log.forgotten.get(name).copied();
        let first_try = self.failures().find(|(_, tried)| tried.step == name);
        let first_try = first_try.map(|(index, tried)| (index, tried.saved_before));
        if let Some((index, saved_before)) = first_try {
            self.log.entries.truncate(index);
            place = place.min(saved_before);
        } else if let Some(saved_before) = forgotten.filter(|_| !self.is_saved(name)) {
            place = place.min(saved_before);
        }

        let Self { mut saved, mut log, .. } = self;
        saved.truncate(place);
        log.entries.retain(|entry| match entry {
            Entry::Failed(tried) => tried.saved_before <= place,
            Entry::Started { name, .. } => saved.contains(name),
        });
        log.subtask_lists.retain(|name, _| saved.contains(name));
        log.places.retain(|_, name| saved.contains(name));
        log.charges.clear();
        log.forgotten.clear();
        log.unusable.clear();
        Ok((saved, json::encode("call log", &log)?))
    }
}
