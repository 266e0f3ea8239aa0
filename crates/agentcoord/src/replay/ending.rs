//! The end of a run: which failures the next one repeats, and what to tell whoever retries the task.

use std::collections::BTreeSet;

use agentcoord_core::record::TaskRecord;
use agentcoord_core::workflow::FailureSite;

use super::Replay;
use super::open_calls::{OpenCall, Poller};
use crate::failure::{Failure, LATEST_MISFIT, RetryPolicy};

impl Replay {
    /// Updates the call log for a run that has completed its task.
    pub(crate) fn end_with_success(&mut self) {
        self.history.set_advice(None);

        let unfinished = self.history.earlier.values().filter(|step| step.is_open());
        let skipped = unfinished
            .map(|step| &step.name)
            .filter(|name| !self.names.tries.contains_key(*name));
        if let Some(wait) = skipped.min() {
            self.warn(&format!(
                "the task completed without reaching `{wait}`, which it had been waiting for; decide whether to wait \
                 in a step, so that every run does the same"
            ));
        }
    }

    /// Updates the call log for a run that has ended in any other way, and returns the failure to record.
    pub(crate) fn end_with_failure(&mut self, task: &TaskRecord, mut failure: Failure) -> Failure {
        if failure.causes().is_empty() {
            let panic = self.history.find_quoted_panic(failure.reason());
            failure = failure.with_cause_ids(Vec::from_iter(panic));
        }
        if failure.is_retry()
            && let Some(wait) = self.find_escaped_misfit(&failure)
        {
            failure = self.stop_for_misfit(&wait, &failure);
        }
        if matches!(failure.policy(), RetryPolicy::Retry | RetryPolicy::Fatal) {
            self.history.set_failure_site(task, self.find_site(&failure));
        }

        match failure.policy() {
            // A run without any call only records where it failed.
            _ if self.names.tries.is_empty() => {}
            RetryPolicy::Wait(_) => {}
            RetryPolicy::PutBack => self.history.forget_escaped(failure.causes()),
            RetryPolicy::Retry | RetryPolicy::Fatal | RetryPolicy::Snooze(_) => failure = self.end_try(failure),
        }
        self.history.set_refused_call(failure.refused_call());
        self.history.commit_order();
        failure
    }

    /// Returns the wait whose message has caused a failure, by not fitting its type.
    fn find_escaped_misfit(&self, failure: &Failure) -> Option<String> {
        let is_cause = |id: &String| {
            failure
                .causes()
                .iter()
                .any(|cause| cause == id || cause == LATEST_MISFIT)
        };
        let (_, wait) = self.outcomes.misfits.iter().rfind(|(id, _)| is_cause(id))?;
        Some(wait.clone())
    }

    /// Stops the task, since every attempt would get the same message.
    fn stop_for_misfit(&mut self, wait: &str, failure: &Failure) -> Failure {
        self.history.record_misfit(wait);
        let reason = format!(
            "`{wait}` has received a message that doesn't fit its type ({failure}). An ordinary retry reads it again. \
             To discard it, and wait for the next one, run {}",
            self.resume_command()
        );
        let refusal = Failure::refusal(wait, reason).with_cause_ids(failure.causes().to_vec());
        refusal.with_location(failure.location().map(str::to_owned))
    }

    fn find_site(&self, failure: &Failure) -> FailureSite {
        let step = self.history.escaped_steps(failure.causes()).into_iter().next();
        let waits = self.find_escaped_waits(failure);
        let has_rejection = waits.iter().any(|wait| self.outcomes.rejected.contains(wait));

        let mut site = FailureSite::default();
        site.is_rejected = step.is_none() && !failure.is_retry() && has_rejection;
        site.step = step.or(waits.into_iter().next());
        site.location = failure.location().map(str::to_owned);
        site
    }

    /// Returns the waits whose denial or failed subtasks have caused a failure.
    fn find_escaped_waits(&self, failure: &Failure) -> BTreeSet<String> {
        let waits = failure
            .causes()
            .iter()
            .filter_map(|id| self.outcomes.unsuccessful.get(id));
        waits.cloned().collect()
    }

    /// Decides which steps the next try repeats, after an error or a snooze.
    fn end_try(&mut self, failure: Failure) -> Failure {
        let has_failed_subtask = !self.list_failed_subtasks(&failure).is_empty();
        let steps = self.history.escaped_steps(failure.causes());
        let waits = self.find_escaped_waits(&failure);
        self.history.set_ended_by(steps.iter().chain(&waits).cloned().collect());

        let reaction = self.find_reacting_step(&waits);
        let undo = self.find_undo(failure.causes()).map(str::to_owned);
        self.history.set_reaction(reaction.clone().or(undo.clone()));
        let final_after = undo.filter(|_| failure.is_retry());

        self.history.forget_escaped(failure.causes());
        let unsettled = self.history.forget_unsettled();
        let failed_step = steps.into_iter().next().or(unsettled);
        if let Some(step) = failed_step.as_ref().filter(|_| failure.is_retry()) {
            self.history.charge(self.context.attempt, step);
        }

        if let Some(undo) = final_after {
            self.history.set_advice(None);
            let reason = format!("{failure} (this isn't retried, because step `{undo}` has reacted to it)");
            return failure.into_fatal(reason);
        }

        let advice = match waits.first() {
            Some(wait) => reaction.map(|step| {
                format!(
                    "`{step}` has run since `{wait}` ended. If that undid something, retry with `--from-step` and the \
                     step that was undone, and otherwise with `--resume`"
                )
            }),
            None if self.halt.is_some() => None,
            None => self.advise_about_replay(failed_step.as_deref()),
        };
        self.history.set_advice(advice.clone());
        let failure = match advice {
            // The program has chosen any other reason, and may rely on it.
            Some(advice) if failure.is_retry() => {
                Failure::retry(format!("{failure} ({advice})")).with_min_delay(failure.min_delay())
            }
            _ => failure,
        };

        // Every replay would get the same outcomes. Only a retry by hand runs the subtasks again.
        if has_failed_subtask && failure.is_retry() {
            return Failure::fatal(failure);
        }
        failure
    }

    /// Returns the IDs of the task's own subtasks whose missing results have caused a failure.
    pub(crate) fn list_failed_subtasks(&self, failure: &Failure) -> Vec<String> {
        let is_subtask = |id: &&String| {
            let wait = self.outcomes.unsuccessful.get(*id);
            wait.is_some_and(|wait| self.history.is_subtasks(wait))
        };
        failure.causes().iter().filter(is_subtask).cloned().collect()
    }

    /// Records which errors a finished step is a reaction to.
    pub(super) fn record_reaction(&mut self, step: &str, call: &OpenCall) {
        let errors = match call.caller.poller {
            Poller::Python => call.handled_failures.clone(),
            Poller::Handler | Poller::Spawned => self.history.list_failures_before(call),
        };
        for error in errors {
            let is_next_try = self
                .history
                .find_failure(&error)
                .is_some_and(|(_, tried)| tried.step == step);
            // Waits have their own rule.
            if !is_next_try && !self.outcomes.unsuccessful.contains_key(&error) {
                self.reactions
                    .entry(error)
                    .or_insert_with(|| (step.to_owned(), call.caller.poller));
            }
        }
    }

    /// Returns a step that has reacted to an escaping error, and so may have undone what a retry would skip.
    fn find_undo(&self, causes: &[String]) -> Option<&str> {
        let (undo, poller) = causes.iter().find_map(|cause| self.reactions.get(cause))?;

        // In concurrent Rust, the next step may just as well be another branch's.
        let is_evidence = *poller == Poller::Python || self.open.concurrent_scopes.is_empty();
        (is_evidence && self.history.has_work_before(undo)).then_some(undo)
    }

    /// Returns whether a retryable error with these causes stays retryable if it ends the handler now.
    pub(crate) fn would_retry(&self, causes: &[String]) -> bool {
        let failure = Failure::retry("").with_cause_ids(causes.to_vec());
        self.find_undo(causes).is_none() && self.list_failed_subtasks(&failure).is_empty()
    }

    /// Returns the step that has reacted to the denial or the timeout that ended the run.
    fn find_reacting_step(&self, waits: &BTreeSet<String>) -> Option<String> {
        // The steps after failed subtasks usually process the other ones' results.
        let mut answered = waits.iter().filter(|wait| !self.history.is_subtasks(wait));
        answered.find_map(|wait| self.history.saved_after_outcome(wait))
    }

    /// Says that a saved failure may be why the run went badly, since an ordinary retry won't change that.
    fn advise_about_replay(&self, failed_step: Option<&str>) -> Option<String> {
        let (step, later) = self.history.last_replayed()?;
        if let Some(failed) = failed_step.filter(|failed| *failed != step) {
            return Some(format!(
                "an ordinary retry resumes at `{failed}`; the earlier failure of `{step}` stays saved unless you use \
                 `--from-step`"
            ));
        }

        let repeated = match later.as_slice() {
            [first, .., last] => format!("everything from `{first}` to `{last}`"),
            _ => format!("`{}`", later.concat()),
        };
        Some(format!(
            "an earlier failure of step `{step}` was replayed, and an ordinary retry keeps it. If the handler has undone \
             a step since, use `--from-step` with that step. Otherwise, to forget the failure along with {repeated}, run {}",
            self.redo_command(&step)
        ))
    }
}
