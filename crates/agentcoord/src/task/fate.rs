//! Watches a claim, and finds out what became of it.
//!
//! Any process that acts as the claim's session can end the claim, so only the backend knows how it ended. The task's
//! record isn't enough to tell: it may have moved on to another attempt, and it looks the same whether the holder
//! released the task or a person took it away. The event that ended the claim has both facts.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use agentcoord_core::agent::Heartbeat;
use agentcoord_core::ids::{Csn, IdPrefix};
use agentcoord_core::op::{Verb, decode};
use agentcoord_core::record::{Event, TaskRecord};
use agentcoord_core::table::Table;
use agentcoord_core::task::{CompleteTask, FailTask, ReleaseTask, SnoozeTask, TaskStatus, TurnTasks};
use agentcoord_core::workflow::Wait;
use agentcoord_core::{Result, boxed, limits};

use super::{Outcome, RetryPolicy, Task};
use crate::backend::connection::{RECHECK_INTERVAL, TicketWatcher};

/// The verbs that only a claim's holder can end it with.
const HOLDER_VERBS: [&str; 5] = [
    CompleteTask::NAME,
    FailTask::NAME,
    TurnTasks::NAME,
    ReleaseTask::NAME,
    SnoozeTask::NAME,
];

/// A heartbeat this close to the end of a lease tells the backend that the task has timed out, rather than lost its
/// worker.
const TIMEOUT_WINDOW: Duration = Duration::from_millis(limits::TIMEOUT_WINDOW);

/// How many events are read at once while looking for the end of a claim.
const EVENT_PAGE_SIZE: u64 = 100;

/// Why a claim is lost if its lease runs out.
const LEASE_EXPIRED: &str = "timed out: its lease expired";

/// What became of a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The task was completed.
    Completed,
    /// The attempt failed for this reason, and the task will be retried within this time.
    Retried(String, Duration),
    /// The task's last attempt failed for this reason.
    Dead(String),
    /// The task failed for this reason, and retrying wouldn't help. It may have been parked for a person.
    Failed(String),
    /// The task returns to the queue after this delay, and the attempt didn't count.
    Released(Duration),
    /// The task returns to the queue when this wait is over, and the attempt didn't count.
    Waiting(Wait),
    /// Another session holds the claim on this one's behalf, as the merge queue does.
    Delegated,
    /// The claim was taken away from its holder.
    Lost {
        /// How that happened.
        reason: String,
        /// Whether the task has now lost too many workers to be retried.
        is_dead: bool,
    },
}

impl Fate {
    /// Returns whether the claim was lost because its lease ran out, as opposed to being cancelled or taken away.
    #[doc(hidden)]
    #[must_use]
    pub fn is_expired(&self) -> bool {
        matches!(self, Self::Lost { reason, .. } if reason == LEASE_EXPIRED)
    }

    pub(crate) fn session_ended() -> Self {
        Self::lost("the session ended")
    }

    pub(crate) fn lost(reason: impl Into<String>) -> Self {
        Self::Lost {
            reason: reason.into(),
            is_dead: false,
        }
    }
}

/// Whether a claim is still valid, and who holds it.
pub(crate) enum ClaimStatus {
    /// This session holds it, and has this much time left.
    Held(Duration),
    Delegated,
    Over,
}

/// How a claim ended.
struct ClaimEnd {
    /// Whether its holder ended it.
    is_by_holder: bool,
    /// The task as the end of the claim left it.
    record: TaskRecord,
}

/// Returns when to check on a claim whose lease has this much time left: early in the [`TIMEOUT_WINDOW`], or at its
/// end.
fn time_to_next_check(left: Duration) -> Duration {
    if left <= TIMEOUT_WINDOW {
        return left;
    }
    left.saturating_sub(TIMEOUT_WINDOW * 3 / 4).min(RECHECK_INTERVAL)
}

impl Task {
    /// Waits until the claim is lost. That happens when the task is cancelled, its lease expires, another agent takes
    /// it over, or the session ends.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub async fn lost(&self) {
        self.wait_until_over(None).await;
    }

    /// Waits until a brand-new claim is over, and returns what became of it. The first check isn't immediate, so a
    /// short task costs no reads.
    pub(crate) async fn wait_for_fate(&self) -> Fate {
        match self.wait_until_over(Some(self.lease_duration())).await {
            Some(record) => self.read_fate(record).await,
            None => Fate::session_ended(),
        }
    }

    /// Returns the length of the claim's lease, as of when the task was fetched.
    fn lease_duration(&self) -> Duration {
        let task = &self.detail.task;
        match (task.claimed_at, task.deadline_at) {
            (Some(claimed_at), Some(deadline)) => Duration::from_millis(deadline.saturating_sub(claimed_at)),
            _ => Duration::MAX,
        }
    }

    /// Waits until the claim is over and returns the task's record, or `None` if the session has ended. If the caller
    /// knows how much time is left, passing it as `time_left` saves a query.
    #[boxed]
    async fn wait_until_over(&self, time_left: Option<Duration>) -> Option<TaskRecord> {
        let ended = async {
            let mut news = TicketWatcher::new(self.detail.task.ticket.as_ref(), self.client.connection());
            if let Some(left) = time_left {
                news.wait(time_to_next_check(left)).await;
            }

            loop {
                let pause = match self.check_claim().await {
                    Ok((ClaimStatus::Over, record)) => return record,
                    Ok((ClaimStatus::Held(left), _)) if left <= TIMEOUT_WINDOW => {
                        // Without it, the attempt only counts as a crash.
                        let heartbeat = self.client.connection().run(self.client.actor(), Heartbeat::default());
                        let started = Instant::now();
                        drop(heartbeat.await);
                        left.saturating_sub(started.elapsed())
                    }
                    Ok((ClaimStatus::Held(left), _)) => time_to_next_check(left),
                    // A failed check says nothing about the claim. If the session ends, we hear about that separately.
                    Ok((ClaimStatus::Delegated, _)) | Err(_) => RECHECK_INTERVAL,
                };
                news.wait(pause).await;
            }
        };

        tokio::select! {
            () = self.client.lost() => None,
            record = ended => Some(record),
        }
    }

    /// Checks on the claim, and returns the task's current record too.
    #[boxed]
    pub(crate) async fn check_claim(&self) -> Result<(ClaimStatus, TaskRecord)> {
        let connection = self.client.connection();
        // Subscribe before checking, so that we don't miss a change.
        connection.subscribe_to_tickets().await?;
        let store = connection.store().await?;

        let state = store.state().await?;
        let record = store
            .tasks()
            .find(&IdPrefix::parse("id", self.short_id())?)
            .await?
            .record;
        if record.token != Some(self.token()) {
            return Ok((ClaimStatus::Over, record));
        }
        self.last_valid_csn.fetch_max(state.csn.0, Ordering::Relaxed);

        let millis_left = record.deadline.map(|at| at.saturating_sub(state.clock.now));
        let status = match millis_left {
            Some(0) => ClaimStatus::Over,
            _ if record.session.as_ref() != Some(self.client.session_id()) => ClaimStatus::Delegated,
            // The lease clock counts whole milliseconds.
            Some(left) => ClaimStatus::Held(Duration::from_millis(left + 1)),
            None => ClaimStatus::Held(Duration::MAX),
        };
        Ok((status, record))
    }

    /// Returns what becomes of the claim once `outcome` has been recorded.
    pub(crate) fn fate_after(&self, outcome: &Outcome) -> Fate {
        let Err(failure) = outcome else {
            return Fate::Completed;
        };
        let reason = failure.reason().to_owned();

        match failure.policy() {
            RetryPolicy::PutBack => Fate::Released(Duration::ZERO),
            RetryPolicy::Snooze(delay) => Fate::Released(*delay),
            RetryPolicy::Wait(suspension) => Fate::Waiting(suspension.wait.clone()),
            RetryPolicy::Fatal => Fate::Failed(reason),
            RetryPolicy::Retry if self.counted_attempts() < self.detail.task.max_attempts => {
                Fate::Retried(reason, self.max_retry_delay())
            }
            RetryPolicy::Retry => Fate::Dead(reason),
        }
    }

    /// Returns the longest possible retry delay if this attempt fails.
    fn max_retry_delay(&self) -> Duration {
        let backoff = self.detail.task.backoff.unwrap_or_default();
        Duration::from_millis(backoff.longest_pause(self.counted_attempts()))
    }

    /// Finds out what became of a claim that's over, given the task's current record.
    #[boxed]
    pub(crate) async fn read_fate(&self, current: TaskRecord) -> Fate {
        let claimed = &self.detail.task;
        let expired = |is_dead| Fate::Lost {
            reason: LEASE_EXPIRED.to_owned(),
            is_dead,
        };

        // The backend hasn't noticed the expired lease yet.
        if current.token == Some(self.token()) {
            let may_be_last_crash = current.crashes + 1 >= limits::MAX_CRASHES;
            // If the backend can't say, it's better to leave out a failure than to report one that never happens.
            return expired(may_be_last_crash && self.confirm_death().await.unwrap_or(false));
        }

        let ClaimEnd { is_by_holder, record } = match self.find_end_in_log().await {
            Ok(Some(end)) => end,
            // The log can be missing, as after a backend switch. The current record then has to do, and it only shows
            // who ended the claim if the task is finished.
            Ok(None) | Err(_) => ClaimEnd {
                is_by_holder: current.status.is_final() && current.agent == claimed.agent,
                record: current,
            },
        };
        let reason = record.error.clone().unwrap_or_default();

        match record.status {
            TaskStatus::Cancelled => Fate::lost(reason),
            // Any request can be the one that notices an expired lease, including the holder's.
            status if record.crashes > claimed.crashes => expired(status == TaskStatus::Dead),
            _ if !is_by_holder => Fate::lost("it was taken away"),
            TaskStatus::Completed => Fate::Completed,
            TaskStatus::Failed => Fate::Failed(reason),
            _ if record.facts().is_parked() => Fate::Failed(reason),
            TaskStatus::Dead => Fate::Dead(reason),
            // The holder has left the task unfinished. A failure counts as an attempt, unlike a release or a snooze.
            _ if record.failed_attempts > claimed.failed_attempts => Fate::Retried(reason, self.max_retry_delay()),
            _ => Fate::Released(self.time_until(record.retry_at).await),
        }
    }

    /// Has the backend end the expired claim, and returns whether that has left the task dead. Only the backend knows if
    /// an expiry counts as a crash: it doesn't if the task had yet to restart, or if its worker was stopping.
    async fn confirm_death(&self) -> Result<bool> {
        self.client.connection().process_overdue_work().await?;

        let end = self.find_end_in_log().await?;
        Ok(end.is_some_and(|end| end.record.status == TaskStatus::Dead))
    }

    /// Returns how long it is until a time on the lease clock, or zero if there's none or the clock can't be read.
    async fn time_until(&self, at: Option<u64>) -> Duration {
        let Some(at) = at else { return Duration::ZERO };

        let now = async { self.client.store().await?.now().await };
        let left = now.await.map_or(0, |(_, clock)| at.saturating_sub(clock.now));
        Duration::from_millis(left)
    }

    /// Finds the event that ended the claim, which is the first change to the task after the last one that left it with
    /// this claim's token. Returns `None` if the log doesn't go back far enough.
    ///
    /// The log is read backwards, a page at a time, down to where the claim is known to have been valid.
    async fn find_end_in_log(&self) -> Result<Option<ClaimEnd>> {
        let store = self.client.store().await?;
        let last_valid_csn = self.last_valid_csn.load(Ordering::Relaxed);
        let mut last = store.state().await?.csn.0;
        // The oldest change seen so far. It's the answer once the search gets back to the time of the claim.
        let mut oldest_change = None;

        while last > last_valid_csn {
            let after = last.saturating_sub(EVENT_PAGE_SIZE).max(last_valid_csn);
            let mut events = store.events(Csn(after), (last - after) as usize).await?;

            // If the start of the page has been trimmed, the backend returns later events instead.
            let is_complete = events.first().is_some_and(|event| event.csn.0 == after + 1);
            events.retain(|event| event.csn.0 <= last);

            for event in events.iter().rev() {
                let Some(record) = self.record_after(event) else {
                    continue;
                };
                if record.token == Some(self.token()) {
                    return Ok(oldest_change);
                }

                let is_by_holder = HOLDER_VERBS.contains(&event.verb.as_str());
                oldest_change = Some(ClaimEnd { is_by_holder, record });
            }
            if !is_complete {
                return Ok(None);
            }
            last = after;
        }
        Ok(oldest_change)
    }

    /// Returns this task's record after an event, if the event changed it.
    fn record_after(&self, event: &Event) -> Option<TaskRecord> {
        let mut images = event.images.iter();
        let image = images.find(|image| image.table == Table::Task && image.key == self.short_id())?;
        // A deleted task's image is empty.
        decode(&image.record, &image.key).ok()
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::task::ClaimTask;

    use super::*;
    use crate::task::claim_for_worker;
    use crate::testing::TempWorkspace;

    const LEASE_MS: u64 = 3_600_000;

    #[tokio::test]
    async fn unnoticed_expiry_is_only_reported_as_fatal_if_the_task_dies_of_it() -> Result<()> {
        let ttl = Duration::from_millis(100 * LEASE_MS);
        let client = TempWorkspace::new()?.session("worker").ttl(ttl).await?;
        client.add_worker();
        let id = client.create_task("hangs").await?.key;

        // The third lease expires before the task has restarted, so it isn't a crash.
        for (restarts, is_dead) in [(true, false), (true, false), (false, false), (true, true)] {
            let mut request = ClaimTask::new(Vec::new());
            request.lease = Some(LEASE_MS);
            let task = claim_for_worker(&client, request, false).await?.expect("a ready task");
            if restarts {
                task.mark_restart().await?;
            }
            let (_, still_claimed) = task.check_claim().await?;
            client.connection().host().skip_time(LEASE_MS);

            let reason = LEASE_EXPIRED.to_owned();
            assert_eq!(task.read_fate(still_claimed).await, Fate::Lost { reason, is_dead });

            client.connection().process_overdue_work().await?;
            assert_eq!(client.task(&id).await?.task.status == TaskStatus::Dead, is_dead);
        }
        Ok(())
    }
}
