//! The end of a run: what the program may still do after a halt, and what the next run gets to see.

use std::time::Duration;

use agentcoord_core::workflow::FailureSite;
use agentcoord_core::{Error, Result, boxed, limits};

use crate::task::Task;
use crate::task::failure::{Failure, Outcome, RetryPolicy};
use crate::workflow::replay::{Headway, Stage, WorkflowError};

impl Task {
    /// Returns the failure that a wait or a fatal misuse has ended this run with.
    pub(crate) fn halt(&self) -> Option<Failure> {
        self.run.get()?.halt()
    }

    /// Describes the wait that has ended this run.
    pub(crate) fn wait_note(&self) -> Option<String> {
        match self.halt()?.policy() {
            RetryPolicy::Wait(wait) => Some(wait.1.clone()),
            _ => None,
        }
    }

    /// Returns whether this run has been ended, so that the handler can run again without using an attempt.
    #[doc(hidden)]
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.halt().is_some_and(|halt| {
            matches!(
                halt.policy(),
                RetryPolicy::Wait(_) | RetryPolicy::Snooze(_) | RetryPolicy::PutBack
            )
        })
    }

    /// Records that the worker is about to cancel the handler, so that its running steps don't count as failed.
    #[doc(hidden)]
    pub fn interrupt(&self) {
        self.run().advance(Stage::Interrupted);
    }

    pub(crate) fn headway(&self) -> Headway {
        self.run.get().map(|run| run.headway().clone()).unwrap_or_default()
    }

    /// Returns how many attempts count towards the limit and the backoff, once this one has failed.
    pub(crate) fn counted_attempts(&self) -> u32 {
        self.run
            .get()
            .map_or(self.attempt(), |run| run.history().counted_attempts(self.attempt()))
    }

    /// Refuses to let the program finish a task whose run has been halted.
    pub(crate) fn require_unhalted(&self) -> Result<()> {
        let Some(halt) = self.halt() else { return Ok(()) };
        Err(Error::Refused {
            policy: "handler_halted",
            reason: format!(
                "task {} can't be finished, because its handler has to return: {halt}",
                self.id()
            ),
        })
    }

    /// Returns the failure to record when the program ends the claim itself. After a misuse, the task can only fail for
    /// good, and after a wait, only the worker may end the claim.
    pub(crate) fn vet_failure(&self, failure: Failure) -> Result<Failure> {
        match self.halt() {
            Some(halt) if !matches!(halt.policy(), RetryPolicy::Wait(_)) => Ok(halt),
            _ => self.require_unhalted().map(|()| failure),
        }
    }

    /// Waits until the handler has ignored the end of its run for too long, and returns why the run has ended.
    pub(crate) async fn wait_for_ignored_halt(&self) -> Failure {
        loop {
            self.refused_calls.overdue().await;
            if let Some(halt) = self.halt() {
                self.warn(
                    "its handler was dropped, because it kept making calls after its run had ended; return \
                     `WorkflowError::Suspended` and `Fatal` instead of ignoring them",
                );
                return halt;
            }
        }
    }

    /// Ends the run of a worker's handler, and returns the outcome to record.
    pub(crate) async fn end_handler(&self, returned: Outcome) -> Outcome {
        // Frameworks wrap and swallow errors, so a wait or a misuse counts whatever the handler has returned.
        let failure = match self.halt().map_or(returned, Err) {
            Ok(result) => return self.conclude(Ok(result)).await,
            Err(failure) => failure,
        };

        let is_released = *failure.policy() == RetryPolicy::PutBack && self.halt().is_none();
        if let Some(run) = self.run.get().filter(|_| !is_released) {
            run.advance(Stage::Draining);
            // A step that takes longer will run again.
            drop(tokio::time::timeout(Duration::from_millis(limits::STEP_GRACE), run.steps_finished()).await);
        }
        let outcome = self.conclude(Err(self.halt().unwrap_or(failure))).await;
        self.cache_steps();
        outcome
    }

    /// Updates the call log just before the claim is released, and returns the outcome to record.
    pub(crate) async fn conclude(&self, outcome: Outcome) -> Outcome {
        match outcome {
            Ok(result) => {
                self.conclude_success().await;
                Ok(result)
            }
            Err(failure) => Err(self.conclude_failure(failure).await),
        }
    }

    pub(crate) async fn conclude_success(&self) {
        let Some(run) = self.run.get() else { return };
        run.history().set_advice(None);
        if let Some(wait) = run.find_skipped_wait() {
            self.warn(&format!(
                "the task completed without reaching `{wait}`, which it had been waiting for; decide whether to wait \
                 in a step, so that every run does the same"
            ));
        }
        self.store_final_log().await;
    }

    #[boxed]
    pub(crate) async fn conclude_failure(&self, failure: Failure) -> Failure {
        // A run without any call only records where it failed, but its worker has to know whether any attempts are
        // left.
        let has_run = self.run.get().is_some();
        let is_needed = match failure.policy() {
            _ if failure.location().is_some() => true,
            RetryPolicy::PutBack => self.halt().is_some() || !failure.causes().is_empty(),
            RetryPolicy::Retry => has_run || (self.is_in_worker() && self.attempt() > 1),
            _ => has_run,
        };
        if !is_needed || self.load(self.client().clone()).await.is_err() {
            return failure;
        }

        if matches!(failure.policy(), RetryPolicy::Retry | RetryPolicy::Fatal) {
            self.record_site(&failure);
        }
        let failure = match failure.policy() {
            _ if !has_run => failure,
            RetryPolicy::Wait(_) => failure,
            RetryPolicy::PutBack => {
                self.run().history().forget_escaped(failure.causes());
                failure
            }
            RetryPolicy::Retry | RetryPolicy::Fatal | RetryPolicy::Snooze(_) => self.end_try(failure),
        };
        self.store_final_log().await;
        failure
    }

    #[boxed]
    async fn store_final_log(&self) {
        match self.within_session(async { Ok(self.store_log().await?) }).await {
            // Whoever records the outcome finds out about a lost claim.
            Ok(()) | Err(WorkflowError::Backend(Error::Stale { .. })) => {}
            // This is like a crash at this point: the next run replays what has been stored.
            Err(error) => tracing::warn!(task = self.id(), %error, "could not store the task's call log"),
        }
    }

    fn record_site(&self, failure: &Failure) {
        let run = self.run();
        let step = run.history().escaped_steps(failure.causes()).into_iter().next();
        let waits = run.find_escaped_waits(failure);

        let mut site = FailureSite::default();
        site.is_rejected = step.is_none() && !failure.is_retry() && waits.iter().any(|wait| run.is_rejected(wait));
        site.step = step.or(waits.into_iter().next());
        site.location = failure.location().map(str::to_owned);
        run.history().set_failure_site(&self.detail().task, site);
    }

    /// Decides which steps the next try repeats, after an error or a snooze.
    fn end_try(&self, failure: Failure) -> Failure {
        let run = self.run();
        let steps = run.history().escaped_steps(failure.causes());
        let waits = run.find_escaped_waits(&failure);
        run.history()
            .set_ended_by(steps.iter().chain(&waits).cloned().collect());

        if let Some(mistake) = self.find_undo_mistake(&failure) {
            if self.is_strict() {
                run.history().forget_unsettled();
                return Failure::fatal(format!("{mistake}. The error was: {failure}"));
            }
            self.warn(&mistake);
        }

        run.history().forget_escaped(failure.causes());
        let unsettled = run.history().forget_unsettled();
        let failed_step = steps.into_iter().next().or(unsettled);
        if let Some(step) = failed_step.as_ref().filter(|_| failure.is_retry()) {
            run.history().charge(self.attempt(), step);
            run.headway().failed_step = Some(step.clone());
        }

        let advice = match waits.first() {
            Some(wait) => self.advise_about_denial(wait),
            None => self
                .advise_about_replay(failed_step.as_deref())
                .filter(|_| self.halt().is_none()),
        };
        run.history().set_advice(advice.clone());
        match advice {
            // The program has chosen any other reason, and may rely on it.
            Some(advice) if failure.is_retry() => Failure::retry(format!("{failure} ({advice})")),
            _ => failure,
        }
    }

    fn find_undo_mistake(&self, failure: &Failure) -> Option<String> {
        if matches!(failure.policy(), RetryPolicy::Snooze(_)) {
            return None;
        }
        let (step, undo) = self.run().history().find_undone(failure.causes())?;
        Some(format!(
            "the error of step `{step}` escaped after step `{undo}` had run. If that undid something, a retry doesn't \
             restore it, so raise a fatal error instead, and use `--from-step` with the step that was undone. If it \
             didn't, let the error escape before the next step, or use a worker that isn't strict"
        ))
    }

    fn advise_about_denial(&self, wait: &str) -> Option<String> {
        let next = self.run().history().saved_after_denial(wait)?;
        Some(format!(
            "a retry asks for `{wait}` again, but `{next}` has run since. If that undid something, use `--from-step` \
             with the step that was undone"
        ))
    }

    /// Says that a saved failure may be why the run went badly, since an ordinary retry won't change that.
    fn advise_about_replay(&self, failed_step: Option<&str>) -> Option<String> {
        let (step, later) = self.run().history().last_replayed()?;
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
