//! Drops a Rust handler at the call that ends its run, so that it can't mistake that for the call's outcome.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::{Error, boxed, limits};
use tokio::time::timeout;

use super::WorkflowError;
use crate::replay::{Caller, Method, Place};
use crate::run::Call;
use crate::task::Task;

impl Task {
    /// Polls a worker's handler until it returns. If a call ends the run, this lets the running steps save their
    /// results, and then drops the handler and returns `None`.
    pub(crate) async fn run_handler<F: Future>(&self, handler: F) -> Option<F::Output> {
        let mut must_drop = self.must_drop_handler.subscribe();
        let ended = async {
            drop(must_drop.wait_for(|must_drop| *must_drop).await);
            // A step that takes longer will run again.
            drop(timeout(Duration::from_millis(limits::STEP_GRACE), self.run().let_steps_finish()).await);
        };

        let watch = self.worker_mode.get().map(|mode| Arc::clone(&mode.watch));
        let handler = pin!(handler);
        let handler = watch.unwrap_or_default().run(handler);

        tokio::select! {
            biased;
            () = ended => None,
            returned = handler => Some(returned),
        }
    }

    /// Opens a Rust call, and carries it out with `run`. Once the run has ended, an error is held back for as long as a
    /// worker has the handler, so only a detached Tokio task lives to see it.
    pub(super) async fn call_in_rust<T, F: Future<Output = Result<T, WorkflowError>>>(
        &self,
        method: Method,
        name: &str,
        run: impl FnOnce(Call) -> F,
    ) -> Result<T, WorkflowError> {
        self.call_from(None, method, name, run).await
    }

    /// The same, for a call that knows its place in the handler.
    pub(super) async fn call_from<T, F: Future<Output = Result<T, WorkflowError>>>(
        &self,
        place: Option<Place>,
        method: Method,
        name: &str,
        run: impl FnOnce(Call) -> F,
    ) -> Result<T, WorkflowError> {
        let caller = Caller {
            place,
            ..self.find_caller()
        };
        let outcome = async { run(self.open_call(method, name, caller)?).await };
        let error = match outcome.await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };

        let is_stale = matches!(error, WorkflowError::Backend(Error::Stale { .. }));
        if is_stale || self.run().replay().require_running(false).is_err() {
            self.wait_for_drop().await;
        }
        Err(error)
    }

    #[boxed]
    async fn wait_for_drop(&self) {
        let caller = self.find_caller();
        self.run().replay().open.strand_steps_around(&caller);
        self.must_drop_handler.send_replace(true);
        self.must_drop_handler.closed().await;

        // If the handler's `JoinSet` has just aborted this task, that takes effect here. It also keeps a loop that
        // ignores errors from taking over its thread.
        tokio::task::yield_now().await;
    }
}
