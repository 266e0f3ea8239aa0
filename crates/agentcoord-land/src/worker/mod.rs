//! Takes one submission from the queue to its outcome, and then settles it.

mod batch_key;
mod recording;
mod review;
mod settle;
mod waiter;

use std::time::Instant;

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_build_queue::BuildQueue;
use agentcoord_git::Interrupt;
use agentcoord_system::locks::LockFile;

use self::batch_key::compute_batch_key;
pub use self::recording::{summarize_log, to_landing_result};
use self::review::review;
pub(crate) use self::settle::{retire, settle};
use self::waiter::Waiter;
use crate::batch::{Environment, PEOPLE, recover_delivery};
use crate::context::LandContext;
use crate::custody::Custody;
use crate::error::{LandError, Result};
use crate::queue::Feed;
use crate::submission::{Event, LandingFailure, State, Submission, Withdrawal, WorkerError};

/// The one worker of a submission. Dropping or killing it interrupts the landing, and a new worker resumes that.
#[derive(Debug)]
pub struct LandingWorker<'a> {
    context: LandContext<'a>,
    id: Id,
    _lock: LockFile,
}

impl<'a> LandingWorker<'a> {
    /// Becomes a submission's worker. Others can wait for it until it's dropped.
    pub fn start(context: LandContext<'a>, id: Id) -> Result<Self> {
        // A worker that resumes a landing may have another environment than the one before it.
        let batch_key = compute_batch_key(context)?;
        let lock = context.queue.lock_worker(&id)?;
        context.queue.update_one(&id, |submission| {
            submission.batch_key = batch_key;
            submission.process = std::process::id();
            submission.is_interruption_reported = false;
        })?;

        Ok(Self {
            context,
            id,
            _lock: lock,
        })
    }

    /// Lands the submission if it's still open, and settles it. `explain` turns an error into its outcome.
    ///
    /// # Errors
    /// Only if the queue can't be read or written.
    pub async fn run(&self, explain: impl Fn(LandError) -> WorkerError) -> Result<()> {
        let Self { context, id, .. } = self;
        let started = Instant::now();
        let submission = &context.queue.get(id)?;
        let custody = Custody {
            context: *context,
            submission,
        };

        // A worker that only has to settle an earlier outcome needs no session.
        let mut client = None;
        if submission.state.is_open() {
            match custody.open_session().await {
                Ok(session) => self.land(custody, client.insert(session), &explain).await?,
                Err(error) => {
                    let failure = LandingFailure::Error(explain(error));
                    context.queue.apply(id, Event::Fail(failure))?;
                }
            }
        }
        settle(*context, id, started.elapsed()).await?;

        let Some(client) = client else { return Ok(()) };
        if let Err(error) = self.report_late_cancellation(custody, &client).await {
            tracing::info!("could not find out whether the task was cancelled too late: {error}");
        }

        // Close the session last. If it ended before the outcome was logged, the landing would look interrupted.
        if let Err(error) = client.close().await {
            tracing::info!("could not close the worker's session: {error}");
        }
        Ok(())
    }

    /// A push can't be called back, so whoever cancels a task during one has to learn that its work has landed.
    async fn report_late_cancellation(&self, custody: Custody<'_>, client: &CoordinationClient) -> Result<()> {
        let submission = self.context.queue.get(&self.id)?;

        if let (State::Landed { commit, .. }, Some(claim), None) =
            (&submission.state, &submission.claim, &submission.completed_task)
            && custody.is_cancelled().await?
        {
            let text = format!(
                "Task {} was cancelled too late: {} has landed on {} at {}. Revert it if you don't want it.",
                claim.label(),
                submission.branch,
                submission.target.branch,
                commit.short()
            );
            client
                .post_thread("A cancelled task has landed", &text)
                .to(PEOPLE)
                .await?;
        }
        Ok(())
    }

    /// Sets up what a landing needs, and advances the submission until it has an outcome.
    async fn land(
        &self,
        custody: Custody<'_>,
        client: &CoordinationClient,
        explain: impl Fn(LandError) -> WorkerError,
    ) -> Result<()> {
        let Self { context, id, .. } = self;
        let submission = custody.submission;
        let settings = context.settings();
        recording::record_start(*context, client, submission).await;

        // The agent's command may hold build slots while it waits for us. Lend them to the head of the queue, whose
        // check might otherwise wait for those very slots.
        let build_queue = BuildQueue::new(settings);
        let slots = build_queue.open_build_slots(submission.slot_tokens.clone()).await;
        let queue_lock =
            agentcoord::internal::lock_path(&settings.root, &settings.cwd, &submission.target.lock_name())?;
        let _loan = build_queue.lend_slots(submission.slot_tokens.clone(), &[queue_lock]);

        // The agent may remove its worktree while the branch waits.
        let main_checkout = context.checkout.main_checkout();
        let feed = context.queue.follow()?;
        let environment = Environment {
            context: LandContext {
                checkout: main_checkout.as_ref().unwrap_or(context.checkout),
                ..*context
            },
            client,
            slots: slots.as_ref(),
            feed: &feed,
            interrupt: &self.interrupt_on_withdrawal(&feed),
        };

        // This only finishes if it fails. After a withdrawal, `advance` sees the new state and stops by itself.
        let withdraw_if_cancelled = async {
            custody.wait_for_cancellation(client).await;
            context.queue.apply(id, Event::Withdraw(Withdrawal::TaskCancelled))?;
            std::future::pending().await
        };
        let result = tokio::select! {
            result = advance(environment, id, explain) => result,
            result = withdraw_if_cancelled => result,
        };

        if let Some(slots) = slots {
            slots.close().await;
        }
        result
    }

    fn interrupt_on_withdrawal(&self, feed: &Feed) -> Interrupt {
        let latest = feed.latest.clone();
        let id = self.id.clone();
        let is_withdrawn = move || !latest.borrow().find(&id).is_some_and(|own| own.state.is_wanted());
        Interrupt::new(self.context.settings().duration(LAND_TIMEOUT), is_withdrawn)
    }
}

/// Applies events to a submission until it has an outcome. Other processes apply theirs at any time, so each step
/// starts from the stored state.
async fn advance(environment: Environment<'_>, id: &Id, explain: impl Fn(LandError) -> WorkerError) -> Result<()> {
    let queue = environment.context.queue;

    loop {
        let own = &queue.get(id)?;
        let step = match &own.state {
            State::Queued if own.review.is_some() => review(environment, own).await,
            State::Queued | State::Checking { .. } => Waiter { environment, own }.land().await,
            State::Delivering { by, .. } => wait_for_delivery(environment, own, by).await.map(|()| None),
            _ => return Ok(()),
        };

        let event = match step {
            Ok(event) => event,
            // The step was interrupted by a withdrawal, which the next round finds in the stored state.
            Err(error) if error.is_cancellation() => None,
            Err(error) => {
                // If nobody can say what became of a delivery, it counts as failed until git shows otherwise.
                if let State::Delivering { by, .. } = &own.state {
                    queue.apply(id, Event::Requeue { by: by.clone() })?;
                }
                Some(Event::Fail(LandingFailure::Error(explain(error))))
            }
        };
        if let Some(event) = event {
            queue.apply(id, event)?;
        }
    }
}

/// Waits for the worker that's moving the target. If that one has been killed, git says how far it got.
async fn wait_for_delivery(environment: Environment<'_>, own: &Submission, by: &Id) -> Result<()> {
    let queue = environment.context.queue;
    let mut changes = environment.feed.latest.clone();

    loop {
        let has_deliverer = *by != own.id && queue.has_worker(by);
        if queue.get(&own.id)?.state != own.state {
            return Ok(());
        }
        if !has_deliverer {
            return recover_delivery(environment, own, by).await;
        }
        drop(changes.changed().await);
    }
}
