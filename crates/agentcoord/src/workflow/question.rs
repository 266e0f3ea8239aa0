//! Asks a person for data.
//!
//! A question is an approval whose vote comes with a reply. If that doesn't fit, the next round is another wait with the
//! same name, so a replay goes through the same rounds.

use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::approval::{Question, RequestApproval};
use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{TaskApprovalBuilder, WorkflowError};
use crate::replay::Method;
use crate::run::Call;
use crate::task::Task;

impl Task {
    /// Asks a person to correct a payload, or to fill in a reply, and returns that. It waits as [`Task::approval`] does,
    /// and takes one vote.
    ///
    /// If the person approves without a reply, this returns the payload. If the reply isn't a `T`, the person is asked
    /// again, and sees why.
    ///
    /// ```no_run
    /// # async fn write_draft() -> std::io::Result<String> { Ok(String::new()) }
    /// # async fn handle(task: agentcoord::Task) -> Result<(), agentcoord::Failure> {
    /// let draft = task.step("draft", write_draft).await?;
    /// let edited: String = task.ask("review", "Check this reply").payload(&draft).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The same as [`Task::approval`].
    pub fn ask<T: DeserializeOwned>(
        &self,
        name: impl Into<String>,
        description: impl Into<String>,
    ) -> AskBuilder<'_, T> {
        AskBuilder {
            approval: self.approval(name, description),
            reply: PhantomData,
        }
    }
}

/// Builds a task's question. Await it to ask, and to wait for the reply.
#[derive(Debug)]
#[must_use = "a question is asked when it is awaited"]
pub struct AskBuilder<'a, T> {
    approval: TaskApprovalBuilder<'a>,
    reply: PhantomData<fn() -> T>,
}

impl<T> AskBuilder<'_, T> {
    /// Sets the draft for the person to edit. It has to be the same on every run.
    pub fn payload(mut self, payload: impl Serialize) -> Self {
        self.approval = self.approval.payload(payload);
        self
    }

    /// Adds a person to the list of those who may reply. By default, any person can.
    pub fn eligible(mut self, name: impl Into<String>) -> Self {
        self.approval = self.approval.eligible(name);
        self
    }

    /// Sets how long the question stays open. Defaults to seven days.
    pub fn expires_in(mut self, expiry: Duration) -> Self {
        self.approval = self.approval.expires_in(expiry);
        self
    }
}

impl<'a, T: DeserializeOwned + Send + 'a> IntoFuture for AskBuilder<'a, T> {
    type Output = Result<T, WorkflowError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let TaskApprovalBuilder { task, request, payload } = self.approval;
        let payload = payload.transpose().map_err(|error| error.to_string());

        Box::pin(async move {
            let mut question = Question::default();
            loop {
                let round = |call: Call| async {
                    let call = call;
                    let request = RequestApproval {
                        id: Id::random(),
                        payload: payload.clone().map_err(|error| call.fail_task(error))?,
                        question: Some(question.clone()),
                        ..request.clone()
                    };
                    let outcome = task.require_approval(&call, request).await?;

                    let reply = serde_json::from_str::<T>(outcome.reply.as_deref().unwrap_or("null"));
                    let problem = reply.as_ref().err().map(ToString::to_string);
                    Ok(match (call.judge_reply(&outcome.id, problem)?, reply) {
                        (None, Ok(reply)) => Ok(reply),
                        (next, _) => Err(next.unwrap_or_default()),
                    })
                };
                match task.call_in_rust(Method::Approval, &request.action_type, round).await? {
                    Ok(reply) => return Ok(reply),
                    Err(next) => question = next,
                }
            }
        })
    }
}

impl Call {
    /// Records whether the reply to `approval` has fitted its type. Returns the next round's question, if it needs one.
    pub fn judge_reply(&self, approval: &str, problem: Option<String>) -> Result<Option<Question>, WorkflowError> {
        /// Leaves room below the limit, since a problem may quote the reply.
        const MAX_PROBLEM_CHARS: usize = 1_000;

        let problem = match self.record_reading(problem.as_deref()) {
            Ok(()) => problem,
            // It didn't fit in an earlier run, which has asked again.
            Err(WorkflowError::Backend(Error::Invalid { .. })) => Some("it didn't fit its type".to_owned()),
            Err(error) => return Err(error),
        };
        Ok(problem.map(|problem| Question {
            previous: Some(approval.to_owned()),
            problem: Some(problem.chars().take(MAX_PROBLEM_CHARS).collect()),
        }))
    }
}
