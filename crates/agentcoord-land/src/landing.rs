//! One branch's way through the queue, from waiting for the lock to tidying up.

use std::time::{Duration, Instant};

use agentcoord_git::{Checkout, CommitId, Interrupt, Mode, RepoPath, branch_ref, summarize_paths};

use crate::auto_merge::warn_of_moved_entries;
use crate::background::stacking::{ensure_own_commits, find_bases};
use crate::batch::{Environment, Head};
use crate::deliver::{INQUIRY_LIMIT, follow};
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Replay, Series, replay};
use crate::queue::{Entry, Outcome};

/// Every holder of the lock has limits of its own, but a person can also take it to pause the queue.
const MAX_QUEUE_WAIT: Duration = Duration::from_secs(24 * 3_600);
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a waiting branch asks git whether a person has moved the target. It hears of other landings sooner.
const CONFLICT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Moves a branch that has landed in the background to the commit that it landed as, unless that could lose something.
/// Only call this while the agent is waiting, since it updates the worktree.
pub fn catch_up_branch(checkout: &Checkout, entry: &Entry, landed: &CommitId) -> Result<()> {
    // The agent is expected to have moved on, so a branch that stays needs no explanation.
    follow(checkout, &entry.branch, [&entry.tip, landed]).map(drop)
}

/// Lands one entry. Its process must hold the entry's [`WorkerLock`](crate::WorkerLock).
pub struct Landing<'a> {
    environment: Environment<'a>,
    entry: &'a Entry,
    interrupt: Interrupt,
}

impl<'a> Landing<'a> {
    /// Prepares to land an entry. [`Queue::request_cancel`](crate::Queue::request_cancel) stops it, from any process.
    pub fn new(environment: Environment<'a>, entry: &'a Entry) -> Self {
        let marker = environment.queue.cancel_marker(&entry.branch);
        Self {
            environment,
            entry,
            interrupt: Interrupt::new(environment.time_limit, move || marker.exists()),
        }
    }

    /// Lands the entry, and returns the outcome for the caller to store with [`Queue::finish`](crate::Queue::finish).
    pub async fn run(&self) -> Result<Outcome> {
        let Environment { checkout, queue, .. } = self.environment;
        queue.update_entry(&self.entry.id, |entry| entry.process = std::process::id())?;

        let result = self.wait_and_land().await;

        // Another worker may be landing this branch right now, whatever we think has become of it. So git has the last
        // word, once that can no longer change.
        self.withdraw().await?;
        if queue.find(&self.entry.branch)?.is_some_and(|entry| entry.is_in_doubt()) {
            self.entry.fetch_target(checkout, &Interrupt::after(INQUIRY_LIMIT))?;
        }
        if let Some(commit) = self.entry.find_landed(&checkout.git)? {
            let notes = self.tidy_up(&commit);
            queue.update_entry(&self.entry.id, |entry| entry.notes.extend(notes))?;
            let seconds = self.entry.queued_at.elapsed().unwrap_or_default().as_secs();
            return Ok(Outcome::Landed { commit, seconds });
        }

        match result {
            Ok(Some(outcome)) => Ok(outcome),
            // It had landed, and someone has already taken it off again.
            Ok(None) => Err(LandError::TargetKeepsMoving(self.entry.target.branch.clone())),
            Err(error) if error.is_cancellation() => Ok(Outcome::Cancelled),
            Err(error) => Err(error),
        }
    }

    /// Lists the files that the entry's commits change, except those that the agent has changed again in `worktree`.
    pub fn finished_paths(&self, worktree: &Checkout, landed: &CommitId) -> Result<Vec<RepoPath>> {
        let unfinished = self.unfinished_paths(worktree, landed)?;

        let mut paths = self.changed_paths(landed)?;
        paths.retain(|path| !unfinished.contains(path));
        Ok(paths)
    }

    /// Lists the files with changes that are uncommitted, or in commits other than the ones that landed.
    fn unfinished_paths(&self, worktree: &Checkout, landed: &CommitId) -> Result<Vec<RepoPath>> {
        if !worktree.is_reachable() {
            return Ok(Vec::new());
        }

        let git = &worktree.git;
        let head = git.resolve_head()?;
        let mut paths = git.uncommitted_files(&[])?;

        // The agent may have continued on this branch, or started another one before or after the landing.
        let tip = &self.entry.tip;
        let start = if git.is_ancestor(tip, &head)? && !git.is_ancestor(landed, &head)? {
            tip
        } else {
            landed
        };
        if let Some(fork) = git.merge_base(start, &head)?.filter(|fork| *fork != head) {
            paths.extend(git.changed_paths(fork, &head)?);
        }
        Ok(paths)
    }

    /// Lists the files that the entry's commits change.
    fn changed_paths(&self, landed: &CommitId) -> Result<Vec<RepoPath>> {
        let git = &self.environment.checkout.git;
        Ok(git.changed_paths(self.start_of_branch(landed)?, &self.entry.tip)?)
    }

    /// Returns `None` if the branch has landed.
    async fn wait_and_land(&self) -> Result<Option<Outcome>> {
        let Entry { branch, target, .. } = self.entry;
        self.wait_for_bases().await?;
        let request = self.environment.client.lock_file(target.lock_name());

        tracing::info!("waiting in the merge queue for {}", target.branch);
        let lock = tokio::select! {
            lock = request.intent(format!("land {branch}")).wait(MAX_QUEUE_WAIT) => match lock {
                Err(agentcoord::Error::Held { .. }) => return Err(LandError::QueueStalled(target.branch.clone())),
                lock => lock?,
            },
            early = self.watch_while_waiting() => return early,
        };

        let result = Head {
            environment: self.environment,
            lock: &lock,
            interrupt: &self.interrupt,
        }
        .land(self.entry)
        .await;
        if let Err(error) = lock.release().await {
            tracing::info!("the queue's lock was no longer held: {error}");
        }
        result
    }

    /// Waits for the handed-off branches that this one is on top of. Meanwhile, it can still join their batch.
    async fn wait_for_bases(&self) -> Result<()> {
        let Environment { checkout, queue, .. } = self.environment;
        let bases = find_bases(&checkout.git, queue, self.entry)?;
        let is_carrier = |entry: &Entry| bases.iter().any(|base| base.carrier == entry.id);

        // Only waiting for those ahead rules out a deadlock.
        loop {
            let entries = queue.entries()?;
            let mut ahead = entries.iter().take_while(|entry| entry.id != self.entry.id);
            if !ahead.any(|entry| is_carrier(entry) && queue.is_active(entry)) {
                return Ok(());
            }
            if self.interrupt.is_cancelled() {
                return Err(LandError::Cancelled);
            }
            tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
        }
    }

    /// Resolves if there's no more point in waiting, so that the agent doesn't hear of it only at the head of the queue.
    async fn watch_while_waiting(&self) -> Result<Option<Outcome>> {
        let Environment { checkout, queue, .. } = self.environment;
        let git = &checkout.git;
        let Entry {
            branch,
            tip,
            target,
            options,
            ..
        } = self.entry;
        let mut seen = Vec::new();
        let mut deliveries = queue.read()?.deliveries;

        loop {
            let started = Instant::now();
            while started.elapsed() < CONFLICT_POLL_INTERVAL {
                if self.interrupt.is_cancelled() {
                    return Err(LandError::Cancelled);
                }
                let known = std::mem::replace(&mut deliveries, queue.read()?.deliveries);
                if deliveries != known {
                    break;
                }
                tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
            }

            let tips = target.tips(git)?;
            if tips == seen {
                continue;
            }
            seen = tips;

            if self.entry.find_landed(git)?.is_some() {
                return Ok(None);
            }
            // The local and the remote branch can disagree for a moment. The head of the queue reports it if that lasts.
            let Ok(state) = target.state(git) else { continue };
            let series = Series::find(
                git,
                &LandedCommits::load(git)?,
                tip,
                &state.base,
                target.upstream(git)?.as_ref(),
            )?;
            ensure_own_commits(queue, self.entry, &series)?;
            if let Replay::Conflict(paths) = replay(checkout, &series, branch, options.is_squashed, options.auto_merge)?
            {
                return Ok(Some(Outcome::Conflict(paths)));
            }
        }
    }

    /// Keeps the entry out of new batches, and waits for a delivery that it's already part of. That delivery has limits
    /// of its own, and we notice if its worker dies.
    async fn withdraw(&self) -> Result<()> {
        let queue = self.environment.queue;
        queue.request_cancel(&self.entry.branch)?;

        loop {
            // Reading under the lock orders this after any delivery that hasn't seen the marker.
            let deliverer = queue.update(|state| {
                let branch = state.entry_mut(&self.entry.id)?.delivered_by.clone()?;
                state
                    .entries
                    .iter()
                    .find(|entry| entry.branch == branch && entry.id != self.entry.id)
                    .cloned()
            })?;
            if !deliverer.is_some_and(|entry| queue.is_active(&entry)) {
                return Ok(());
            }
            tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
        }
    }

    /// Moves the branch to what it landed as. The change is on the target by now, so problems only become notes.
    fn tidy_up(&self, landed: &CommitId) -> Vec<String> {
        let checkout = self.environment.checkout;
        let Entry { branch, tip, .. } = self.entry;

        let mut notes = self.review(landed).unwrap_or_else(|error| vec![error.to_string()]);
        if let Some(why) = self.move_branch(landed).unwrap_or_else(|error| Some(error.to_string())) {
            notes.push(format!(
                "{branch} wasn't moved to the commit that landed, because {why}. You can keep working there; only what's \
                 new since {} will land next time",
                tip.short()
            ));
        }

        if let Err(error) = LandedCommits::load(&checkout.git).and_then(|records| records.prune(&checkout.git)) {
            tracing::info!("old records of landed commits weren't pruned: {error}");
        }
        notes
    }

    /// Returns why the branch had to stay where it is, if the agent would expect it to move.
    fn move_branch(&self, landed: &CommitId) -> Result<Option<String>> {
        let Environment { checkout, queue, .. } = self.environment;
        let Entry { id, branch, tip, .. } = self.entry;
        let Some(handoff) = queue.find_handoff(id)? else {
            return follow(checkout, branch, [tip, landed]);
        };

        // The agent is at work, and could be switching to its branch or editing its files right now. So nothing of its
        // own changes, and only a branch that we created goes away.
        if handoff.is_snapshot
            && checkout.git.find_commit(&branch_ref(branch))?.as_ref() == Some(tip)
            && checkout.checkouts_of(branch)?.is_empty()
        {
            checkout.git.update_refs([(branch_ref(branch), None)])?;
        }
        Ok(None)
    }

    /// Points out how what landed differs from the branch in ways that no check would notice.
    fn review(&self, landed: &CommitId) -> Result<Vec<String>> {
        let git = &self.environment.checkout.git;
        let tip = &self.entry.tip;
        let mut differing = if tip == landed {
            Vec::new()
        } else {
            git.changed_paths(tip, landed)?
        };
        if differing.is_empty() {
            return Ok(Vec::new());
        }

        let mut notes = Vec::new();
        if git.find_object(landed, &RepoPath::new(".gitmodules"))?.is_some() {
            let submodules = git
                .list_tree(landed)?
                .into_iter()
                .filter(|entry| entry.mode == Mode::Submodule);
            let moved: Vec<RepoPath> = submodules
                .map(|entry| entry.path)
                .filter(|path| differing.contains(path))
                .collect();
            if !moved.is_empty() {
                notes.push(format!(
                    "these submodules have moved, so run `git submodule update`: {}",
                    summarize_paths(&moved)
                ));
            }
        }

        let own = self.changed_paths(landed)?;
        differing.retain(|path| own.contains(path));
        notes.extend(warn_of_moved_entries(
            git,
            &differing,
            [&self.start_of_branch(landed)?, tip, landed],
        ));
        Ok(notes)
    }

    fn start_of_branch(&self, landed: &CommitId) -> Result<CommitId> {
        match &self.entry.start {
            Some(start) => Ok(start.clone()),
            None => self
                .environment
                .checkout
                .git
                .merge_base(&self.entry.tip, landed)?
                .ok_or(LandError::UnrelatedHistory),
        }
    }
}
