//! What a task has done in all its runs, kept up to date in memory. Nothing here talks to the backend.

mod cut;
mod failures;
mod formats;
mod gates;
mod identities;
mod implied_order;
mod sections;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::workflow::{CallLogRecord, FailureSite, SavedStep, StepKind, StoredKind};
use agentcoord_core::{Error, Result, json, limits};

use super::course::{CallDigest, call_digest};
use super::log::{CallLog, Fault, Outcome};
use super::order::Order;

/// How many failed steps the record names. Each version of it is copied into the event log.
const MAX_LISTED_FAILURES: usize = 20;

/// Each new failure rewrites the whole log, so it should stay far below its limit.
const CROWDED_BYTES: usize = 256 * 1024;

#[derive(Default)]
pub(crate) struct History {
    record: CallLogRecord,
    pub(super) log: CallLog,
    pub(super) order: Order,
    /// Whether an earlier run has left anything to replay.
    pub(crate) is_resumed: bool,
    /// What earlier runs have saved. A run uses each name once, so it never has to look up its own steps.
    pub(super) earlier: HashMap<String, Arc<SavedStep>>,
    /// The steps that have succeeded and the waits that have begun, in order.
    pub(super) saved: Vec<String>,
    /// Those among them that aren't in `earlier`.
    newly_saved: HashSet<String>,
    /// The first of those that's a step or a list of subtasks.
    first_work: Option<String>,
    /// The names of the saved Python steps, by the digest of their function and arguments.
    pub(super) by_digest: HashMap<CallDigest, Vec<String>>,
    /// The enqueues that this run has begun.
    pub(super) new_enqueues: HashSet<String>,
    /// The approvals that no earlier run has moved past.
    gates: Vec<String>,
    /// The steps and waits that have been sent. If one is cancelled then, it may be saved all the same.
    pub(super) saving: HashSet<String>,
    /// The saved approvals that haven't been granted.
    denied: HashSet<String>,
    /// The waits that have ended with a message, or for lack of one.
    answered: HashSet<String>,
    /// The waits that have begun, until the handler gets their outcomes or they're withdrawn.
    pub(super) open_waits: BTreeMap<String, StoredKind>,
    /// The earlier runs' waits that a new outcome mustn't overtake, until this run has reached them.
    pub(crate) expected_waits: Vec<String>,
    /// How often this run has changed the log, and how many of those changes have been stored.
    changes: u64,
    stored_changes: u64,
}

/// A version of the log that has yet to be stored.
pub(crate) struct Draft {
    pub(crate) record: CallLogRecord,
    pub(crate) entries: String,
    pub(crate) version: u64,
}

/// The calls that earlier runs of a handler have made.
#[derive(Debug)]
#[non_exhaustive]
pub struct EarlierCalls {
    /// In order, each with the IDs of its approval or subtasks.
    pub saved: Vec<(String, Vec<String>)>,
    /// The steps with a failure that this run has yet to replay.
    pub failed: Vec<String>,
}

impl History {
    pub(crate) fn new(mut steps: Vec<SavedStep>, record: CallLogRecord, entries: Option<&str>) -> Result<Self> {
        let mut log: CallLog =
            serde_json::from_str(entries.unwrap_or("{}")).map_err(|error| Error::corrupt("the call log", error))?;
        let has_discarded = discard_misfit(&mut steps, &record, &mut log);

        let mut saved: Vec<String> = steps.iter().map(|step| step.name.clone()).collect();
        for (place, name) in &log.places {
            if let Some(later) = saved.iter().position(|step| step == name).filter(|later| later > place) {
                saved[*place..=later].rotate_right(1);
            }
        }
        let names = |is_included: fn(&SavedStep) -> bool| {
            let included = steps.iter().filter(|step| step.value.is_some() && is_included(step));
            included.map(|step| step.name.clone()).collect()
        };
        let mut history = Self {
            record,
            is_resumed: !saved.is_empty() || !log.entries.is_empty(),
            log,
            saved,
            denied: names(|step| step.kind == StepKind::Approval && !is_granted(step)),
            answered: names(|step| matches!(step.kind, StepKind::Receive { .. })),
            changes: has_discarded.into(),
            ..Self::default()
        };
        history.gates = history.list_gates(&steps);
        for step in &steps {
            if matches!(step.kind, StepKind::Step { .. } | StepKind::Subtasks { .. }) {
                history.first_work.get_or_insert_with(|| step.name.clone());
            }
            if step.is_open() {
                history.open_waits.insert(step.name.clone(), step.kind.stored());
            }
            let was_beside_others = history.log.ordered_by_log.contains(&step.name) && step.value.is_some();
            if step.is_open() || (was_beside_others && step.kind.stored() != StoredKind::Step) {
                history.expected_waits.push(step.name.clone());
            }
            if let Some(digest) = step.identity.as_deref().and_then(call_digest) {
                history.by_digest.entry(digest).or_default().push(step.name.clone());
            }
        }

        let by_name = steps.into_iter().map(|step| (step.name.clone(), Arc::new(step)));
        history.earlier = by_name.collect();
        history.load_order(entries.is_some());
        Ok(history)
    }

    /// Lists the approvals whose [verdicts](History::record_verdict) have to be read. The handler may replay a
    /// failure before it gets to them, or never get to them.
    pub(crate) fn list_unread_verdicts(&self) -> Vec<Arc<SavedStep>> {
        let is_unread = |step: &&Arc<SavedStep>| step.kind == StepKind::Approval && step.is_open();
        self.earlier.values().filter(is_unread).cloned().collect()
    }

    pub(crate) fn list_earlier(&self, prefix: &str) -> EarlierCalls {
        let saved = self.saved.iter().filter(|name| name.starts_with(prefix));
        let saved = saved.filter_map(|name| Some((name.clone(), self.earlier.get(name)?.targets.clone())));
        let failed = self.failures().map(|(_, tried)| tried);
        let failed = failed.filter(|tried| tried.calls.len() < tried.count && tried.step.starts_with(prefix));
        EarlierCalls {
            saved: saved.collect(),
            failed: failed.map(|tried| tried.step.clone()).collect(),
        }
    }

    pub(crate) fn peek_result(&self, name: &str) -> Option<String> {
        self.earlier.get(name)?.value.clone()
    }

    /// Returns the log for a change that has to be stored.
    pub(super) fn edit_log(&mut self) -> &mut CallLog {
        self.changes += 1;
        &mut self.log
    }

    pub(crate) fn is_stored(&self) -> bool {
        self.changes == self.stored_changes
    }

    /// Returns what to store, unless the stored log is up to date.
    pub(crate) fn draft(&mut self) -> Result<Option<Draft>> {
        if self.is_stored() {
            return Ok(None);
        }

        self.commit_order();
        let mut seen = HashSet::new();
        let failed = self.failures().map(|(_, tried)| &tried.step);
        let mut failed: Vec<String> = failed.filter(|step| seen.insert(*step)).cloned().collect();
        self.record.failed_steps = failed.split_off(failed.len().saturating_sub(MAX_LISTED_FAILURES));
        self.record.revision += 1;
        Ok(Some(Draft {
            record: self.record.clone(),
            entries: self.encode()?,
            version: self.changes,
        }))
    }

    fn encode(&mut self) -> Result<String> {
        self.prune_identities();
        self.log.order = Some(self.order.to_stored());
        let entries = json::encode("call log", &self.log)?;
        if entries.len() > limits::STEP_BYTES {
            let limit = limits::STEP_BYTES >> 20;
            let allowed = format!("at most {limit} MiB; catch these errors inside their steps");
            return Err(Error::invalid(
                "saved failures",
                format!("{} bytes", entries.len()),
                allowed,
            ));
        }
        Ok(entries)
    }

    pub(crate) fn mark_stored(&mut self, version: u64) {
        self.stored_changes = version;
    }

    /// Makes the next draft include any change in the order. That can wait until something depends on it.
    pub(super) fn commit_order(&mut self) {
        self.changes += u64::from(std::mem::take(&mut self.order.is_changed));
    }

    /// Updates the log for a call that's about to act.
    pub(super) fn prepare_action(&mut self, enclosing: Option<&str>) {
        self.commit_order();
        self.set_ended_by(Vec::new());
        self.set_advice(None);
        self.set_reaction(None);
        self.changes += u64::from(std::mem::take(&mut self.log.was_restarted_for_stall));

        if let Some(enclosing) = enclosing
            && !self.log.starts.contains_key(enclosing)
        {
            self.log.starts.insert(enclosing.to_owned(), self.saved.len());
            self.changes += 1;
        }
    }

    /// Returns the sequence number to save a concurrent step with.
    pub(super) fn number_result(&mut self, name: &str) -> u32 {
        self.changes += u64::from(self.log.ordered_by_log.remove(name));
        self.order.number_result(name)
    }

    /// Takes an outcome out of the order permanently, whatever number it has been saved with.
    pub(super) fn withdraw(&mut self, scope: Option<&str>, outcome: &Outcome) {
        if let (true, Outcome::Result(name)) = (self.order.withdraw(scope, outcome), outcome) {
            self.order_by_log(name);
        }
    }

    /// Records that a call is concurrent, though whatever it's saved with doesn't say so.
    pub(super) fn order_by_log(&mut self, name: &str) {
        self.changes += u64::from(self.log.ordered_by_log.insert(name.to_owned()));
    }

    pub(super) fn is_saved(&self, name: &str) -> bool {
        self.earlier.contains_key(name) || self.newly_saved.contains(name)
    }

    /// Returns the saved calls in order, if the task has a stream.
    pub(crate) fn saved_if_streamed(&self) -> Option<&[String]> {
        self.record.has_stream.then_some(self.saved.as_slice())
    }

    pub(crate) fn record_stream(&mut self) {
        self.changes += u64::from(!self.record.has_stream);
        self.record.has_stream = true;
    }

    /// Returns the first call that was saved after the handler had learned how a wait went.
    pub(super) fn saved_after_outcome(&self, name: &str) -> Option<String> {
        let learned_at = match self.earlier.get(name) {
            Some(wait) if wait.value.is_some() => wait.saved_at,
            _ => u64::MAX,
        };
        // A step that ran beside the wait is listed after it too.
        let is_later = |step: &&String| self.earlier.get(*step).is_none_or(|step| step.saved_at >= learned_at);
        let following = self.saved.iter().skip_while(|saved| *saved != name);
        let mut steps = following.skip(1).filter(|step| !self.is_enqueue(step));
        steps.find(is_later).cloned()
    }

    /// Records that a step has succeeded, or that a wait has begun.
    pub(super) fn record_saved(&mut self, name: &str, kind: StoredKind) {
        if matches!(kind, StoredKind::Step | StoredKind::Subtasks) {
            self.first_work.get_or_insert_with(|| name.to_owned());
        }
        if kind != StoredKind::Step {
            self.open_waits.insert(name.to_owned(), kind);
        }
        if !self.is_saved(name) {
            self.saved.push(name.to_owned());
            self.newly_saved.insert(name.to_owned());
            self.order.remove_scope(name);
            self.update_refund();
        }
    }

    pub(crate) fn has_open_waits(&self) -> bool {
        !self.open_waits.is_empty()
    }

    pub(super) fn record_withdrawn(&mut self, name: &str, kind: StoredKind) {
        if !self.is_saved(name) {
            self.record_saved(name, kind);
        }
        self.open_waits.remove(name);
        self.denied.remove(name);
    }

    /// Returns whether there's an earlier call that a step could have undone.
    pub(super) fn has_work_before(&self, step: &str) -> bool {
        self.first_work.as_deref().is_some_and(|first| first != step)
    }

    /// Returns the call whose refusal a person has overruled with `--resume`.
    pub(super) fn accepted_call(&self) -> Option<&str> {
        self.record.accepted_call()
    }

    /// Records where a wait was among the steps, before it's saved again.
    pub(super) fn keep_place(&mut self, name: &str) {
        let place = self.saved.iter().position(|saved| saved == name);
        if let Some(place) = place.filter(|place| place + 1 < self.saved.len()) {
            self.edit_log().places.insert(place, name.to_owned());
        }
    }

    pub(crate) fn record_verdict(&mut self, name: &str, is_approved: bool) {
        if is_approved {
            self.denied.remove(name);
        } else {
            self.denied.insert(name.to_owned());
        }
    }

    pub(super) fn record_answer(&mut self, name: &str) {
        self.answered.insert(name.to_owned());
    }

    /// Records that a wait's message has ended the handler. A retry may read it as another type.
    pub(super) fn record_misfit(&mut self, name: &str) {
        let log = self.edit_log();
        log.readings.remove(name);
        log.misfit = Some(name.to_owned());
    }

    /// Records whether a message has fitted its type, and returns that. Once the handler has gone on to save another
    /// call, the earlier answer stands.
    pub(super) fn settle_reading(&mut self, name: &str, has_fitted: bool) -> bool {
        let earlier = self.log.readings.get(name).copied();
        if let Some(earlier) = earlier.filter(|_| self.saved.last().is_some_and(|last| last != name)) {
            return earlier;
        }
        self.log.misfit.take_if(|wait| wait == name);
        self.log.readings.insert(name.to_owned(), has_fitted);
        self.changes += u64::from(earlier != Some(has_fitted));
        has_fitted
    }

    /// Returns whether an earlier run has recorded another digest for a list of subtasks.
    pub(crate) fn has_other_list(&self, name: &str, digest: &str) -> bool {
        let earlier = self.log.subtask_lists.get(name);
        earlier.is_some_and(|earlier| earlier != digest)
    }

    pub(super) fn is_subtasks(&self, name: &str) -> bool {
        let is_saved = self
            .earlier
            .get(name)
            .is_some_and(|step| matches!(step.kind, StepKind::Subtasks { .. }));
        is_saved || self.log.subtask_lists.contains_key(name)
    }

    /// Adds a warning, and returns whether it's new. The oldest one makes room for it.
    pub(super) fn warn(&mut self, warning: &str) -> bool {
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
    pub(super) fn set_advice(&mut self, advice: Option<String>) {
        let advice = advice.unwrap_or_default();
        self.changes += u64::from(self.record.advice != advice);
        self.record.advice = advice;
    }

    /// Sets the step that may have undone earlier ones, which rules out a plain retry.
    pub(super) fn set_reaction(&mut self, step: Option<String>) {
        self.changes += u64::from(self.record.reaction != step);
        self.record.reaction = step;
    }

    pub(super) fn set_refused_call(&mut self, call: Option<&str>) {
        self.changes += u64::from(self.record.refused_call.as_deref() != call);
        self.record.refused_call = call.map(str::to_owned);
    }

    pub(super) fn set_failure_site(&mut self, task: &TaskRecord, site: FailureSite) {
        self.changes += u64::from(site != FailureSite::default());
        self.record.set_failure_site(task, site);
    }

    /// Returns whether the log is so large that further exceptions should leave out their bulky parts.
    pub(crate) fn is_crowded(&self) -> bool {
        let sizes = self.failures().map(|(_, tried)| match &tried.fault {
            Fault::Exception(json) => json.len(),
            Fault::Error { .. } | Fault::Cancelled { .. } => 0,
        });
        sizes.sum::<usize>() > CROWDED_BYTES
    }

    pub(super) fn set_ended_by(&mut self, calls: Vec<String>) {
        self.changes += u64::from(self.record.ended_by != calls);
        self.record.ended_by = calls;
    }

    /// Drops the charges for attempts that weren't used after all, because of a crash or a manual retry.
    pub(super) fn begin_attempt(&mut self, attempt: u32) {
        self.changes += self.log.charges.split_off(&attempt).len() as u64;
        self.update_refund();
    }

    /// Records that an attempt was spent on a step. It's refunded once that step has succeeded.
    pub(super) fn charge(&mut self, attempt: u32, step: &str) {
        // Otherwise, a handler could fail for free forever.
        if !self.is_saved(step) {
            self.edit_log().charges.insert(attempt, step.to_owned());
        }
    }

    fn update_refund(&mut self) {
        let charged = self.log.charges.values();
        let refunded = charged.map(|step| u32::from(self.is_saved(step))).sum();
        self.changes += u64::from(self.record.refunded_attempts != refunded);
        self.record.refunded_attempts = refunded;
    }

    /// Returns how many attempts count towards the limit and the backoff, once this one has failed.
    pub(crate) fn counted_attempts(&self, attempt: u32) -> u32 {
        self.record.counted_attempts(attempt)
    }
}

/// Reopens the wait whose message has stopped the task, if a person has chosen to discard that. Returns whether they have.
fn discard_misfit(steps: &mut [SavedStep], record: &CallLogRecord, log: &mut CallLog) -> bool {
    let Some(name) = log.misfit.take_if(|wait| record.accepted_call() == Some(wait)) else {
        return false;
    };
    for step in steps.iter_mut().filter(|step| step.name == name) {
        step.value = None;
        step.retried_at = Some(step.saved_at);
    }
    true
}

fn is_granted(approval: &SavedStep) -> bool {
    let status = approval.value.as_deref().map(serde_json::from_str);
    matches!(status, Some(Ok(ApprovalStatus::Approved)))
}
