//! Runs a function once, and saves its result or its failure.

use std::panic::{AssertUnwindSafe, Location, resume_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use agentcoord_core::ids::Token;
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, Result, boxed, json};
use agentcoord_util::duration::millis;
use futures_util::FutureExt;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::LocalKey;
use tracing::{Instrument, info_span};

use crate::failure::{Failure, FailureCause};
use crate::replay::{Caller, Event, Fault, Method, ORDERED_BY_LOG, Place, Poller, Replay, Stage};
use crate::run::{Call, TICK};
use crate::session::Mark;
use crate::task::Task;
use crate::workflow::WorkflowError;
use crate::workflow::results::allows_null;
use crate::workflow::step_builder::{Step, StepPlan, name_with_key};

tokio::task_local! {
    /// The claim and the name of the step whose function is running.
    static ENCLOSING_STEP: (Token, String);
    /// The same for the innermost section.
    pub(super) static ENCLOSING_SECTION: (Token, String);
}

/// A replay expects a cancellation within twice the time that it first took, plus this.
const CANCELLATION_MARGIN: Duration = Duration::from_secs(5);

/// What an earlier run has saved for a try of a step.
#[derive(Debug)]
#[non_exhaustive]
pub enum SavedOutcome {
    /// Its result, as JSON text.
    Result(String),
    /// The failure of a Rust function.
    Error(Failure),
    /// The message of a Rust function's panic.
    Panic(String),
    /// An exception, as the Python package encodes it.
    Exception(String),
}

/// Fails a try that takes too long.
async fn limit_time<T>(limit: Option<Duration>, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let Some(limit) = limit else { return work.await };
    let timed = tokio::time::timeout(limit, work).await;
    timed.unwrap_or_else(|_| Err(Failure::retry(format!("timed out after {limit:?}"))))
}

impl Task {
    /// Calls `function` and saves its result, unless the task has already saved a step with this name.
    ///
    /// After a wait, a retry or a crash, the handler starts from the top, and saved steps return at once. The result is
    /// stored as JSON, and is always decoded from that, so every run gets the same value. A step that was running
    /// during a crash runs again.
    ///
    /// If the step fails and the handler carries on, later runs get the same error. If the handler returns the error,
    /// the next attempt calls `function` again, and the task gets its attempts back once that succeeds. The same goes
    /// for a panic.
    ///
    /// In a loop, give each step a [`key`](Step::key). A step can also have its own [`retries`](Step::retries) and
    /// [`timeout`](Step::timeout).
    ///
    /// Steps may run side by side, in `join!`, `select!`, a buffered stream or a `JoinSet`. Later runs get their
    /// results in the same order.
    ///
    /// ```
    /// # async fn ask_model(prompt: &str) -> std::io::Result<String> { Ok(format!("About {prompt}")) }
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// # coord.create_task("Tides").await?;
    /// let worker = coord.worker([]).until_empty().run(async |task| {
    ///     let outline = task.step("outline", || ask_model(task.title())).await?;
    ///     let draft = task.step("draft", async || ask_model(&outline).await).await?;
    ///     Ok(draft)
    /// });
    /// # assert_eq!(worker.await?.completed, 1);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Failed` if `function` fails. You can then try the step again under the same name.
    ///
    /// The other errors end the run, so a worker drops the handler instead of returning them:
    /// - `Fatal` if this run has already used the name and the key, if the saved result isn't a `T`, or if the task has more than
    ///   25,000 steps.
    /// - `Fatal` if the result isn't JSON or exceeds 8 MiB. The step still counts as done, so an ordinary retry fails
    ///   again, unless you've since made `T` an `Option`.
    /// - `Backend` if the claim has been lost. That's checked before `function` is called.
    ///
    /// # Cancel safety
    /// If you drop the future, the result may not be saved. `try_join!` does that to the other steps when one fails, so
    /// use `join!` for steps that cost money. If the handler carries on, as after a timeout, the step stays pending in
    /// later runs until it's dropped again.
    #[track_caller]
    pub fn step<T, E, F, G>(
        &self,
        name: impl AsRef<str>,
        function: G,
    ) -> Step<G, impl Future<Output = Result<T, WorkflowError>>>
    where
        G: FnOnce() -> F,
        F: IntoFuture<Output = Result<T, E>>,
        T: Serialize + DeserializeOwned,
        E: Into<Failure>,
    {
        let place = Place::new(Location::caller(), name.as_ref());
        let plan = Arc::new(Mutex::new(Some(StepPlan {
            name: name.as_ref().to_owned(),
            key: None,
            function,
            retries: None,
            timeout: None,
        })));

        let shared = Arc::clone(&plan);
        let future = Box::pin(async move {
            let plan = shared.lock().take().expect("a future only starts once");
            let name = match &plan.key {
                Some(key) => name_with_key(&plan.name, key),
                None => plan.name.clone(),
            };
            let step = |call| self.run_step(call, plan);
            self.call_from(Some(place), Method::Step, &name, step).await
        });
        Step { plan, future }
    }

    async fn run_step<T, E, F, G>(&self, call: Call, plan: StepPlan<G>) -> Result<T, WorkflowError>
    where
        G: FnOnce() -> F,
        F: IntoFuture<Output = Result<T, E>>,
        T: Serialize + DeserializeOwned,
        E: Into<Failure>,
    {
        let call = &call;
        let run = pin!(async move {
            if let Some(saved) = self.replay_in_rust(call).await? {
                return Ok(saved);
            }

            // If this ended in its first poll, `select!` would never open a rival that an earlier run has let win.
            tokio::task::yield_now().await;

            let mut function = plan.function;
            loop {
                let next = plan.retries.map(|(retries, copy)| (retries, copy(&function)));
                let span = info_span!("step", name = call.name(), task = self.short_id());
                let running = async move { function().await }.instrument(span);
                let running = ENCLOSING_STEP.scope((self.token(), call.name().to_owned()), running);
                // The error needn't be `Send`, so it can't be kept across an await.
                let encode = running.map(|result| match result {
                    Ok(value) => Ok(json::encode("result", &value)),
                    Err(error) => Err(error.into()),
                });
                let returned = AssertUnwindSafe(limit_time(plan.timeout, encode)).catch_unwind().await;

                let failure = returned.as_ref().ok().and_then(|result| result.as_ref().err());
                let min_delay = failure.filter(|failure| failure.is_retry()).map(Failure::min_delay);
                if let Some(((retries, copy), delay)) = next.zip(min_delay)
                    && self.wait_for_retry(call, retries, delay).await?
                {
                    function = copy;
                } else {
                    return self.finish_in_rust(call, returned, allows_null::<T>).await;
                }
            }
        });

        match call.run_cancellable(run).await? {
            Ok(json) => call.decode_result(&json),
            Err(panic) => resume_unwind(panic),
        }
    }

    /// Waits for the next try of a step whose function has failed. Returns `false` if it has had its last one.
    #[doc(hidden)]
    #[boxed]
    pub async fn wait_for_retry(
        &self,
        call: &Call,
        retries: u32,
        min_delay: Option<Duration>,
    ) -> Result<bool, WorkflowError> {
        let (min_delay, holds_lock) = (min_delay.unwrap_or_default(), self.find_held_lock().is_some());
        let planned = self
            .run()
            .replay()
            .plan_retry(call.name(), retries, min_delay, holds_lock);
        let Some(delay) = planned? else { return Ok(false) };

        if let Some(stream) = self.run().stream.get() {
            stream.record_start(call.name());
        }
        let wait = async {
            tokio::select! {
                () = tokio::time::sleep(delay) => {}
                () = self.run().wait_until(Replay::is_over) => return Ok(false),
                () = self.lost() => {}
            }
            self.claim_check
                .require(self.client(), self.short_id(), self.token())
                .await?;
            Ok(true)
        };
        self.within_session(wait).await
    }

    /// Returns the saved result or panic of this try of a step, if there is one.
    pub(super) async fn replay_in_rust(&self, call: &Call) -> Result<Option<thread::Result<String>>, WorkflowError> {
        loop {
            match self.replay_step(call).await? {
                None => return Ok(None),
                Some(SavedOutcome::Result(json)) => return Ok(Some(Ok(json))),
                Some(SavedOutcome::Panic(message)) => return Ok(Some(Err(Box::new(message)))),
                Some(SavedOutcome::Error(failure)) => return Err(self.step_error(call, failure)),
                Some(SavedOutcome::Exception(_)) => call.discard_failure("it's a Python exception")?,
            }
        }
    }

    /// Saves what a step's function has come to: a panic, a failure, or a result that may not have been encodable.
    #[boxed]
    async fn finish_in_rust(
        &self,
        call: &Call,
        returned: thread::Result<Result<Result<String>, Failure>>,
        is_optional: fn() -> bool,
    ) -> Result<thread::Result<String>, WorkflowError> {
        match returned {
            Ok(Ok(json)) => {
                let json = call.prepare_result(json, is_optional)?;
                self.save_step(call, json.clone()).await?;
                Ok(Ok(json))
            }
            Ok(Err(failure)) => {
                call.wait_for_turn().await;
                call.record_fault(Fault::from(&failure), failure.causes());
                Err(self.step_error(call, failure))
            }
            Err(panic) => {
                call.wait_for_turn().await;
                call.record_fault(Fault::from_panic(&*panic), &[]);
                Ok(Err(panic))
            }
        }
    }

    /// Returns whether [`Task::replay_step`] can do without the backend, so that it's safe to poll on an event loop.
    #[doc(hidden)]
    #[must_use]
    pub fn can_replay_in_memory(&self) -> bool {
        // The history was loaded for the step whose save vouches for the claim.
        if !self.claim_check.is_vouched_for(self.client()) {
            return false;
        }
        let replay = self.run().replay();
        replay.history.is_stored() && !replay.has_waits()
    }

    /// Returns the saved outcome of this try of a step. If there's none, the function may be called.
    #[doc(hidden)]
    #[boxed]
    pub async fn replay_step(&self, call: &Call) -> Result<Option<SavedOutcome>, WorkflowError> {
        let replay = async {
            self.load(self.patient_client()).await?;
            if let Some(outcome) = self.find_outcome(call).await? {
                call.wait_for_turn().await;
                // After a halt, outcomes are no longer in order.
                self.run().replay().require_running(true)?;
                return Ok(Some(outcome));
            }
            if call.method == Method::Section {
                return Ok(None);
            }

            self.start_call(call).await?;
            self.claim_check
                .require(self.client(), self.short_id(), self.token())
                .await?;
            call.mark
                .get_or_init(|| self.client().mark(Mark::Step(call.name().to_owned())));
            Ok(None)
        };
        self.within_session(replay).await
    }

    async fn find_outcome(&self, call: &Call) -> Result<Option<SavedOutcome>, WorkflowError> {
        loop {
            let (fault, saved) = self.run().replay().look_up(call.name())?;
            if call.method == Method::Section {
                call.wake_next();
            }
            let Some(fault) = fault else {
                return Ok(saved.and_then(|saved| saved.value.clone()).map(SavedOutcome::Result));
            };
            if let Some(message) = fault.panic_message() {
                return Ok(Some(SavedOutcome::Panic(message.to_owned())));
            }

            match fault {
                Fault::Error { reason, policy, .. } => {
                    return Ok(Some(SavedOutcome::Error(policy.to_failure(&reason))));
                }
                Fault::Exception(exception) => return Ok(Some(SavedOutcome::Exception(exception))),
                Fault::Cancelled { after_ms } => {
                    // The run that first waited for this timeout has already paid for it.
                    let _stopped = self.client().stop_lease();
                    let overdue = async {
                        tokio::time::sleep(2 * Duration::from_millis(after_ms)).await;
                        let mut waited = Duration::ZERO;
                        while waited < CANCELLATION_MARGIN {
                            if call.tick().await {
                                waited += TICK;
                            }
                        }
                    };
                    tokio::select! {
                        biased;
                        () = self.run().wait_until(|replay| replay.stage == Stage::Draining) => {
                            return Err(WorkflowError::RunEnded);
                        }
                        () = overdue => {}
                    }
                    call.discard_failure("an earlier run cancelled the step, but this one hasn't")?;
                }
            }
        }
    }

    /// Fails the task, because the handler needs part of a replayed exception that wasn't saved.
    #[doc(hidden)]
    pub fn refuse_failure(&self, step: &str, reason: &str) -> WorkflowError {
        self.run().replay().refuse_failure(step, reason)
    }

    /// Saves a step's result, which is JSON text, and waits until the handler may have it.
    #[doc(hidden)]
    #[boxed]
    pub async fn save_step(&self, call: &Call, result: String) -> Result<(), WorkflowError> {
        // Saving is the only thing that a section does itself.
        if call.method == Method::Section {
            self.within_session(self.start_call(call)).await?;
        }

        let saved = self.save_under_claim(call, result.clone()).await;
        if call.method == Method::Step && matches!(saved, Err(WorkflowError::Backend(Error::Stale { .. }))) {
            self.save_late(call, result).await;
        }
        saved?;
        self.record_progress();

        call.record(Event::Saved);
        call.wait_for_turn().await;
        Ok(())
    }

    async fn save_under_claim(&self, call: &Call, result: String) -> Result<(), WorkflowError> {
        self.flush_step(call).await?;

        let order = self.run().replay().number_result(call.name());
        let request = self.save_request(call, StepKind::Step { order });
        let save = async { Ok(self.save_value(request, result, millis(call.elapsed())).await?) };
        self.within_session(save).await.map_err(|error| call.escalate(error))
    }

    /// Saves the result of a step that was running when its task was cancelled, so that a cleanup can undo it, and a
    /// retry needn't repeat it.
    #[boxed]
    async fn save_late(&self, call: &Call, result: String) {
        // The handler never gets this result, so it has no place in the order.
        let kind = StepKind::Step { order: ORDERED_BY_LOG };
        let mut request = self.save_request(call, kind).with_value(result);
        request.took = millis(call.elapsed());
        request.is_late = true;

        let save = async { Ok(self.patient_client().run(request).await?) };
        match self.within_session(save).await {
            // The refusal means that the claim was lost for another reason, or that it's too late.
            Ok(_) | Err(WorkflowError::Backend(Error::Stale { .. })) => {}
            Err(error) => {
                tracing::warn!(task = self.short_id(), %error, "could not save step `{}` of a cancelled task", call.name());
            }
        }
    }

    /// Returns the name of the step whose function is running in this Tokio task.
    pub(super) fn enclosing_step(&self) -> Option<String> {
        self.read_enclosing(&ENCLOSING_STEP)
    }

    fn read_enclosing(&self, key: &'static LocalKey<(Token, String)>) -> Option<String> {
        let read = |(token, name): &(Token, String)| (*token == self.token()).then(|| name.clone());
        key.try_with(read).ok().flatten()
    }

    pub(super) fn find_caller(&self) -> Caller {
        let is_detached = !self.is_in_handlers_task();
        Caller {
            enclosing: self.enclosing_step(),
            section: self.read_enclosing(&ENCLOSING_SECTION),
            is_detached,
            poller: if is_detached { Poller::Spawned } else { Poller::Handler },
            description: None,
            place: None,
        }
    }

    fn step_error(&self, call: &Call, failure: Failure) -> WorkflowError {
        // If the step has asked a failed subtask for its result, both are causes.
        let mut causes = self.run().replay().list_failed_subtasks(&failure);
        causes.push(call.id().to_owned());
        WorkflowError::Failed {
            step: call.name().to_owned(),
            source: FailureCause(failure.with_cause_ids(causes)),
        }
    }
}
