//! A worker's slot handles one task at a time, from claiming it to recording the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use agentcoord_core::error::Refusal;
use agentcoord_core::task::ClaimTask;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed, limits};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use super::handler::{Handled, Handler};
use super::held::Held;
use super::turns::{Part, Turns};
use super::worked::Worked;
use crate::session::CoordinationClient;
use crate::task::{self, Failure, Outcome, RetryPolicy, Task};

/// A callback for failed attempts. It takes the task, the reason, and the longest retry delay if there will be a retry.
pub(super) type OnFailure = Box<dyn Fn(&Task, &str, Option<Duration>) + Send + Sync>;

/// The worker's phase, which only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Claiming,
    /// Running tasks are allowed to finish, but no more are claimed.
    Finishing,
    /// Running handlers are dropped, and their tasks return to the queue.
    Releasing,
}

impl Phase {
    /// Advances to `to`, and returns whether the phase changed.
    pub(super) fn advance(&mut self, to: Self) -> bool {
        let forward = *self < to;
        *self = (*self).max(to);
        forward
    }
}

enum Ending {
    Completed,
    Retried,
    Failed,
    Released,
    Lost,
}

/// Permission to claim one more task. It's given back if it's dropped unused.
struct ClaimPermit<'a>(Option<&'a AtomicU64>);

impl ClaimPermit<'_> {
    fn used(mut self) {
        self.0 = None;
    }
}

impl Drop for ClaimPermit<'_> {
    fn drop(&mut self) {
        if let Some(claims) = self.0 {
            claims.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// State shared by all slots of a worker.
pub(super) struct Shared {
    client: CoordinationClient,
    claim: ClaimTask,
    turns: Arc<Turns>,
    most: u64,
    until_empty: bool,
    on_failure: OnFailure,
    phases: watch::Receiver<Phase>,
    handler: Handler,
    claims: AtomicU64,
    /// The time by which every task that this worker failed or snoozed will be back in the queue.
    rested: Mutex<Option<Instant>>,
    endings: [AtomicU64; 5],
}

impl Shared {
    pub(super) fn new(
        client: CoordinationClient,
        claim: ClaimTask,
        most: u64,
        until_empty: bool,
        on_failure: OnFailure,
        phases: watch::Receiver<Phase>,
        handler: Handler,
    ) -> Self {
        Self {
            turns: Arc::new(Turns::new(client.clone(), claim.tags.clone(), claim.lease)),
            client,
            claim,
            most,
            until_empty,
            on_failure,
            phases,
            handler,
            claims: AtomicU64::new(0),
            rested: Mutex::default(),
            endings: Default::default(),
        }
    }

    pub(super) fn worked(&self) -> Worked {
        let [completed, retried, failed, released, lost] =
            [0, 1, 2, 3, 4].map(|n: usize| self.endings[n].load(Ordering::Relaxed));
        Worked {
            completed,
            retried,
            failed,
            released,
            lost,
        }
    }

    async fn until(&self, phase: Phase) {
        let mut phases = self.phases.clone();
        // If the worker is gone, it will never reach another phase.
        if phases.wait_for(|now| *now >= phase).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Resolves once a worker that's releasing its tasks has waited long enough for an unresponsive backend.
    async fn gives_up(&self) {
        self.until(Phase::Releasing).await;
        tokio::time::sleep(self.client.connection().config().patience).await;
    }

    /// Reserves one more claim, unless the worker is stopping or has reached its limit.
    fn permit(&self) -> Option<ClaimPermit<'_>> {
        let count = |n| (n < self.most).then_some(n + 1);
        let is_claiming = *self.phases.borrow() == Phase::Claiming;
        // Count the claim before making it, because other slots are claiming concurrently.
        let is_mine = is_claiming
            && self
                .claims
                .fetch_update(Ordering::Relaxed, Ordering::Relaxed, count)
                .is_ok();
        is_mine.then(|| ClaimPermit(Some(&self.claims)))
    }

    /// Returns how long a claim should wait, in milliseconds, or `None` to wait indefinitely.
    ///
    /// With `until_empty`, a claim waits out the retry delays of all tasks that failed in this worker. By then, each of
    /// them will have been assigned to the longest-waiting claim, whether in this worker or another.
    fn claim_wait(&self) -> Option<u64> {
        if !self.until_empty {
            return None;
        }
        let rested = *self.rested.lock();
        let left = rested.map_or(Duration::ZERO, |at| at.saturating_duration_since(Instant::now()));
        // The backend counts in whole milliseconds.
        Some(if left.is_zero() {
            0
        } else {
            (millis(left) + 1).min(limits::DURATION)
        })
    }

    async fn claim_task(&self, wait: Option<u64>) -> Result<Option<Task>> {
        // A claim only subscribes if it has to wait, but the slot needs to hear at once when any claim is lost. If this
        // fails, the claim deals with the outage, and the slot still checks on its task periodically.
        drop(self.client.connection().subscribe_to_tickets().await);

        let request = ClaimTask {
            wait,
            ..self.claim.clone()
        };
        task::claim(&self.client, request).await
    }

    /// Returns the next task, or `None` if this slot is done.
    async fn next(&self) -> Result<Option<Task>> {
        while let Some(permit) = self.permit() {
            let wait = self.claim_wait();
            let claimed = tokio::select! {
                // If a task arrives while the worker is stopping, it goes back in the queue.
                biased;
                () = self.until(Phase::Finishing) => None,
                claimed = self.claim_task(wait) => claimed?,
            };
            match claimed {
                Some(task) => {
                    permit.used();
                    return Ok(Some(task));
                }
                // The retry delays have passed, so the next claim will pick up any failed tasks that remain.
                None if wait.is_some_and(|wait| wait > 0) => {}
                // There is nothing to claim or to wait for, or the session's waits were cancelled.
                None => return Ok(None),
            }
        }
        Ok(None)
    }

    /// Records the outcome of a task. Returns the next task if it was claimed in the same step.
    #[boxed]
    async fn settle(&self, held: &Arc<Held>, outcome: &Outcome) -> Result<(Ending, Option<Task>)> {
        let (is_lost, next) = self.end(held, outcome).await?;
        if is_lost {
            return Ok((Ending::Lost, next));
        }
        Ok((self.follow_up(&held.task, outcome), next))
    }

    /// Reports a recorded outcome, and notes when its task will be back in the queue.
    fn follow_up(&self, task: &Task, outcome: &Outcome) -> Ending {
        let Err(failure) = outcome else {
            return Ending::Completed;
        };
        let reason = failure.reason();

        let pause = match failure.policy() {
            RetryPolicy::PutBack => {
                // The reason isn't stored with the task, so log it instead.
                tracing::info!(task = task.id(), reason, "returned a task to the queue");
                return Ending::Released;
            }
            RetryPolicy::Snooze(delay) => {
                self.expect_task_within(delay);
                return Ending::Released;
            }
            RetryPolicy::Retry => task.longest_pause(),
            RetryPolicy::Fatal => None,
        };
        (self.on_failure)(task, reason, pause);

        let Some(pause) = pause else {
            return Ending::Failed;
        };
        self.expect_task_within(pause);
        Ending::Retried
    }

    /// Keeps an `until_empty` worker running until a task that it has delayed is back in the queue.
    fn expect_task_within(&self, delay: Duration) {
        let mut rested = self.rested.lock();
        *rested = (*rested).max(Instant::now().checked_add(delay));
    }

    /// Records a task's outcome. In the same round trip, this claims the next task if one is ready and the worker may
    /// take it. Returns whether the claim had already been lost, along with the next task.
    async fn end(&self, held: &Arc<Held>, outcome: &Outcome) -> Result<(bool, Option<Task>)> {
        let end = match held.task.ending(outcome)? {
            task::Ending::InTurn(end) => end,
            task::Ending::PutBack(failure) => {
                held.task.put_back(failure).await?;
                return Ok((false, None));
            }
        };
        // The backend would refuse the whole batch because of one invalid outcome.
        end.validate()?;
        let permit = self.permit();
        let part = Part {
            end,
            takes_next: permit.is_some(),
            held: Arc::clone(held),
        };
        let (ended, claimed) = self.turns.end(part).await?;
        let is_lost = match ended {
            Ok(_) => false,
            Err(Refusal::Stale { .. }) => true,
            Err(refusal) => return Err(refusal.into()),
        };
        let (Some(permit), Some(claimed)) = (permit, claimed) else {
            return Ok((is_lost, None));
        };
        match Task::read(self.client.clone(), claimed).await {
            Ok(next) => {
                permit.used();
                Ok((is_lost, Some(next)))
            }
            Err(error) => {
                tracing::warn!(%error, "could not read the next task; returning it to the queue");
                Ok((is_lost, None))
            }
        }
    }

    fn count(&self, ending: Ending) {
        self.endings[ending as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Claims and runs tasks until there is nothing more to do.
    #[boxed]
    pub(super) async fn work(self: Arc<Self>) -> Result<()> {
        let mut ready = None;
        loop {
            let task = match ready.take() {
                Some(task) => task,
                None => match self.next().await? {
                    Some(task) => task,
                    None => return Ok(()),
                },
            };
            let held = Arc::new(Held::new(task));
            let ending = self.perform(&held).await;
            if matches!(&ending, Ok(_) | Err(Error::Stale { .. })) {
                held.settle();
            }
            match ending {
                Ok((ending, next)) => {
                    self.count(ending);
                    ready = next;
                }
                Err(Error::Stale { .. }) => self.count(Ending::Lost),
                // The request will finish in the background once the backend is back.
                Err(Error::Unavailable { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Runs the handler. Returns `None` if the claim was lost in the meantime.
    async fn run_handler(&self, task: &Arc<Task>) -> Option<Handled> {
        // A `JoinSet` aborts the handler when it's dropped, which happens before the task is released.
        let mut running = JoinSet::new();
        let (handler, its) = (Arc::clone(&self.handler), Arc::clone(task));
        let (notify_over, claim_over) = oneshot::channel();
        running.spawn(async move { handler(its, claim_over).await });

        let mut notify_over = Some(notify_over);
        let failed = |failure| Handled::Returned(Err(failure));
        let handled = loop {
            tokio::select! {
                ended = running.join_next() => break match ended {
                    Some(Ok(handled)) => handled,
                    Some(Err(error)) if error.is_panic() => failed(Failure::panicked(&*error.into_panic())),
                    // The runtime is shutting down.
                    _ => failed(Failure::put_back("the handler was cancelled")),
                },
                // Dropping the sender is what tells the handler.
                () = task.lost_later(), if notify_over.is_some() => notify_over = None,
                () = self.until(Phase::Releasing) => {
                    running.shutdown().await;
                    break failed(Failure::put_back("the worker is shutting down"));
                }
            }
        };

        let is_lost = notify_over.is_none() && matches!(handled, Handled::Returned(_));
        (!is_lost).then_some(handled)
    }

    /// Runs the handler and records the result. Returns the next task if it was claimed in the same step.
    async fn perform(&self, held: &Arc<Held>) -> Result<(Ending, Option<Task>)> {
        let outcome = match self.run_handler(&held.task).await {
            Some(Handled::Returned(outcome)) => outcome,
            Some(Handled::Recorded(outcome)) => return Ok((self.follow_up(&held.task, &outcome), None)),
            None => return Ok((Ending::Lost, None)),
        };

        let settled = async {
            match self.settle(held, &outcome).await {
                // The backend won't accept this result, and retrying wouldn't help.
                Err(Error::Invalid { field, given, allowed }) => {
                    let failure = Failure::fatal(Error::Invalid { field, given, allowed });
                    self.settle(held, &Err(failure)).await
                }
                answer => answer,
            }
        };
        tokio::select! {
            answer = settled => answer,
            () = self.gives_up() => Err(Error::unavailable("the worker stopped during an outage")),
        }
    }
}
