//! Stores a new submission: pins its commits, replaces its predecessors, and takes over its task.

use std::time::Duration;

use agentcoord::core::ids::Id;

use super::intent::Intent;
use crate::context::LandContext;
use crate::custody::Custody;
use crate::error::{LandError, Result};
use crate::queue::Contents;
use crate::submission::{Claim, Event, Seen, State, Submission};
use crate::worker::{retire, settle};

/// A submission that's ready to be stored.
#[derive(Debug)]
pub struct Draft {
    pub(super) submission: Submission,
    pub(super) intent: Intent,
    pub(super) is_from_worker: bool,
}

/// What came of trying to put a submission into the queue.
enum Placement {
    /// It's stored. These predecessors had failed, so they have no worker to clean up after them.
    Stored { retired: Vec<Submission> },
    /// Nothing has changed, because this predecessor is being delivered or settled, and can't be replaced yet.
    BlockedBy(Id),
}

/// Where a new submission gets the claim on its task from.
enum ClaimSource {
    /// There's no task for the queue to hold.
    Nowhere,
    /// The queue already holds the task for this predecessor, whose claim the submission inherits.
    Predecessor(Id),
    /// The agent has the task. A session has been opened to hold it, and takes it over once the submission is stored.
    Agent(Claim),
}

/// A submission that has just been stored, and what remains to be done for it.
struct NewEntry {
    submission: Submission,
    /// Whether its task has yet to move from the agent to the queue.
    is_claim_new: bool,
    /// The failed predecessors to clean up after.
    retired: Vec<Submission>,
}

impl Draft {
    /// Returns the ID that the submission will have.
    pub fn id(&self) -> &Id {
        &self.submission.id
    }

    /// Lists what the agent should know about the submission.
    pub fn notes(&self) -> &[String] {
        &self.intent.notes
    }

    /// Adds the submission to the queue. The caller starts its [`LandingWorker`](crate::LandingWorker).
    ///
    /// The claim moves last. If this is interrupted, either nothing has changed, or a worker can take it from there.
    pub async fn submit(self, context: LandContext<'_>) -> Result<Submission> {
        self.submit_with(context, None).await
    }

    /// Stores the submission, with an outcome if it's already known to have one.
    pub(super) async fn submit_with(mut self, context: LandContext<'_>, outcome: Option<Event>) -> Result<Submission> {
        let git = &context.checkout.git;
        git.update_refs([(self.submission.pin(), Some(&self.submission.tip))])?;
        let NewEntry {
            submission,
            is_claim_new,
            retired,
        } = self.store_when_unblocked(context, outcome).await?;

        // The submission is stored and needs its worker, so trouble with the task or the inbox doesn't stop it now.
        if is_claim_new && submission.state.is_open() {
            take_over_task(context, &submission).await?;
        }
        for earlier in &retired {
            if let Err(error) = retire(context, earlier).await {
                tracing::info!("an earlier failure may still be in the inbox: {error}");
            }
        }
        context.queue.update(|contents| context.queue.prune(contents))?;
        Ok(submission)
    }

    /// Stores the submission. A predecessor's worker may be giving the task back right now, or completing it. In that
    /// case, this waits for it to finish and starts again, because the task will have changed.
    async fn store_when_unblocked(&mut self, context: LandContext<'_>, outcome: Option<Event>) -> Result<NewEntry> {
        loop {
            let custody = Custody {
                context,
                submission: &self.submission,
            };
            let source = self.prepare_claim(custody).await?;

            let mut submission = self.submission.clone();
            let store = |contents: &mut Contents| self.store(contents, &mut submission, &source, outcome.clone());
            match context.queue.update(store)? {
                Placement::Stored { retired } => {
                    let is_claim_new = matches!(source, ClaimSource::Agent(_));
                    return Ok(NewEntry {
                        submission,
                        is_claim_new,
                        retired,
                    });
                }
                Placement::BlockedBy(busy) => {
                    if let ClaimSource::Agent(claim) = &source {
                        custody.close_holder(claim).await?;
                    }
                    self.wait_for(context, &busy).await?;
                }
            }
        }
    }

    /// Finds out who has the submission's task, and opens a session to hold it unless the queue already does.
    async fn prepare_claim(&self, custody: Custody<'_>) -> Result<ClaimSource> {
        let context = custody.context;
        let Some(key) = &self.submission.options.task else {
            return Ok(ClaimSource::Nowhere);
        };
        let Some(task) = context.find_task(key).await? else {
            return Ok(ClaimSource::Nowhere);
        };

        let submissions = context.queue.submissions()?;
        if let Some(holding) = submissions.iter().find(|one| one.holds(&task)) {
            return Ok(ClaimSource::Predecessor(holding.id.clone()));
        }
        let claim = custody.open_holder(&task, self.is_from_worker).await?;
        Ok(claim.map_or(ClaimSource::Nowhere, ClaimSource::Agent))
    }

    /// Puts the submission in the place of its predecessors. It inherits their conflicts and reservations, and gets its
    /// claim from `source`.
    fn store(
        &self,
        contents: &mut Contents,
        submission: &mut Submission,
        source: &ClaimSource,
        outcome: Option<Event>,
    ) -> Placement {
        let is_replaced = |one: &Submission| self.intent.replaced.iter().any(|replaced| replaced.id == one.id);
        let is_being_finished = |one: &Submission| !one.is_settled && !one.state.is_waiting();
        let is_busy = |one: &&Submission| is_replaced(one) && is_being_finished(one);
        if let Some(busy) = contents.submissions.iter().find(is_busy) {
            return Placement::BlockedBy(busy.id.clone());
        }

        // A submission only waits for bases that are ahead of it. So the new version takes the position of an open
        // predecessor, in front of anything that's stacked on that, instead of going to the back.
        let mut earlier = contents.submissions.iter();
        let place = earlier.position(|one| is_replaced(one) && one.state.is_open());

        if let ClaimSource::Agent(claim) = source {
            submission.claim = Some(claim.clone());
        }

        let mut retired = Vec::new();
        for earlier in contents.submissions.iter_mut().filter(|one| is_replaced(one)) {
            if matches!(source, ClaimSource::Predecessor(id) if *id == earlier.id) {
                submission.claim = earlier.claim.take();
            }
            if earlier.state.is_failed() {
                retired.push(earlier.clone());
            }
            submission.conflicts = submission.conflicts.max(earlier.conflicts);
            if let Some(reservation) = earlier.active_reservation() {
                submission.reservation = Some(reservation.clone());
            }

            let by = submission.id.clone();
            if earlier.apply(Event::Replace { by }) {
                earlier.seen = Seen::Shown;
            }
        }

        if let Some(event) = outcome {
            submission.apply(event);
        }
        let place = place.unwrap_or(contents.submissions.len());
        contents.submissions.insert(place, submission.clone());
        Placement::Stored { retired }
    }

    /// Waits until a predecessor is settled. If it has landed after all, it has also completed the task.
    async fn wait_for(&mut self, context: LandContext<'_>, id: &Id) -> Result<()> {
        context.queue.wait_for_worker(id).await;
        settle(context, id, Duration::ZERO).await?;

        let earlier = context.queue.get(id)?;
        if matches!(earlier.state, State::Delivering { .. }) {
            return Err(LandError::DeliveryInDoubt(earlier.branch));
        }
        if earlier.completed_task == self.submission.options.task {
            self.submission.options.task = None;
        }
        Ok(())
    }
}

/// Moves a submission's task from the agent to the queue. If that fails, the agent keeps it and gets a note.
async fn take_over_task(context: LandContext<'_>, submission: &Submission) -> Result<()> {
    let Some(claim) = &submission.claim else { return Ok(()) };
    let custody = Custody { context, submission };

    if let Err(error) = custody.take(claim).await {
        let note = format!(
            "task {} stayed with you while the branch was queued: {error}",
            claim.key
        );
        context
            .queue
            .update_one(&submission.id, |stored| stored.notes.push(note))?;
    }
    Ok(())
}
