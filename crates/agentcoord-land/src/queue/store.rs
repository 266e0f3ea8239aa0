//! The queue's files, in `agentcoord/land/` in the shared git directory.
//!
//! - `submissions.json` is the state. It's replaced atomically, under a lock on `submissions.lock`.
//! - `changes` is written to after each change, to wake the workers.
//! - `check-durations` caches how long recent checks took, and `check-outputs` which ignored files one wrote.
//! - `branches/ID/` has the files of one submission: the lock that shows its worker is alive, and its logs.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord::backend::state_file::MemoizedFile;
use agentcoord::core::ids::Id;
use agentcoord_git::{Checkout, raw_path};
use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};
use serde::{Deserialize, Serialize};

use crate::error::{LandError, Result};
use crate::submission::{Event, Seen, State, Submission};

/// How many results of checks are remembered.
const MAX_RESULTS: usize = 100;
/// How many submissions are remembered once they've landed, or been replaced or withdrawn.
const MAX_FINISHED: usize = 100;
/// How long a failure is remembered if nobody deals with it. Its commits stay pinned even after that.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(30 * 24 * 3_600);

/// The state is only ever locked for a moment, and a worktree for as long as a fetch takes.
const LOCK_WAIT: Duration = Duration::from_secs(120);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);

const STATE_FILE: &str = "submissions.json";

/// Everything in `submissions.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Contents {
    /// In the order of the queue.
    pub(crate) submissions: Vec<Submission>,
    /// Messages about checkouts that are being detached. They're stored first, so that a kill can't lose them.
    pub(crate) notices: Vec<Notice>,
    /// Each target that fails its check, with the thread that says so.
    pub(crate) broken_targets: Vec<(String, String)>,
    /// The key of each check that passed, newest last. Earlier releases also stored failures, with `false`.
    pub(super) results: Vec<(String, bool)>,
}

/// A message for whoever works in the checkout at `root`, which a landing on `target` is leaving behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) target: String,
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    pub(crate) message: String,
}

impl Contents {
    pub(crate) fn find(&self, id: &Id) -> Option<&Submission> {
        self.submissions.iter().find(|submission| submission.id == *id)
    }

    pub(crate) fn find_mut(&mut self, id: &Id) -> Option<&mut Submission> {
        self.submissions.iter_mut().find(|submission| submission.id == *id)
    }

    /// Finds a submission, or the latest one that has taken its place.
    pub(crate) fn find_latest(&self, id: &Id) -> Option<&Submission> {
        let submission = self.find(id)?;
        match &submission.state {
            State::Replaced { by } => self.find_latest(by),
            _ => Some(submission),
        }
    }

    /// Applies an event to a submission. Returns false if it comes too late.
    pub(crate) fn apply(&mut self, id: &Id, event: Event) -> bool {
        self.find_mut(id).is_some_and(|submission| submission.apply(event))
    }

    /// Returns whether a check is known to pass. A failure may be a flake, so it's never taken as known.
    pub(crate) fn has_passed(&self, key: &str) -> bool {
        self.results
            .iter()
            .any(|(known, has_passed)| known == key && *has_passed)
    }

    pub(crate) fn record_pass(&mut self, key: String) {
        self.results.push((key, true));
        self.results.drain(..self.results.len().saturating_sub(MAX_RESULTS));
    }
}

/// A repository's merge queue.
#[derive(Clone, Debug)]
pub struct Queue {
    pub(super) dir: PathBuf,
    state: Arc<MemoizedFile<Contents>>,
}

impl Queue {
    pub(super) fn in_dir(dir: PathBuf) -> Self {
        let state = Arc::new(MemoizedFile::new(dir.join(STATE_FILE)));
        Self { dir, state }
    }

    /// Lists the submissions in the order of the queue, including those that have an outcome.
    pub fn submissions(&self) -> Result<Vec<Submission>> {
        Ok(self.read()?.submissions.clone())
    }

    /// Returns whether anything has ever been submitted.
    pub fn has_been_used(&self) -> bool {
        self.dir.join(STATE_FILE).exists()
    }

    /// Returns the directory that has its files.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Reads a submission.
    pub fn get(&self, id: &Id) -> Result<Submission> {
        let submission = self.read()?.find(id).cloned();
        submission.ok_or_else(|| LandError::NotQueued(id.to_string()))
    }

    /// Keeps other commands from submitting from a worktree or switching its branch, until the lock is dropped.
    pub fn lock_worktree(checkout: &Checkout) -> Result<LockFile> {
        lock_file(&checkout.private_dir("")?.join("land.lock"))
    }

    /// Records that an outcome has been shown.
    pub fn mark_seen(&self, id: &Id) -> Result<()> {
        self.update_one(id, |submission| submission.seen = Seen::Shown)
    }

    /// Has an outcome announced again, because it wasn't shown after all.
    pub fn mark_unseen(&self, id: &Id) -> Result<()> {
        self.update_one(id, |submission| submission.seen = Seen::Nothing)
    }

    /// Creates an empty file for the log of a submission's worker.
    pub fn create_worker_log(&self, id: &Id) -> Result<File> {
        let path = self.worker_log(id);
        let created = files::create_private_directories(&self.dir_of(id)).and_then(|()| File::create(&path));
        created.map_err(LandError::io("create", &path))
    }

    /// Returns the path of that log.
    pub fn worker_log(&self, id: &Id) -> PathBuf {
        self.dir_of(id).join("worker.log")
    }

    pub(crate) fn check_log(&self, id: &Id, key: &str) -> PathBuf {
        self.dir_of(id).join(format!("check-{}.log", &key[..8]))
    }

    pub(crate) fn read(&self) -> Result<Arc<Contents>> {
        Ok(self.state.read()?)
    }

    /// Changes the state. Every other landing waits in the meantime, so `change` must be quick.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Contents) -> T) -> Result<T> {
        let _lock = lock_file(&self.dir.join("submissions.lock"))?;

        let before = self.read()?;
        let mut contents = Contents::clone(&before);
        let result = change(&mut contents);
        if contents != *before {
            self.state.write(contents)?;
            self.wake_workers();
        }
        Ok(result)
    }

    pub(crate) fn update_one(&self, id: &Id, change: impl FnOnce(&mut Submission)) -> Result<()> {
        self.update(|contents| contents.find_mut(id).map(change)).map(drop)
    }

    /// Applies an event to a submission. Returns false if it comes too late.
    pub(crate) fn apply(&self, id: &Id, event: Event) -> Result<bool> {
        self.update(|contents| contents.apply(id, event))
    }

    /// Forgets old submissions, along with their logs. Failures and open pull requests are forgotten by age, and the
    /// other settled ones by number, oldest first. Those that an open submission is stacked on stay.
    pub(crate) fn prune(&self, contents: &mut Contents) {
        let open = contents.submissions.iter().filter(|one| one.state.is_open());
        let bases: Vec<Id> = open.flat_map(|one| one.bases.clone()).collect();
        let is_finished =
            |one: &Submission| one.is_settled && !one.state.is_failed() && one.open_pull_request().is_none();
        let finished = contents.submissions.iter().filter(|one| is_finished(one)).count();
        let mut excess = finished.saturating_sub(MAX_FINISHED);

        contents.submissions.retain(|one| {
            let is_old = if is_finished(one) {
                excess > 0
            } else {
                one.is_settled && one.queued_at.elapsed().is_ok_and(|age| age > MAX_FAILURE_AGE)
            };
            if !is_old || bases.contains(&one.id) {
                return true;
            }

            excess = excess.saturating_sub(1);
            // Logs that can't be removed do no harm.
            drop(std::fs::remove_dir_all(self.dir_of(&one.id)));
            false
        });
    }

    pub(crate) fn dir_of(&self, id: &Id) -> PathBuf {
        self.dir.join("branches").join(&id.as_str()[..16])
    }

    pub(super) fn changes_file(&self) -> PathBuf {
        self.dir.join("changes")
    }

    fn wake_workers(&self) {
        // A failed write only causes a delay, because workers also look at the state every second.
        drop(std::fs::write(self.changes_file(), "\n"));
    }
}

/// Locks a file, creating it if necessary. The wait is limited, since the holder may have been stopped.
pub(super) fn lock_file(path: &Path) -> Result<LockFile> {
    let lock = || {
        files::create_private_directories(path.parent().unwrap_or(path))?;
        let file = LockFile::open(|| File::options().append(true).read(true).create(true).open(path))?;
        let started = Instant::now();
        loop {
            match locks::try_lock(&file) {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) if started.elapsed() < LOCK_WAIT => {
                    std::thread::sleep(LOCK_POLL_INTERVAL);
                }
                Err(TryLockError::WouldBlock) => return Err(std::io::Error::other("another landing is holding it")),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
    };
    lock().map_err(LandError::io("lock", path))
}
