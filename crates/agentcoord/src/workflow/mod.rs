//! Handlers that save their steps, and wait without tying up a worker.
//!
//! After a crash or a wait, a handler runs again from the top. Each call that has already finished returns its saved
//! result, so the handler continues where it left off.
//!
//! | To | Call |
//! |---|---|
//! | run a function and save its result | [`Task::step`] |
//! | stream a step's output while it runs | [`Task::emit`] |
//! | skip a finished part of the handler | [`Task::section`] |
//! | wait for a person's decision | [`Task::approval`] |
//! | ask a person for data | [`Task::ask`] |
//! | hand out work, and wait for it | [`Task::subtasks`] |
//! | wait for a message | [`Task::receive`] |
//! | wait for some time | [`Task::sleep`] |
//!
//! Several waits can be open at once, as in `join!` and `select!`.
//!
//! In a worker, a call that ends the run never returns: the worker drops the handler once its running steps are saved.
//! To test a handler, see [`WorkflowTest`](crate::testing::WorkflowTest).

// Each method opens a `Call` in the task's current `run`, asks `replay` what an earlier run has saved under the same
// name, and only does what's left. The halves that take a `Call` are shared with Python.
mod approval;
mod approval_changes;
mod emit;
mod ending;
mod enqueue;
mod handler_drop;
mod messages;
mod progress;
mod question;
mod redo;
mod results;
mod section;
mod sending;
mod sleep;
pub(crate) mod step;
mod step_builder;
mod subtask_list;
mod subtasks;
mod wait;

use std::sync::Arc;

use agentcoord_core::ids::Id;
use agentcoord_core::workflow::{CallLogRecord, DiscardSteps, KnownSteps, SaveCallLog, SaveStep};
use agentcoord_core::{Result, Store, boxed, limits};
use agentcoord_system::polling::keep_polling;
pub use approval::TaskApprovalBuilder;
pub use messages::ReceiveBuilder;
#[doc(hidden)]
pub use messages::name_receive;
pub use question::AskBuilder;
#[doc(hidden)]
pub use sending::Letter;
pub use sending::{SendBuilder, SendOrStartBuilder};
pub use step_builder::Step;
pub use subtasks::SubtasksBuilder;

use crate::backend::connection::streams::StreamWriter;
pub use crate::replay::error::{ApprovalOutcome, WorkflowError};
use crate::replay::{Caller, Context, History, Replay};
#[doc(hidden)]
pub use crate::replay::{Description, EarlierCalls, Method, delay_after};
use crate::run::{Call, Run, WorkerMode, save_alone};
use crate::session::CoordinationClient;
use crate::task::Task;
use crate::task::claim_check::ConfirmedSave;

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    task::WaitCause,
    workflow::{SavedStep, StepKind, Wait},
};

impl Task {
    /// Opens a call.
    #[doc(hidden)]
    pub fn open_call(&self, method: Method, name: &str, caller: Caller) -> Result<Call, WorkflowError> {
        Call::open(self.run(), method, name, caller)
    }

    /// Lists the calls of earlier runs whose names start with `prefix`.
    #[doc(hidden)]
    #[boxed]
    pub async fn list_earlier_calls(&self, prefix: &str) -> Result<EarlierCalls, WorkflowError> {
        self.within_session(async { Ok(self.load(self.patient_client()).await?) })
            .await?;
        Ok(self.run().replay().history.list_earlier(prefix))
    }

    /// Reads what earlier runs have saved, so that a `@step` call can be matched as soon as it's opened.
    #[doc(hidden)]
    #[boxed]
    pub async fn load_earlier_calls(&self) -> Result<(), WorkflowError> {
        if self.is_new {
            return Ok(());
        }
        self.within_session(async { Ok(self.load(self.patient_client()).await?) })
            .await
    }

    /// Lists the digests of the `@step` functions that earlier runs have called. Those have to have been read.
    #[doc(hidden)]
    #[must_use]
    pub fn list_step_functions(&self) -> Vec<u64> {
        self.run().replay().list_step_functions().into_iter().collect()
    }

    /// Returns whether the handler would run again if an error with these causes ended it now.
    #[doc(hidden)]
    #[must_use]
    pub fn would_retry(&self, causes: &[String]) -> bool {
        self.counted_attempts() < self.detail().task.max_attempts && self.run().replay().would_retry(causes)
    }

    /// Returns whether an earlier run has saved a call that this one has yet to finish.
    #[doc(hidden)]
    #[must_use]
    pub fn is_replaying(&self) -> bool {
        self.run().replay().is_replaying()
    }

    /// Counts the calls whose names start with `prefix` as reached, along with those between them.
    #[doc(hidden)]
    pub fn pass_over(&self, prefix: &str) {
        self.run().replay().pass_over(prefix);
    }

    /// Returns a step's saved result without reaching that step. The earlier calls have to have been read.
    #[doc(hidden)]
    #[must_use]
    pub fn peek_result(&self, name: &str) -> Option<String> {
        self.run().replay().history.peek_result(name)
    }

    /// Skips earlier calls as a saved section does, so that no later outcome waits for theirs.
    #[doc(hidden)]
    pub fn skip_calls(&self, names: Vec<String>) {
        self.run().replay().mark_done(names.into_iter().collect());
    }

    /// Records whether all the branches of a Python handler are waiting.
    #[doc(hidden)]
    pub fn report_branches(&self, are_idle: bool) {
        self.run().report_branches(are_idle);
    }

    /// Adds a warning to the task. Its earlier calls have to have been read.
    #[doc(hidden)]
    pub fn warn(&self, warning: &str) {
        self.run().replay().warn(warning);
    }

    /// Ends the run, and makes the task fail without a retry.
    #[doc(hidden)]
    pub fn halt_fatally(&self, reason: &str) -> WorkflowError {
        self.run().replay().refuse("", reason)
    }

    fn run(&self) -> &Arc<Run> {
        self.run.get_or_init(|| {
            let replay = Replay::new(Context {
                task: self.short_id().to_owned(),
                attempt: self.attempt(),
                is_in_worker: self.is_in_worker(),
            });
            let handler = self.worker_mode.get().map(|mode| Arc::clone(&mode.watch));
            Arc::new(Run::new(replay, handler))
        })
    }

    /// Makes the task's waits end its handler instead of blocking. Call this in the Tokio task that runs the handler.
    pub(crate) fn enter_worker(&self, mode: WorkerMode) {
        self.worker_mode.get_or_init(|| WorkerMode {
            handler: tokio::task::try_id(),
            watch: Arc::default(),
            runtime: tokio::runtime::Handle::try_current().ok(),
            ..mode
        });
    }

    /// Returns whether this is the Tokio task that runs the handler or, without a worker, the one that made the claim.
    fn is_in_handlers_task(&self) -> bool {
        self.worker_mode.get().map_or(self.claimed_in, |mode| mode.handler) == tokio::task::try_id()
    }

    fn is_in_worker(&self) -> bool {
        self.worker_mode.get().is_some()
    }

    /// Returns a client that waits out an outage, because giving up would drop a result that has been paid for.
    fn patient_client(&self) -> CoordinationClient {
        self.client().retrying_forever()
    }

    /// Returns the client that creates a wait's approval or subtasks. A worker mustn't wait for a full server, because
    /// it needs the slot for the tasks that can still finish.
    fn creating_client(&self) -> CoordinationClient {
        let client = self.patient_client();
        if self.is_in_worker() {
            client.failing_when_full()
        } else {
            client
        }
    }

    /// Runs part of a call for as long as the session lasts.
    async fn within_session<T>(
        &self,
        work: impl Future<Output = Result<T, WorkflowError>>,
    ) -> Result<T, WorkflowError> {
        tokio::select! {
            biased;
            () = self.client().lost() => Err(self.client().stale_session_error().into()),
            outcome = work => outcome,
        }
    }

    /// Reads what earlier runs have saved, unless another call has.
    #[boxed]
    async fn load(&self, client: CoordinationClient) -> Result<()> {
        let run = Arc::clone(self.run());
        if run.loaded.initialized() {
            return Ok(());
        }

        let (id, worker) = (self.detail().task.id.clone(), self.worker_mode.get().cloned());
        let (key, token, is_new) = (self.short_id().to_owned(), self.token(), self.is_new);
        keep_polling(async move {
            let read = || async {
                let store = client.store().await?;
                let known = worker.map(|worker| worker.steps.lock().take(&id));
                let (mut history, mut known) = if is_new {
                    (
                        History::new(Vec::new(), CallLogRecord::default(), None)?,
                        KnownSteps::default(),
                    )
                } else {
                    read_history(&store, &id, known.unwrap_or_default()).await?
                };
                // New steps may reuse their names.
                for batch in std::mem::take(&mut known.forgotten).chunks(limits::PRUNE_READS) {
                    let (id, steps) = (id.clone(), batch.to_vec());
                    client.run(DiscardSteps { id, token, steps }).await?;
                }
                approval::read_verdicts(&store, &mut history).await?;
                if let Some(saved) = history.saved_if_streamed() {
                    let stream = StreamWriter::resume(client.connection(), &key, token, saved).await?;
                    run.stream.get_or_init(|| stream);
                }

                run.runtime.get_or_init(tokio::runtime::Handle::current);
                *run.known.lock() = known;
                run.replay().load(history);
                Ok(())
            };
            run.loaded.get_or_try_init(read).await.copied()
        })
        .await
    }

    /// Leaves this run's steps with the worker, in case it gets the task again.
    fn cache_steps(&self) {
        if let (Some(worker), Some(run)) = (self.worker_mode.get(), self.run.get()) {
            let known = std::mem::take(&mut *run.known.lock());
            worker.steps.lock().put(&self.detail().task.id, known);
        }
    }

    /// Returns what an earlier run has saved for a wait.
    async fn find_saved(&self, call: &Call) -> Result<Option<Arc<SavedStep>>, WorkflowError> {
        self.load(self.patient_client()).await?;
        let (_, saved) = self.run().replay().look_up(call.name())?;
        Ok(saved)
    }

    /// Lets a new call act, once the waits that the handler has dropped are withdrawn.
    async fn start_call(&self, call: &Call) -> Result<(), WorkflowError> {
        self.let_call_act(call).await?;
        let escalate = |error: agentcoord_core::Error| call.escalate(error.into());
        self.send_held_reports().await.map_err(escalate)?;
        self.withdraw_dropped_waits().await.map_err(escalate)
    }

    /// Lets a call act, once the failures and the order that have led the handler to it are safely stored.
    async fn let_call_act(&self, call: &Call) -> Result<(), WorkflowError> {
        call.require_same_course().await?;
        if self.run().replay().may_yield_to_waits(call.name()) {
            call.let_ended_waits_pass().await;
        }
        self.hand_over_if_stopping(call).await?;
        call.start()?;
        let (task, kind) = (&self.detail().task.id, call.method.stored_kind());
        self.run().known.lock().expect_step(task, kind, call.name());
        self.store_log().await.map_err(|error| call.escalate(error.into()))
    }

    /// Stores the call log, if it has changed.
    #[boxed]
    async fn store_log(&self) -> Result<()> {
        if self.run().replay().history.is_stored() {
            return Ok(());
        }
        self.write_log().await
    }

    /// Returns a future that does the same, and can outlive this handle.
    fn write_log(&self) -> impl Future<Output = Result<()>> + use<> {
        let run = Arc::clone(self.run());
        let (client, id, token) = (self.patient_client(), self.detail().task.id.clone(), self.token());
        let write = async move {
            let _storing = run.storing.lock().await;
            let Some(draft) = run.replay().history.draft()? else {
                return Ok(());
            };
            client
                .run(SaveCallLog::new(id, token, draft.record, draft.entries))
                .await?;
            run.replay().history.mark_stored(draft.version);
            Ok(())
        };
        async move { keep_polling(write).await }
    }

    fn save_request(&self, call: &Call, kind: StepKind) -> SaveStep {
        let task = self.detail().task.id.clone();
        let mut request = SaveStep::new(task, self.token(), kind, call.name().to_owned());
        request.identity = self.run().replay().identity_to_save(call.name()).map(Box::new);
        request
    }

    /// Finishes a step with a JSON value, which the next run won't have to read back. `took` is how long a
    /// step's function ran, in milliseconds.
    #[boxed]
    async fn save_value(&self, request: SaveStep, value: String, took: u64) -> Result<()> {
        let mut request = request.with_value(value);
        request.took = took;
        self.run().known.lock().expect_value(&request);

        let client = self.patient_client();
        let possible_losses = client.connection().notifications().count_possible_losses();
        let at = match self.worker_mode.get() {
            Some(WorkerMode {
                saves,
                runtime: Some(runtime),
                ..
            }) => Arc::clone(saves).save(runtime.clone(), client, request).await?,
            _ => save_alone(&client, request).await?,
        };
        self.claim_check.record_save(ConfirmedSave { at, possible_losses });
        Ok(())
    }
}

async fn read_history(store: &Store, task: &Id, known: KnownSteps) -> Result<(History, KnownSteps)> {
    let ((steps, known), (record, entries)) =
        tokio::try_join!(store.reread_steps(task, known), store.call_log_with_entries(task))?;
    Ok((History::new(steps, record, entries.as_deref())?, known))
}
