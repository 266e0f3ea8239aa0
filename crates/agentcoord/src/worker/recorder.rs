//! Records a handler's outcome, or finds out what became of the claim if it's too late for that.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::error::Refusal;
use agentcoord_core::task::ClaimTask;
use agentcoord_core::{Error, Result, boxed};

use super::batch::{Part, Turns};
use super::claim_guard::Held;
use super::pace::Seat;
use super::phase::{Phase, Phases};
use crate::session::CoordinationClient;
use crate::task::{Ending, Failure, Fate, Outcome, RetryPolicy, Standing, Task, fit_result};

/// How often a delegated claim is checked. Nothing wakes the worker when it ends or comes back.
const DELEGATION_CHECKS_APART: Duration = Duration::from_millis(500);

pub(super) struct Recorder {
    client: CoordinationClient,
    turns: Arc<Turns>,
    phases: Phases,
}

impl Recorder {
    pub(super) fn new(client: CoordinationClient, claim: &ClaimTask, phases: Phases) -> Self {
        Self {
            turns: Arc::new(Turns::new(client.clone(), claim.tags.clone(), claim.lease)),
            client,
            phases,
        }
    }

    /// Returns what became of the claim, and the next task if it was claimed in the same step.
    #[boxed]
    pub(super) async fn record(
        &self,
        held: &Arc<Held>,
        outcome: Outcome,
        seat: &mut Seat<'_>,
    ) -> Result<(Fate, Option<Held>)> {
        let mut outcome = outcome.map(|result| result.map(fit_result));
        let mut ended = self.end(held, &outcome, seat).await;
        // The backend won't accept this outcome, and retrying wouldn't help.
        if let Err(error @ Error::Invalid { .. }) = ended {
            outcome = Err(Failure::fatal(error));
            ended = self.end(held, &outcome, seat).await;
        }

        let next = match ended {
            Ok((true, next)) => return Ok((held.task.fate_after(&outcome), next)),
            Ok((false, next)) => next,
            Err(Error::Stale { .. } | Error::NotFound { .. }) => None,
            Err(error) => return Err(error),
        };

        let fate = match held.task.standing().await {
            Ok((Standing::Over, record)) => held.task.read_fate(record).await,
            Ok((Standing::Held(_) | Standing::Delegated, _)) => Fate::Delegated,
            Err(error) => Fate::lost(error.to_string()),
        };
        Ok((fate, next))
    }

    /// Sends a task's outcome. In the same round trip, this claims the next task if one is ready and the slot may take
    /// it. Returns whether the claim still stood, along with the next task.
    async fn end(&self, held: &Arc<Held>, outcome: &Outcome, seat: &mut Seat<'_>) -> Result<(bool, Option<Held>)> {
        let end = match held.task.ending(outcome)? {
            Ending::InTurn(end) => end,
            Ending::PutBack(failure) => {
                held.task.put_back(failure).await?;
                // The reason isn't stored with the task, so log it instead.
                let reason = failure.reason();
                tracing::info!(task = held.task.id(), reason, "returned a task to the queue");
                return Ok((true, None));
            }
        };
        // The backend would refuse the whole batch because of one invalid outcome.
        end.validate()?;

        let may_back_off = matches!(outcome, Err(failure) if failure.policy() == RetryPolicy::Retry);
        let part = Part {
            end,
            takes_next: !may_back_off && self.phases.is_claiming() && seat.claim_next(),
            held: Arc::clone(held),
        };
        let (ended, claimed) = self.turns.end(part).await?;
        let is_recorded = match ended {
            Ok(_) => true,
            // A finished task may have been pruned already.
            Err(Refusal::Stale { .. } | Refusal::NotFound { .. }) => false,
            Err(refusal) => return Err(refusal.into()),
        };

        let Some(claimed) = claimed else {
            return Ok((is_recorded, None));
        };
        let next = Task::read(self.client.clone(), claimed).await.inspect_err(|error| {
            tracing::warn!(%error, "could not read the next task; returning it to the queue");
        });
        Ok((is_recorded, next.ok().map(Held::new)))
    }

    /// Follows a claim that its handler has delegated, until it's over or the worker stops.
    #[boxed]
    pub(super) async fn follow(&self, task: &Task) -> Fate {
        let over = async {
            loop {
                match task.standing().await {
                    Ok((Standing::Over, record)) => return task.read_fate(record).await,
                    // It has come back unfinished, with a note that says why, and the handler is no longer there.
                    Ok((Standing::Held(_), record)) => {
                        let failure = Failure::retry(record.note.unwrap_or_default());
                        return match task.fail(failure.clone()).await {
                            Ok(_) => task.fate_after(&Err(failure)),
                            Err(error) => Fate::lost(error.to_string()),
                        };
                    }
                    Err(error @ Error::NotFound { .. }) => return Fate::lost(error.to_string()),
                    // A failed check says nothing about the claim.
                    Ok((Standing::Delegated, _)) | Err(_) => tokio::time::sleep(DELEGATION_CHECKS_APART).await,
                }
            }
        };
        tokio::select! {
            fate = over => fate,
            () = self.phases.reach(Phase::Finishing) => Fate::Delegated,
        }
    }
}
