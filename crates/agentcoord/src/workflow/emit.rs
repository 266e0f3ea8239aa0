//! Streams a step's output while it runs, and keeps the stream in line with the steps that get saved.

use std::sync::Arc;

use agentcoord_core::{Result, boxed, json};
use agentcoord_system::spawn::spawn_on;
use serde::Serialize;

use super::WorkflowError;
use crate::backend::connection::streams::StreamWriter;
use crate::run::Call;
use crate::task::Task;

impl Task {
    /// Adds a value to the task's [stream](crate::CoordinationClient::stream), such as a token from a model.
    ///
    /// Call it inside a [step](Task::step), so that a replay doesn't repeat it. It never waits: values are sent within
    /// 100 ms, and before the step is saved. If the step fails or runs again, readers get a reset for it.
    ///
    /// ```
    /// # use agentcoord::prelude::*;
    /// async fn reply(task: &Task) -> Result<String, Failure> {
    ///     let write = async || {
    ///         let mut text = String::new();
    ///         for token in ["Hello", ", world"] {
    ///             task.emit(token)?;
    ///             text += token;
    ///         }
    ///         Ok::<_, Failure>(text)
    ///     };
    ///     Ok(task.step("reply", write).await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// `Fatal` outside a step, which includes any Tokio task that the step spawns, or if the value isn't JSON.
    pub fn emit(&self, value: impl Serialize) -> Result<(), WorkflowError> {
        let json = json::encode("value", &value).map_err(|error| self.halt_fatally(&error.to_string()))?;
        self.emit_json(self.enclosing_step().as_deref(), json)
    }

    /// Like [`Task::emit`], for JSON text from the step with this name.
    #[doc(hidden)]
    pub fn emit_json(&self, step: Option<&str>, json: String) -> Result<(), WorkflowError> {
        let Some(step) = step else {
            return Err(self.halt_fatally("`emit` only works inside a step, because a replay would repeat it"));
        };
        // Whatever a step leaves running has nothing to add to it.
        if !self.run().replay().open.is_running(step) {
            return Ok(());
        }

        let mut is_new = false;
        let stream = self.run().stream.get_or_init(|| {
            is_new = true;
            StreamWriter::start(self.client().connection(), self.short_id(), self.token())
        });
        stream.push_value(step, json);
        self.record_progress();

        if is_new && let Some(runtime) = self.run().runtime.get() {
            let client = self.client().clone();
            let store = self.store_stream(stream);
            spawn_on(runtime, async move {
                // If this fails, so will the step's own attempt.
                tokio::select! {
                    _ = store => {}
                    () = client.lost() => {}
                }
            });
        }
        Ok(())
    }

    /// Gives readers a reset for a saved step, such as a reply that has been rejected. Call this inside a later step, so
    /// that a replay doesn't repeat it.
    #[doc(hidden)]
    pub fn withdraw_values(&self, step: &str) {
        if let Some(stream) = self.run().stream.get() {
            stream.withdraw(step);
        }
    }

    /// Stores what has been emitted, and then a call log that says that the task has a stream.
    fn store_stream(&self, stream: &StreamWriter) -> impl Future<Output = Result<()>> + use<> {
        let run = Arc::clone(self.run());
        let stream = stream.clone();
        let write_log = self.write_log();

        async move {
            stream.flush().await?;
            run.replay().history.record_stream();
            write_log.await
        }
    }

    /// Stores a step's values before its result, since a saved step never emits them again.
    pub(super) async fn flush_step(&self, call: &Call) -> Result<(), WorkflowError> {
        match self.run().stream.get() {
            Some(stream) if stream.record_saving(call.name()) => {
                let store = async { Ok(Box::pin(self.store_stream(stream)).await?) };
                self.within_session(store).await.map_err(|error| call.escalate(error))
            }
            _ => Ok(()),
        }
    }

    /// Stores the rest of the stream, before the claim ends.
    #[boxed]
    pub(super) async fn close_stream(&self) -> Result<()> {
        let Some(stream) = self.run().stream.get() else {
            return Ok(());
        };
        stream.close();
        self.store_stream(stream).await
    }
}
