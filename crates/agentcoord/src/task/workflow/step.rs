//! Runs a function once, and saves its result.

use agentcoord_core::ids::Token;
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Result, boxed, json};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::task::Task;
use crate::task::failure::{FailureCause, IntoFailure};
use crate::task::run::{Call, WorkflowError};

tokio::task_local! {
    /// The claim and the name of the step whose function is running.
    static ENCLOSING_STEP: (Token, String);
}

impl Task {
    /// Calls `function` and saves its result, unless the task has already saved a step with this name.
    ///
    /// After a wait, a retry or a crash, the handler starts from the top, and saved steps return at once. The result is
    /// stored as JSON, and is always decoded from that, so every run gets the same value. Errors aren't saved. A step
    /// that was running during a crash runs again.
    ///
    /// ```
    /// # async fn ask_model(prompt: &str) -> std::io::Result<String> { Ok(format!("About {prompt}")) }
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::TempWorkspace::new()?.session("amber").await?;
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
    /// - `Failed` if `function` fails. You can then try the step again under the same name.
    /// - `Fatal` if this run has already used the name, if the result isn't JSON or exceeds 1 MiB, if the saved result
    ///   isn't a `T`, or if the task has more than 1,000 steps.
    /// - `Backend` if the claim has been lost. That's checked before `function` is called.
    ///
    /// # Cancel safety
    /// If you drop the future, the result may not be saved. `try_join!` does that to the other steps when one fails, so
    /// use `join!` for steps that cost money.
    pub async fn step<T, E, F>(&self, name: impl AsRef<str>, function: impl FnOnce() -> F) -> Result<T, WorkflowError>
    where
        F: IntoFuture<Output = Result<T, E>>,
        T: Serialize + DeserializeOwned,
        E: IntoFailure,
    {
        let call = self.open_call(StepKind::Step, name.as_ref(), None)?;
        if let Some(saved) = self.replay_step(&call).await? {
            return decode_result(&call, &saved);
        }

        let step = call.name().to_owned();
        let running = ENCLOSING_STEP.scope((self.token(), step.clone()), function().into_future());
        let json = match running.await {
            Ok(value) => json::encode("result", &value).map_err(|error| call.fail_task(error))?,
            Err(error) => {
                let source = FailureCause(error.into_failure());
                return Err(WorkflowError::Failed { step, source });
            }
        };

        self.save_step(&call, json.clone()).await?;
        decode_result(&call, &json)
    }

    /// Returns a step's saved result. If there's none, checks that the claim still stands.
    #[doc(hidden)]
    #[boxed]
    pub async fn replay_step(&self, call: &Call) -> Result<Option<String>, WorkflowError> {
        let replay = async {
            if let Some(saved) = self.find_saved(call).await? {
                call.keep_name();
                return Ok(saved.value.clone());
            }
            self.require_claim().await?;
            Ok(None)
        };
        self.within_session(replay).await
    }

    /// Saves a step's result, which is JSON text.
    #[doc(hidden)]
    #[boxed]
    pub async fn save_step(&self, call: &Call, result: String) -> Result<(), WorkflowError> {
        call.keep_name();
        let request = self.save_request(call).with_value(result);
        let save = async { Ok(self.patient_client().run(request).await.map(drop)?) };
        self.within_session(save).await.map_err(|error| call.escalate(error))
    }

    /// Fails if the claim is over. Unlike [`Task::check_claim`], this usually takes a single read.
    async fn require_claim(&self) -> Result<()> {
        let store = self.patient_client().store().await?;
        let record = store.task_records(&[self.key()]).await?.pop().flatten();

        let is_held = match record {
            Some(record) if record.token == Some(self.token()) => match record.deadline {
                Some(deadline) => store.state().await?.clock.now < deadline,
                None => true,
            },
            _ => false,
        };
        if is_held { Ok(()) } else { Err(self.stale_claim_error()) }
    }

    /// Opens the call for a wait in Rust.
    pub(super) fn open_wait(&self, kind: StepKind, name: &str) -> Result<Call, WorkflowError> {
        match ENCLOSING_STEP.try_with(Clone::clone) {
            Ok((token, step)) if token == self.token() => self.open_call(kind, name, Some(&step)),
            _ => self.open_call(kind, name, None),
        }
    }
}

fn decode_result<T: DeserializeOwned>(call: &Call, json: &str) -> Result<T, WorkflowError> {
    serde_json::from_str(json).map_err(|error| {
        let expected = std::any::type_name::<T>();
        call.fail_task(format!(
            "its saved result isn't a `{expected}` ({error}); rename the step to run it again"
        ))
    })
}
