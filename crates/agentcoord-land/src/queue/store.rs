//! The queue's files, in `agentcoord/land/` in the shared git directory.
//!
//! - `queue.json` is the state. It's replaced atomically, under a lock on `queue.lock`.
//! - `check-durations` caches how long recent checks took.
//! - `handoffs.json` has the [landings that run in the background](super::handoff).
//! - `branches/HASH/` has the files of one branch: the lock that shows its worker is alive, the worker's log, the marker
//!   that cancels it, and the logs of its checks.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use agentcoord::core::ids::Id;
use agentcoord_check::digest;
use agentcoord_git::{raw_path, state_file};
use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};
use serde::{Deserialize, Serialize};

use super::entry::{Entry, Outcome};
use super::estimate::{estimate_wait, record_duration, typical_duration};
use crate::error::{LandError, Result};

const MAX_PASSES: usize = 100;
const MAX_FINISHED_ENTRIES: usize = 50;
/// The state is only ever locked for a moment, so a longer wait means that its holder is stopped.
pub(super) const STATE_LOCK_WAIT: Duration = Duration::from_secs(60);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    /// In the order they were queued.
    pub(crate) entries: Vec<Entry>,
    pub(crate) running: Vec<RunningCheck>,
    /// Messages about checkouts that are being detached. They're stored first, so that a kill can't lose them.
    pub(crate) notices: Vec<Notice>,
    /// Counts the attempts to move a target, so that waiting workers know when to look at theirs.
    pub(crate) deliveries: u64,
    /// The keys of the checks that passed, oldest first.
    passes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) target: String,
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    pub(crate) message: String,
}

/// A check that's running, as long as the worker of its first branch is alive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunningCheck {
    pub(crate) branches: Vec<String>,
    pub(crate) since: SystemTime,
    /// False while it waits for a build slot.
    pub(crate) has_slot: bool,
}

impl State {
    pub(crate) fn entry_mut(&mut self, id: &Id) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.id == *id)
    }

    pub(crate) fn has_passed(&self, key: &str) -> bool {
        self.passes.iter().any(|passed| passed == key)
    }

    pub(crate) fn record_pass(&mut self, key: String) {
        self.passes.push(key);
        self.passes.drain(..self.passes.len().saturating_sub(MAX_PASSES));
    }

    pub(crate) fn clear_running(&mut self, head: &str) {
        self.running
            .retain(|check| check.branches.first().is_some_and(|branch| branch != head));
    }
}

/// Where a branch is in the queue for its target.
#[derive(Clone, Debug, Default)]
pub struct Position {
    /// The branches in front of it.
    pub ahead: Vec<String>,
    /// The branches that are being checked, and for how long they have been.
    pub checking: Option<(Vec<String>, Duration)>,
    /// Whether the next check is waiting for a build slot.
    pub is_waiting_for_slot: bool,
    /// Roughly how much longer it will take to land, if recent checks give a basis for that.
    pub estimated_wait: Option<Duration>,
}

/// Shows that a branch's worker is alive, until it's dropped or the process dies.
#[derive(Debug)]
pub struct WorkerLock {
    _file: LockFile,
}

/// A repository's merge queue.
#[derive(Clone, Debug)]
pub struct Queue {
    pub(super) dir: PathBuf,
}

impl Queue {
    pub(super) fn in_git_dir(common_dir: &Path) -> Self {
        Self {
            dir: common_dir.join("agentcoord/land"),
        }
    }

    /// Lists the entries in the order they were queued, including those that have finished.
    pub fn entries(&self) -> Result<Vec<Entry>> {
        Ok(self.read()?.entries)
    }

    /// Finds a branch's latest entry.
    pub fn find(&self, branch: &str) -> Result<Option<Entry>> {
        Ok(self.entries()?.into_iter().find(|entry| entry.branch == branch))
    }

    /// Adds an entry at the back, replacing the branch's previous one. The branch must have no worker.
    pub fn submit(&self, entry: &Entry) -> Result<()> {
        self.remove(&entry.branch)?;
        let dir = self.branch_dir(&entry.branch);
        files::create_private_directories(&dir).map_err(LandError::io("create", &dir))?;

        let finished = self.update(|state| {
            state.entries.push(entry.clone());
            state
                .entries
                .iter()
                .filter(|entry| entry.is_reported)
                .map(|entry| entry.branch.clone())
                .collect::<Vec<_>>()
        })?;
        for branch in finished.iter().rev().skip(MAX_FINISHED_ENTRIES) {
            self.remove_if(branch, |entry| entry.is_reported)?;
        }
        Ok(())
    }

    /// Stores how a landing ended.
    pub fn finish(&self, id: &Id, outcome: Outcome, completed_task: Option<String>, notes: Vec<String>) -> Result<()> {
        self.update_entry(id, |entry| {
            entry.outcome = Some(outcome);
            entry.completed_task = completed_task;
            entry.notes.extend(notes);
        })
    }

    /// Sets the task that an entry completes once it has landed.
    pub fn set_task(&self, id: &Id, task: String) -> Result<()> {
        self.update_entry(id, |entry| entry.options.task = Some(task))
    }

    /// Records that the agent has seen an outcome.
    pub fn mark_reported(&self, id: &Id) -> Result<()> {
        self.update_entry(id, |entry| entry.is_reported = true)
    }

    /// Undoes [`mark_reported`](Self::mark_reported), if the outcome wasn't shown after all.
    pub fn mark_unreported(&self, id: &Id) -> Result<()> {
        self.update_entry(id, |entry| entry.is_reported = false)
    }

    /// Asks a branch's worker to stop. It does so promptly, unless the target is already being moved for it.
    pub fn request_cancel(&self, branch: &str) -> Result<()> {
        let marker = self.cancel_marker(branch);
        std::fs::write(&marker, "").map_err(LandError::io("create", &marker))
    }

    /// Marks this process as a branch's worker.
    pub fn lock_worker(&self, branch: &str) -> Result<WorkerLock> {
        Ok(WorkerLock {
            _file: lock_file(&self.branch_dir(branch).join("worker.lock"), STATE_LOCK_WAIT)?,
        })
    }

    /// Returns whether a branch has a live worker.
    pub fn has_worker(&self, branch: &str) -> bool {
        let lock = LockFile::open(|| File::open(self.branch_dir(branch).join("worker.lock")));
        lock.is_ok_and(|file| matches!(locks::try_lock_shared(&file), Err(TryLockError::WouldBlock)))
    }

    /// Returns whether an entry is still on its way.
    pub fn is_active(&self, entry: &Entry) -> bool {
        entry.outcome.is_none() && self.has_worker(&entry.branch)
    }

    /// Returns the file for the log of a branch's worker.
    pub fn worker_log(&self, branch: &str) -> PathBuf {
        self.branch_dir(branch).join("worker.log")
    }

    /// Finds where an entry is among those for the same target.
    pub fn position(&self, entry: &Entry) -> Result<Position> {
        let state = self.read()?;
        let rivals = state
            .entries
            .iter()
            .filter(|other| other.target.branch == entry.target.branch);
        let active: Vec<&Entry> = rivals.filter(|other| self.is_active(other)).collect();

        let is_live = |check: &&RunningCheck| active.iter().any(|other| check.branches.first() == Some(&other.branch));
        let running = state.running.iter().find(is_live);
        let is_waiting_for_slot = running.is_some_and(|check| !check.has_slot);
        let checking = running
            .filter(|check| check.has_slot)
            .map(|check| (check.branches.clone(), check.since.elapsed().unwrap_or_default()));

        // There's no telling when a build slot will be free.
        let estimated_wait = typical_duration(&self.dir, &entry.target.branch)
            .filter(|_| !is_waiting_for_slot)
            .and_then(|typical| estimate_wait(&entry.branch, &active, checking.as_ref(), typical));

        let ahead = active.iter().take_while(|other| other.branch != entry.branch);
        Ok(Position {
            ahead: ahead.map(|other| other.branch.clone()).collect(),
            checking,
            is_waiting_for_slot,
            estimated_wait,
        })
    }

    /// Remembers how long a check for `target` took to pass, for later estimates.
    pub(crate) fn record_check_duration(&self, target: &str, duration: Duration) {
        record_duration(&self.dir, target, duration);
    }

    /// Forgets a branch's entry, along with its logs. The branch must have no worker.
    pub(crate) fn remove(&self, branch: &str) -> Result<()> {
        self.remove_if(branch, |_| true)
    }

    fn remove_if(&self, branch: &str, may_remove: impl Fn(&Entry) -> bool) -> Result<()> {
        self.update(|state| {
            state
                .entries
                .retain(|entry| entry.branch != branch || !may_remove(entry));
            if state.entries.iter().any(|entry| entry.branch == branch) {
                return Ok(());
            }

            state.clear_running(branch);
            state_file::remove(&self.cancel_marker(branch))?;
            // Logs that can't be removed now are overwritten later.
            drop(std::fs::remove_dir_all(self.branch_dir(branch)));
            Ok(())
        })?
    }

    pub(crate) fn cancel_marker(&self, branch: &str) -> PathBuf {
        self.branch_dir(branch).join("cancelled")
    }

    pub(crate) fn check_log(&self, branch: &str, key: &str) -> PathBuf {
        self.branch_dir(branch).join(format!("check-{}.log", &key[..8]))
    }

    pub(crate) fn read(&self) -> Result<State> {
        Ok(state_file::read(&self.dir.join("queue.json"))?.unwrap_or_default())
    }

    /// Changes the state. Every other landing waits in the meantime, so `change` must be quick.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> Result<T> {
        let _lock = lock_file(&self.dir.join("queue.lock"), STATE_LOCK_WAIT)?;

        let before = self.read()?;
        let mut state = before.clone();
        let result = change(&mut state);
        if state != before {
            state_file::write(&self.dir.join("queue.json"), &state)?;
        }
        Ok(result)
    }

    pub(crate) fn update_entry(&self, id: &Id, change: impl FnOnce(&mut Entry)) -> Result<()> {
        self.update(|state| state.entry_mut(id).map(change)).map(drop)
    }

    fn branch_dir(&self, branch: &str) -> PathBuf {
        self.dir.join("branches").join(&digest([branch])[..16])
    }
}

/// Locks a file, creating it if necessary.
pub(super) fn lock_file(path: &Path, max_wait: Duration) -> Result<LockFile> {
    let lock = || {
        files::create_private_directories(path.parent().unwrap_or(path))?;
        let file = LockFile::open(|| File::options().append(true).read(true).create(true).open(path))?;
        let started = Instant::now();
        loop {
            match locks::try_lock(&file) {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) if started.elapsed() < max_wait => std::thread::sleep(LOCK_POLL_INTERVAL),
                Err(TryLockError::WouldBlock) => return Err(std::io::Error::other("another landing is holding it")),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
    };
    lock().map_err(LandError::io("lock", path))
}
