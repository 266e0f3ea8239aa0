//! Ends a task and claims the next one in one round trip.

use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::task::{ClaimTask, EndTask, NextTasks, TurnTasks};
use agentcoord_core::time::millis;
use serde::Serialize;
use tokio::time::Instant;

use super::{Failure, Outcome, Tags, Task, as_json};
use crate::session::{Pending, waits};

/// The end of a task and the claim of the next one. Await it.
#[derive(Debug)]
#[must_use = "a task ends, and the next one is claimed, when it is awaited"]
pub struct CompleteAndClaimBuilder<'a> {
    task: &'a Task,
    /// An outcome that cannot be encoded is refused when the request is awaited.
    outcome: Result<Outcome>,
    claim: ClaimTask,
}

/// How an outcome is recorded.
pub(crate) enum Ending<'a> {
    /// As part of a turn, which can also claim the next task.
    InTurn(EndTask),
    /// With a request of its own, [`Task::put_back`].
    PutBack(&'a Failure),
}

impl Task {
    /// Completes the task with a result (`()` is none), and claims the next one that carries any of the tags (none: any
    /// task) in the same step. If there is none and you wait, an ordinary claim follows.
    ///
    /// # Errors
    /// `Stale` when another agent has the task now: then nothing was written, and nothing is claimed. `Invalid` for bad
    /// tags: neither happens. If the next task cannot be read, it is put back, and this one is completed all the same;
    /// so it is when the wait for the next one fails.
    ///
    /// # Cancel safety
    /// Cancel-safe: dropped once the request is under way, the task is completed all the same and nothing is claimed.
    pub fn complete_and_claim(&self, result: impl Serialize, tags: impl Tags) -> CompleteAndClaimBuilder<'_> {
        self.next(as_json(&result).map(Ok), tags)
    }

    /// Fails the task and claims the next one as [`Task::complete_and_claim`] does.
    ///
    /// # Errors
    /// As [`Task::complete_and_claim`].
    ///
    /// # Cancel safety
    /// Cancel-safe: dropped once the request is under way, the task has failed all the same and nothing is claimed.
    pub fn fail_and_claim(&self, failure: impl Into<Failure>, tags: impl Tags) -> CompleteAndClaimBuilder<'_> {
        self.next(Ok(Err(failure.into())), tags)
    }

    /// Works out how to record an outcome.
    pub(crate) fn ending<'a>(&self, outcome: &'a Outcome) -> Result<Ending<'a>> {
        Ok(match outcome {
            Ok(result) => Ending::InTurn(EndTask::Complete(self.completion(result.clone()))),
            Err(failure) => match self.failure(failure)? {
                Some(body) => Ending::InTurn(EndTask::Fail(body)),
                None => Ending::PutBack(failure),
            },
        })
    }

    fn next(&self, outcome: Result<Outcome>, tags: impl Tags) -> CompleteAndClaimBuilder<'_> {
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
    /// Sets how long to wait for the next task; `Duration::MAX` is without limit. Default: not at all.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.claim.wait = waits(wait);
        self
    }

    /// Sets the lease of the next claim. Default: the task's own lease, else as long as the session.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.claim.lease = Some(millis(lease));
        self
    }
}

impl<'a> IntoFuture for CompleteAndClaimBuilder<'a> {
    type Output = Result<Option<Task>>;
    type IntoFuture = Pending<'a, Option<Task>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let Self { task, outcome, claim } = self;
            let client = &task.client;
            match task.ending(&outcome?)? {
                Ending::PutBack(failure) => task.put_back(failure).await.map(drop)?,
                Ending::InTurn(end) => {
                    let next = NextTasks {
                        lease: claim.lease,
                        ..NextTasks::new(claim.tags.clone(), 1)
                    };
                    let deadline = claim.wait.map(|wait| Instant::now() + Duration::from_millis(wait));
                    let connection = client.connection().waiting_until(deadline);
                    let turn = TurnTasks {
                        ends: vec![end],
                        claim: Some(next),
                    };
                    let (ends, mut claims) = connection.turn(client.actor(), turn).await?;
                    // A turn claims nothing when its only end is refused.
                    ends.into_iter().collect::<Result<Vec<_>, _>>()?;
                    match claims.pop() {
                        Some(claimed) => return Task::read(client.clone(), claimed).await.map(Some),
                        None if claim.wait == Some(0) => return Ok(None),
                        None => {}
                    }
                }
            }
            super::claim(client, claim).await
        })
    }
}
