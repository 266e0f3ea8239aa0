//! Stores a new submission: pins its commits, replaces its predecessors, and takes over its task.

use std::time::Duration;

use agentcoord::core::ids::Id;

use super::intent::Intent;
use crate::context::LandContext;
use crate::custody::Custody;
use crate::error::{LandError, Result};
use crate::queue::Contents;
use crate::submission::{Event, Seen, State, Submission};
use crate::worker::{retire, settle};

/// A submission that's ready to be stored.
#[derive(Debug)]
pub struct Draft {
    pub(super) submission: Submission,
    pub(super) intent: Intent,
    pub(super) is_from_worker: bool,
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

        // A predecessor's worker may be giving the task back right now, or completing it.
        let (submission, is_claim_new, retired) = loop {
            let mut submission = self.submission.clone();
            let task = match &submission.options.task {
                Some(key) => context.find_task(key).await?,
                None => None,
            };
            let custody = Custody {
                context,
                submission: &self.submission,
            };

            // If the queue already holds the task for a predecessor, the new submission inherits that claim.
            let mut holding = None;
            if let Some(task) = &task {
                let mut submissions = context.queue.submissions()?.into_iter();
                holding = submissions.find(|one| one.holds(task)).map(|one| one.id);
                if holding.is_none() {
                    submission.claim = custody.open_holder(task, self.is_from_worker).await?;
                }
            }

            let is_claim_new = submission.claim.is_some();
            let store =
                |contents: &mut Contents| self.store(contents, &mut submission, holding.as_ref(), outcome.clone());
            match context.queue.update(store)? {
                Ok(retired) => break (submission, is_claim_new, retired),
                Err(busy) => {
                    if let Some(claim) = &submission.claim {
                        custody.close_holder(claim).await?;
                    }
                    self.wait_for(context, &busy).await?;
                }
            }
        };

        // The submission is stored, so it needs its worker whatever happens here.
        let custody = Custody {
            context,
            submission: &submission,
        };
        if is_claim_new
            && submission.state.is_open()
            && let Some(claim) = &submission.claim
            && let Err(error) = custody.take(claim).await
        {
            let note = format!(
                "task {} stayed with you while the branch was queued: {error}",
                claim.key
            );
            context
                .queue
                .update_one(&submission.id, |stored| stored.notes.push(note))?;
        }
        for earlier in &retired {
            if let Err(error) = retire(context, earlier).await {
                tracing::info!("an earlier failure may still be in the inbox: {error}");
            }
        }
        context.queue.update(|contents| context.queue.prune(contents))?;
        Ok(submission)
    }

    /// Puts the submission in the place of its predecessors, and takes the claim from `holding`. Returns the predecessors
    /// that have no worker to clean up after them, or else the one that's too far along to be replaced.
    fn store(
        &self,
        contents: &mut Contents,
        submission: &mut Submission,
        holding: Option<&Id>,
        outcome: Option<Event>,
    ) -> Result<Vec<Submission>, Id> {
        let is_replaced = |one: &Submission| self.intent.replaced.iter().any(|replaced| replaced.id == one.id);
        let is_busy = |one: &&Submission| is_replaced(one) && !one.is_settled && !one.state.is_waiting();
        if let Some(busy) = contents.submissions.iter().find(is_busy) {
            return Err(busy.id.clone());
        }

        // Those that are stacked on an open predecessor only wait for submissions ahead of them.
        let mut earlier = contents.submissions.iter();
        let place = earlier.position(|one| is_replaced(one) && one.state.is_open());

        let mut retired = Vec::new();
        for earlier in contents.submissions.iter_mut().filter(|one| is_replaced(one)) {
            if holding == Some(&earlier.id) {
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
        Ok(retired)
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
