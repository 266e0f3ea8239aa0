//! Waits until a submission is at the head of the queue, and has it landed from there.

use std::time::{Duration, Instant};

use agentcoord_git::{CommitId, RepoPath};

use crate::batch::{Environment, Head, replay_on};
use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Lineage};
use crate::queue::Contents;
use crate::shared_checkout::SharedCheckout;
use crate::submission::{Event, State, Submission};

/// Every holder of the lock has limits of its own, but a person can also take it to pause the queue.
const MAX_QUEUE_WAIT: Duration = Duration::from_secs(24 * 3_600);
/// A queue that hasn't changed for this long isn't between two checks. It may have been paused.
const QUIET_PERIOD: Duration = Duration::from_millis(500);

/// Waits for the turn of a worker's `own` submission.
pub(super) struct Waiter<'a> {
    pub(super) environment: Environment<'a>,
    pub(super) own: &'a Submission,
}

impl Waiter<'_> {
    /// Returns the event that ends the submission, or `None` if its state has to be read again.
    pub(super) async fn land(&self) -> Result<Option<Event>> {
        let Self { environment, own } = *self;
        if !self.wait_for_precedence().await? {
            return Ok(None);
        }

        tracing::info!("waiting in the merge queue for {}", own.target.branch);
        // Whoever holds the target's lock is the head of the queue.
        let request = environment.client.lock_file(own.target.lock_name());
        let lock = tokio::select! {
            lock = request.intent(format!("land {}", own.branch)).wait(MAX_QUEUE_WAIT) => match lock {
                Err(agentcoord::Error::Held { .. }) => return Err(LandError::QueueStalled(own.target.branch.clone())),
                lock => lock?,
            },
            early = self.watch_while_waiting() => return early,
        };

        let head = Head {
            environment,
            lock: &lock,
            own,
        };
        let in_time = tokio::time::timeout(MAX_QUEUE_WAIT, head.land()).await;
        if let Err(error) = lock.release().await {
            tracing::info!("the queue's lock was no longer held: {error}");
        }

        let Ok(result) = in_time else {
            return Err(LandError::QueueStalled(own.target.branch.clone()));
        };
        match result {
            Err(LandError::EditsInTheWay { paths, .. }) => {
                self.wait_for_edits(&paths).await?;
                Ok(None)
            }
            other => other,
        }
    }

    /// Waits until the agents in the target's checkout have committed these files, or have stopped working there. Other
    /// branches can land in the meantime.
    async fn wait_for_edits(&self, paths: &[RepoPath]) -> Result<()> {
        let Self { environment, own } = *self;
        let queue = environment.context.queue;
        let mut changes = environment.feed.latest.clone();

        loop {
            let obstacle = self.describe_edits_in_the_way(paths).await?;
            queue.update_one(&own.id, |stored| stored.obstacle.clone_from(&obstacle))?;
            // Waiting in either case keeps a delivery that fails again at once from becoming a busy loop.
            drop(changes.changed().await);
            if obstacle.is_none() {
                return Ok(());
            }
        }
    }

    /// Describes the other agents' edits to these files, if they still hold up the submission.
    async fn describe_edits_in_the_way(&self, paths: &[RepoPath]) -> Result<Option<String>> {
        let context = self.environment.context;
        if !context.queue.get(&self.own.id)?.state.is_waiting() {
            return Ok(None);
        }
        let Some(shared) = SharedCheckout::find(context, self.own).await? else {
            return Ok(None);
        };

        match shared.ensure_can_follow(paths) {
            Ok(()) => Ok(None),
            Err(edits @ LandError::EditsInTheWay { .. }) => Ok(Some(edits.to_string())),
            Err(error) => Err(error),
        }
    }

    /// Waits for the submissions that this one is stacked on, and for those that have reserved its files. Returns false
    /// if it has stopped waiting in the meantime, as when it joins the batch of its base.
    async fn wait_for_precedence(&self) -> Result<bool> {
        let Self { environment, own } = *self;
        let LandContext { checkout, queue, .. } = environment.context;
        let mut changes = environment.feed.latest.clone();

        loop {
            let contents = queue.read()?;
            let Some(stored) = contents.find(&own.id).filter(|stored| stored.state.is_waiting()) else {
                return Ok(false);
            };

            let reservation = contents.find_reservation(&checkout.git, own)?;
            if reservation != stored.obstacle {
                queue.update_one(&own.id, |stored| stored.obstacle.clone_from(&reservation))?;
            }

            if reservation.is_none() && !self.has_base_ahead(&contents) {
                return Ok(true);
            }
            drop(changes.changed().await);
        }
    }

    /// Returns whether a submission that this one is stacked on is still on its way. Only those that are ahead of it in
    /// the queue count, so that two submissions can never wait for each other.
    fn has_base_ahead(&self, contents: &Contents) -> bool {
        let Self { environment, own } = *self;
        let latest_bases = own.bases.iter().filter_map(|base| contents.find_latest(base));
        let base_ids: Vec<_> = latest_bases.map(|base| &base.id).collect();

        let mut ahead = contents.submissions.iter().take_while(|other| other.id != own.id);
        ahead.any(|other| base_ids.contains(&&other.id) && environment.context.queue.is_active(other))
    }

    /// Watches the queue and the target, so that the agent hears of an outcome without waiting for its turn.
    ///
    /// Resolves to an event if the target has moved in a way that ends the submission, as when it now conflicts.
    /// Resolves to `None` if another process has already given it an outcome.
    async fn watch_while_waiting(&self) -> Result<Option<Event>> {
        let Self { environment, own } = *self;
        let git = &environment.context.checkout.git;
        let mut changes = environment.feed.latest.clone();
        let mut contents = changes.borrow().clone();
        let mut changed_at = Instant::now();
        let mut seen_tips: Vec<CommitId> = Vec::new();

        loop {
            drop(changes.changed().await);
            let latest = environment.context.queue.read()?;
            if latest != contents {
                contents = latest;
                changed_at = Instant::now();
            }

            match contents.find(&own.id).map(|stored| &stored.state) {
                // The head of the queue has just replayed it.
                Some(State::Checking { .. }) => continue,
                Some(state) if state.is_open() => {}
                _ => return Ok(None),
            }

            // Between two checks, the whole queue waits for the head's calls to git, so don't compete with those.
            let is_running = |one: &Submission| matches!(one.state, State::Checking { since: Some(_), .. });
            let is_between_checks = changed_at.elapsed() < QUIET_PERIOD && !contents.submissions.iter().any(is_running);
            if is_between_checks {
                continue;
            }

            let tips = own.target.tips(git)?;
            if tips == seen_tips {
                continue;
            }
            let may_be_affected = self.may_be_affected(&seen_tips, &tips)?;
            seen_tips = tips;

            if may_be_affected && let Some(event) = self.find_early_outcome()? {
                return Ok(Some(event));
            }
        }
    }

    /// Returns the event that ends the submission if it has landed already, or can't be replayed on the target any
    /// more.
    fn find_early_outcome(&self) -> Result<Option<Event>> {
        let Self { environment, own } = *self;
        let git = &environment.context.checkout.git;
        if let Some(landing) = own.find_landing(git)? {
            return Ok(Some(landing));
        }

        // The local and the remote branch can disagree for a moment. The head of the queue reports it if that lasts.
        let Ok(state) = own.target.state(git) else {
            return Ok(None);
        };
        let records = LandedCommits::load(git)?;
        let upstream = own.target.upstream(git)?;
        let replayed = replay_on(environment.context, own, &state.base, &records, upstream.as_ref())?;
        // A replay that can't go ahead yields the event that says why. One that works leaves the submission waiting.
        Ok(replayed.break_value())
    }

    /// Returns whether a move of the target is likely to matter. Replaying every waiting branch after every landing
    /// would take longer than the checks in a long queue, and the head of the queue finds whatever this misses.
    fn may_be_affected(&self, old_tips: &[CommitId], new_tips: &[CommitId]) -> Result<bool> {
        // The last tip is the remote's, if there is one. The first time, there are no old tips, so compare the target
        // with where the branch started.
        let old = old_tips.last().or(self.own.start.as_ref());
        let (Some(old), Some(new)) = (old, new_tips.last()) else {
            return Ok(true);
        };

        let checkout = self.environment.context.checkout;
        let own = self.own;
        let changed_on_target = checkout.git.changed_paths(old, new)?;
        let changed_on_branch = own.changed_paths(&checkout.git)?;
        let could_conflict = changed_on_branch.iter().any(|path| changed_on_target.contains(path));
        let is_stacked = !own.bases.is_empty();
        if could_conflict || is_stacked {
            return Ok(true);
        }

        // The agent may have rewritten or reset the branch since it was submitted.
        Ok(own.lineage(checkout)? != Lineage::Kept)
    }
}
