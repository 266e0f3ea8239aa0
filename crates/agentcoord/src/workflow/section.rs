//! Saves the result of a part of the handler, so that later runs skip it whole.

use std::panic::resume_unwind;
use std::pin::pin;

use agentcoord_core::json;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::WorkflowError;
use super::results::allows_null;
use super::step::ENCLOSING_SECTION;
use crate::replay::Method;
use crate::run::Call;
use crate::task::Task;

impl Task {
    /// Calls `function`, which may use steps and waits, and saves its result. Later runs then skip it whole.
    ///
    /// Until it has returned, `function` is replayed like the rest of the handler, so its effects belong in steps.
    /// Return whatever the handler needs, because any other change that it makes is skipped too. Its errors pass
    /// through unchanged.
    ///
    /// A deploy can change the function without affecting the tasks that have finished it. The names of the calls
    /// inside get no prefix, so you can wrap existing code, but they still have to be unique in the task.
    ///
    /// ```
    /// # use agentcoord::prelude::*;
    /// # async fn ask_model(prompt: &str) -> std::io::Result<String> { Ok(format!("About {prompt}")) }
    /// async fn answer(task: &Task, turn: u32) -> Result<String, Failure> {
    ///     let question: String = task.receive(format!("question-{turn}")).await?;
    ///     Ok(task.step(format!("answer-{turn}"), || ask_model(&question)).await?)
    /// }
    ///
    /// async fn chat(task: &Task) -> Result<Vec<String>, Failure> {
    ///     let mut answers = Vec::new();
    ///     for turn in 1..=10 {
    ///         answers.push(task.section(format!("turn-{turn}"), || answer(task, turn)).await?);
    ///     }
    ///     Ok(answers)
    /// }
    /// ```
    ///
    /// # Errors
    /// Whatever `function` returns, or the `Fatal` and `Backend` errors of [`Task::step`].
    pub async fn section<T, E, F>(&self, name: impl AsRef<str>, function: impl FnOnce() -> F) -> Result<T, E>
    where
        F: IntoFuture<Output = Result<T, E>>,
        T: Serialize + DeserializeOwned,
        E: From<WorkflowError>,
    {
        let section = |call: Call| async move {
            let saved = call.run_cancellable(pin!(self.replay_in_rust(&call))).await?;
            if let Some(saved) = saved {
                let json = saved.unwrap_or_else(|panic| resume_unwind(panic));
                return call.decode_result::<T>(&json).map(Ok::<T, E>);
            }

            // If this part is dropped, the calls inside record that.
            let running = ENCLOSING_SECTION.scope((self.token(), call.name().to_owned()), async { function().await });
            let encoded = match running.await {
                Ok(value) => json::encode("result", &value),
                Err(error) => return Ok(Err(error)),
            };

            let json = call.prepare_result(encoded, allows_null::<T>)?;
            call.run_cancellable(self.save_step(&call, json.clone())).await?;
            call.decode_result(&json).map(Ok)
        };
        self.call_in_rust(Method::Section, name.as_ref(), section).await?
    }
}
