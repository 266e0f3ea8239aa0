//! Chooses the session for a write, so that a client can outlive its sessions without giving up fencing.
//!
//! - A worker's handler always writes in the session that claimed its task. A handler that has lost its session can't
//!   write, and doesn't hold up the handlers that came after it.
//! - Any other code writes in the latest session, but not while the program still has a hold from an earlier one. We
//!   can't tell which threads rely on a lock, so that applies to all of them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord::{CoordinationClient, Error};
use pyo3::prelude::*;

use crate::call::Call;
use crate::closing::OpenSession;
use crate::convert::patience;
use crate::error::CallError;
use crate::holds::{Hold, Holder};
use crate::interpreter::read_context_variable;
use crate::task::{Claim, Task};

/// A client, as seen from the code that's making a call.
#[derive(Clone)]
pub(crate) struct Writer {
    pub(crate) open: Arc<OpenSession>,
    /// The claim of the handler that's calling, if one is.
    pub(crate) handler_claim: Option<Arc<Claim>>,
}

impl Writer {
    pub(crate) fn new(py: Python<'_>, open: &Arc<OpenSession>) -> PyResult<Self> {
        let handled = read_context_variable(py, "handled_task")?;
        let task = handled.cast::<Task>().ok();

        Ok(Self {
            open: Arc::clone(open),
            handler_claim: task.and_then(|task| task.get().handler_claim(py, &open.holds)),
        })
    }

    pub(crate) fn holder(&self) -> Holder {
        match self.handler_claim {
            Some(_) => Holder::Handler,
            None => Holder::Program,
        }
    }

    pub(crate) fn hold(&self, client: &CoordinationClient, description: String) -> Hold {
        self.open.holds.add(client, self.holder(), description)
    }

    /// Creates the call for a request that doesn't wait.
    pub(crate) fn call<T, F>(self, request: impl FnOnce(CoordinationClient) -> F + Clone + Send + 'static) -> Call
    where
        F: Future<Output = Result<T, CallError>> + Send + 'static,
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        Call::new(self.send(0.0, move |client, _| request(client)))
    }

    /// Sends a request that may take `wait` seconds. If it's refused because the session has ended, it hasn't changed
    /// anything, so it's repeated in the next session with the time that's left.
    pub(crate) async fn send<T, F>(
        self,
        wait: f64,
        request: impl FnOnce(CoordinationClient, Duration) -> F + Clone,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let wait = patience(wait)?;
        let started = Instant::now();
        let mut time_left = wait;
        let mut client = self.first_session();

        loop {
            if !client.is_lost() {
                if self.handler_claim.is_none()
                    && let Some(lost) = self.open.holds.find_lost(&client)
                {
                    return Err(CallError::fenced(&client, lost));
                }

                let attempt = request.clone()(client.clone(), time_left);
                match attempt.await {
                    Err(error) if error.is_end_of(&client) => {}
                    outcome => return outcome,
                }
            }

            client = self
                .next_session(&client, wait.saturating_sub(started.elapsed()))
                .await?;
            if wait < Duration::MAX {
                time_left = wait.saturating_sub(started.elapsed());
            }
        }
    }

    /// Like [`Writer::send`], for a wait that's abandoned if the calling handler loses its task. `cancels_handlers` says
    /// whether the worker then cancels the handler.
    pub(crate) async fn send_unless_lost<T, F>(
        self,
        wait: f64,
        cancels_handlers: bool,
        request: impl FnOnce(CoordinationClient, Duration) -> F + Clone,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let Some(claim) = self.handler_claim.clone() else {
            return self.send(wait, request).await;
        };

        let error = tokio::select! {
            biased;
            error = claim.lost() => error,
            outcome = self.send(wait, request) => return outcome,
        };
        // The cancellation goes first, or it would interrupt the handler's cleanup. The error is then only for code that
        // it doesn't reach, such as a shielded task.
        if cancels_handlers {
            claim.handler_stopped().await;
        }
        Err(error.into())
    }

    pub(crate) fn first_session(&self) -> CoordinationClient {
        match &self.handler_claim {
            Some(claim) => claim.client().clone(),
            None => self.open.sessions.current(),
        }
    }

    async fn next_session(&self, ended: &CoordinationClient, wait: Duration) -> Result<CoordinationClient, CallError> {
        if self.handler_claim.is_some() {
            return Err(ended.stale_session_error().into());
        }

        let wait = wait.max(ended.connection().config().patience);
        match tokio::time::timeout(wait, self.open.sessions.wait_for_successor(ended)).await {
            Ok(successor) => Ok(successor?),
            Err(_) => Err(Error::unavailable("the session has ended, and a new one could not be opened yet").into()),
        }
    }
}
