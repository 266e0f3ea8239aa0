//! Finishes a task and claims the next one in a single round trip.

use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::task::{ClaimTask, EndTask, NextTasks, TurnTasks};
use agentcoord_core::time::millis;
use serde::Serialize;
use tokio::time::Instant;

use super::{Failure, Outcome, Tags, Task, encode_result};
use crate::session::{BuilderFuture, timeout_millis};

/// Builds a request that finishes a task and claims the next one. Await it to send the request.
#[derive(Debug)]
#[must_use = "the task isn't finished, and the next one isn't claimed, until this is awaited"]
pub struct CompleteAndClaimBuilder<'a> {
    task: &'a Task,
    /// If the outcome couldn't be encoded, the error is returned when the request is awaited.
    outcome: Result<Outcome>,
    claim: ClaimTask,
}

/// The request that records an outcome.
pub(crate) enum EndRequest<'a> {
    /// An entry in a batch, which can also claim the next task.
    Batched(EndTask),
    /// A separate request, through [`Task::put_back`].
    PutBack(&'a Failure),
}

impl Task {
    /// Completes this task and claims the next one in a single transaction.
    ///
    /// Pass `()` if there's no result. The next task must have at least one of `tags`, or can be any task if `tags` is
    /// empty. If none is ready and you've set a wait, this falls back to an ordinary claim.
    ///
    /// # Errors
    /// - `Stale` if another agent now has this task. Nothing is written or claimed.
    /// - `Invalid` if the tags are invalid. Again, nothing is written or claimed.
    ///
    /// This task is still completed if waiting for the next one fails, or if the next one can't be read. In the latter
    /// case, the next task is returned to the queue.
    ///
    /// # Cancel safety
    /// This method is cancel safe. If you drop the future once the request is in flight, this task is still completed
    /// and nothing is claimed.
    pub fn complete_and_claim(&self, result: impl Serialize, tags: impl Tags) -> CompleteAndClaimBuilder<'_> {
        let result = self.require_unhalted().and_then(|()| encode_result(&result));
        self.end_and_claim(result.map(Ok), tags)
    }

    /// Like [`Task::complete_and_claim`], but fails this task instead of completing it.
    ///
    /// # Errors
    /// The same as [`Task::complete_and_claim`].
    ///
    /// # Cancel safety
    /// This method is cancel safe. If you drop the future once the request is in flight, the failure is still recorded
    /// and nothing is claimed.
    pub fn fail_and_claim(&self, failure: impl Into<Failure>, tags: impl Tags) -> CompleteAndClaimBuilder<'_> {
        self.end_and_claim(self.vet_failure(failure.into()).map(Err), tags)
    }

    /// Works out how to record an outcome.
    pub(crate) fn end_request<'a>(&self, outcome: &'a Outcome) -> Result<EndRequest<'a>> {
        let end = match outcome {
            Ok(result) => EndTask::Complete(self.complete_request(result.clone())?),
            Err(failure) => match self.fail_request(failure)? {
                Some(request) => EndTask::Fail(request),
                None => return Ok(EndRequest::PutBack(failure)),
            },
        };
        Ok(EndRequest::Batched(end))
    }

    fn end_and_claim(&self, outcome: Result<Outcome>, tags: impl Tags) -> CompleteAndClaimBuilder<'_> {
        let claim = ClaimTask {
            wait: Some(0),
            ..ClaimTask::new(tags.into_list())
        };
        CompleteAndClaimBuilder {
            task: self,
            outcome,
            claim,
        }
    }
}

impl CompleteAndClaimBuilder<'_> {
    /// Sets how long to wait for the next task. Pass `Duration::MAX` to wait indefinitely. The default is not to wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.claim.wait = timeout_millis(wait);
        self
    }

    /// Sets the lease for the next claim. Defaults to the task's own lease. If it has none, the claim lasts as long as
    /// the session.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.claim.lease = Some(millis(lease));
        self
    }

    async fn send(self) -> Result<Option<Task>> {
        let Self { task, outcome, claim } = self;
        let client = &task.client;

        let outcome = task.conclude(outcome?).await;
        match task.end_request(&outcome)? {
            EndRequest::PutBack(failure) => task.put_back(failure).await.map(drop)?,
            EndRequest::Batched(end) => {
                let next = NextTasks {
                    lease: claim.lease,
                    ..NextTasks::new(claim.tags.clone(), 1)
                };
                let deadline = claim.wait.map(|wait| Instant::now() + Duration::from_millis(wait));
                let connection = client.connection().waiting_until(deadline);

                let batch = TurnTasks {
                    ends: vec![end],
                    claim: Some(next),
                };

                let (replies, mut claims) = connection.finish_and_claim(client.actor(), batch.into()).await?;
                // If the batch's only outcome was refused, it won't have claimed anything.
                for reply in replies {
                    reply?;
                }
                task.remember_release();

                match claims.pop() {
                    Some(claimed) => return Task::read(client.clone(), claimed).await.map(Some),
                    None if claim.wait == Some(0) => return Ok(None),
                    None => {}
                }
            }
        }

        // Either a put-back couldn't claim in the same request, or no task was ready and the caller wants to wait.
        let is_service = claim.wait.is_none();
        super::claim(client, claim, is_service).await
    }
}

impl<'a> IntoFuture for CompleteAndClaimBuilder<'a> {
    type Output = Result<Option<Task>>;
    type IntoFuture = BuilderFuture<'a, Option<Task>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let releases_on_drop = self.task.releases_on_drop;
            let next = self.send().await?;

            if releases_on_drop {
                return Ok(next.map(Task::release_on_drop));
            }
            Ok(next)
        })
    }
}
