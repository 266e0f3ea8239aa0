//! Records a handler's outcome, or finds out what became of the claim if it's too late for that.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::error::Refusal;
use agentcoord_core::task::{ClaimTask, CompleteTask, EndTask};
use agentcoord_core::{Error, Result, boxed, limits};

use super::batch::{Batcher, Entry};
use super::claim_guard::ClaimGuard;
use super::pace::ClaimPermit;
use super::phase::{Phase, Phases};
use crate::session::CoordinationClient;
use crate::task::{ClaimStatus, Failure, Fate, Outcome, RetryPolicy, Task};

/// How often a delegated claim is checked. Nothing wakes the worker when it ends or comes back.
const DELEGATION_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The backend's answer to an outcome.
struct Receipt {
    /// False if the claim was no longer valid, so that nothing was written.
    is_recorded: bool,
    /// The next task, if it was claimed in the same round trip.
    next: Option<ClaimGuard>,
}

pub(super) struct Recorder {
    pub(super) client: CoordinationClient,
    batcher: Arc<Batcher>,
    phases: Phases,
}

impl Recorder {
    pub(super) fn new(client: CoordinationClient, claim: ClaimTask, slots: usize, phases: Phases) -> Self {
        Self {
            batcher: Arc::new(Batcher::new(client.clone(), claim, slots)),
            client,
            phases,
        }
    }

    /// Returns what became of the claim, and the next task if it was claimed in the same transaction.
    #[boxed]
    pub(super) async fn record(
        &self,
        guard: &Arc<ClaimGuard>,
        mut outcome: Outcome,
        permit: &mut ClaimPermit<'_>,
    ) -> Result<(Fate, Option<ClaimGuard>)> {
        if guard.task.client().is_lost() {
            return Ok((Fate::session_ended(), None));
        }

        let mut ended = self.send_outcome(guard, &outcome, permit).await;

        // The backend won't accept this outcome, and retrying wouldn't help.
        if let Err(error @ Error::Invalid { .. }) = ended {
            outcome = Err(Failure::fatal(error));
            ended = self.send_outcome(guard, &outcome, permit).await;
        }

        let next = match ended {
            Ok(receipt) if receipt.is_recorded => return Ok((guard.task.fate_after(&outcome), receipt.next)),
            Ok(receipt) => receipt.next,
            Err(error) if self.client.notice_end(&error) => return Ok((Fate::session_ended(), None)),
            Err(Error::Stale { .. } | Error::NotFound { .. }) => None,
            Err(error) => return Err(error),
        };

        // The outcome was refused because the claim had ended or changed hands, so find out which.
        let fate = match guard.task.check_claim().await {
            Ok((ClaimStatus::Over, record)) => guard.task.read_fate(record).await,
            Ok((ClaimStatus::Held(_) | ClaimStatus::Delegated, _)) => Fate::Delegated,
            Err(error) => Fate::lost(error.to_string()),
        };
        Ok((fate, next))
    }

    /// Sends a task's outcome. In the same round trip, this claims the next task if one is ready and the slot may take
    /// it.
    async fn send_outcome(
        &self,
        guard: &Arc<ClaimGuard>,
        outcome: &Outcome,
        permit: &mut ClaimPermit<'_>,
    ) -> Result<Receipt> {
        let end = match outcome {
            // The work is done, and there may be nobody who needs its result. Anyone who does will get an error.
            Ok(Some(json)) if json.len() > limits::STEP_BYTES => EndTask::Complete(CompleteTask {
                is_result_lost: true,
                ..guard.task.complete_request(None)
            }),
            Ok(result) => EndTask::Complete(guard.task.complete_request(result.clone())),
            Err(failure) => match guard.task.fail_request(failure)? {
                Some(request) => EndTask::Fail(request),
                None => return put_back(&guard.task, failure).await,
            },
        };
        // The backend would refuse the whole batch because of one invalid outcome.
        end.validate()?;

        // A retryable failure may make `tasks work` pause, so the slot asks for a new permit before it claims again.
        let may_pause = matches!(outcome, Err(failure) if failure.is_retry());
        let wants_next = !may_pause && self.phases.is_claiming();
        let takes_next = if wants_next { permit.claim_next() } else { false };

        let entry = Entry {
            end,
            takes_next,
            guard: Arc::clone(guard),
        };
        let (ended, claimed) = self.batcher.submit(entry).await?;

        let is_recorded = match ended {
            Ok(_) => true,
            // A finished task may have been pruned already.
            Err(Refusal::Stale { .. } | Refusal::NotFound { .. }) => false,
            Err(refusal) => return Err(refusal.into()),
        };

        let Some(claimed) = claimed else {
            return Ok(Receipt {
                is_recorded,
                next: None,
            });
        };
        let next = Task::read_unstarted(self.client.clone(), claimed)
            .await
            .inspect_err(|error| {
                tracing::warn!(%error, "could not read the next task; returning it to the queue");
            });
        Ok(Receipt {
            is_recorded,
            next: next.ok().map(ClaimGuard::new),
        })
    }

    /// Follows a claim that its handler has delegated, until it's over or the worker stops.
    #[boxed]
    pub(super) async fn follow(&self, task: &Task) -> Fate {
        let over = async {
            loop {
                match task.check_claim().await {
                    Ok((ClaimStatus::Over, record)) => return task.read_fate(record).await,
                    // It has come back unfinished, with a note that says why, and the handler is no longer there.
                    Ok((ClaimStatus::Held(_), record)) => {
                        let failure = Failure::retry(record.note.unwrap_or_default());
                        return match task.fail(failure.clone()).await {
                            Ok(_) => task.fate_after(&Err(failure)),
                            Err(error) => Fate::lost(error.to_string()),
                        };
                    }
                    Err(error @ Error::NotFound { .. }) => return Fate::lost(error.to_string()),
                    // A failed check says nothing about the claim.
                    Ok((ClaimStatus::Delegated, _)) | Err(_) => tokio::time::sleep(DELEGATION_POLL_INTERVAL).await,
                }
            }
        };
        tokio::select! {
            fate = over => fate,
            () = self.phases.wait_for(Phase::Finishing) => Fate::Delegated,
        }
    }
}

/// Returns a task to the queue, which takes a request of its own.
async fn put_back(task: &Task, failure: &Failure) -> Result<Receipt> {
    task.put_back(failure).await?;

    // The reason isn't stored with the task, so log it instead.
    if *failure.policy() == RetryPolicy::PutBack {
        let reason = failure.reason();
        tracing::info!(task = task.short_id(), reason, "returned a task to the queue");
    }
    Ok(Receipt {
        is_recorded: true,
        next: None,
    })
}
