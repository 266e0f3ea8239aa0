//! Waits for changes to reach the disk.
//!
//! Commits and journals never sync, so nobody holds a lock that writers need while the disk is busy. A caller waits
//! here afterwards instead. The log is ordered, so one sync covers every earlier change, whichever process made it. The
//! process that holds the sync lock syncs for all of them, and publishes how far it got as a watermark.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, SendError, Sender};
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::op::{Call, Verb, decode};
use agentcoord_core::task::TurnTasks;
use agentcoord_core::{Error, Result};
use agentcoord_system::locks::{self, LockFile};
use tokio::sync::oneshot;

use crate::error::Fault;
use crate::ipc::watermarks::{Watermark, Watermarks};
use crate::layout::Files;
use crate::namespace::Namespace;
use crate::open;
use crate::sqlite::connection::Durability;
use crate::sqlite::database::Database;

/// The shortest pause between two looks at another process's sync. It grows with the time that the sync has taken.
const MIN_POLL_INTERVAL: Duration = Duration::from_micros(100);
/// How long a process waits for others to sync. After that it syncs without the lock, whose holder may be suspended.
const MAX_LOCK_WAIT: Duration = Duration::from_millis(250);

/// Returns whether a verb's changes have to survive a power failure.
pub(crate) fn must_survive(verb: &str) -> bool {
    // What a process holds dies with the machine, and the rest of these are notes or upkeep that's simply done again.
    let is_disposable = matches!(
        verb.split_once('/').unwrap_or_default(),
        ("agent" | "lock" | "limiter" | "request", _)
            | ("task", "claim" | "confirm" | "withdraw" | "start" | "progress")
            | (
                "task",
                "extend" | "prolong" | "release" | "vacate" | "delegate" | "sweep"
            )
            | ("board", "read" | "inherit")
            | ("history", "record" | "prune")
            | ("schedule", "bid")
    );
    !is_disposable
}

/// Syncs one epoch's changes, on a thread of its own.
#[derive(Debug)]
pub struct Syncer {
    disk: Arc<Disk>,
    /// The thread is started on demand, and exits once this has been dropped.
    thread: OnceLock<Sender<Waiter>>,
}

#[derive(Debug)]
struct Waiter {
    csn: Csn,
    reply: oneshot::Sender<Result<(), Arc<Error>>>,
}

#[derive(Debug)]
struct Disk {
    files: Files,
    /// A command tidies the log when it closes the database, so a thread that outlives it mustn't keep that open.
    database: Weak<Database>,
    epoch: Epoch,
    engine: ModeEngine,
    /// The last change that this process knows to be on the disk.
    synced: AtomicU64,
    /// The watermark as this process first found it. It may be from before the workspace was copied or restored.
    inherited: OnceLock<Option<Csn>>,
    /// Whether the sync lock has been taken ever since a wait for it timed out.
    is_lock_stuck: AtomicBool,
}

impl Syncer {
    /// Prepares to sync an epoch in which `engine` is active. Returns `None` if `durability` doesn't ask for that.
    #[must_use]
    pub fn new(namespace: &Namespace, epoch: Epoch, engine: ModeEngine, durability: Durability) -> Option<Self> {
        if durability == Durability::Process {
            return None;
        }

        let disk = Disk {
            files: namespace.files().clone(),
            database: Arc::downgrade(namespace.database()),
            epoch,
            engine,
            synced: AtomicU64::new(0),
            inherited: OnceLock::new(),
            is_lock_stuck: AtomicBool::new(false),
        };
        Some(Self {
            disk: Arc::new(disk),
            thread: OnceLock::new(),
        })
    }

    /// Returns whether a call's reply has to wait for the disk.
    #[must_use]
    pub fn is_needed_for(call: &Call) -> bool {
        if call.verb == TurnTasks::NAME {
            // A turn that doesn't end any task is only a claim.
            return !decode::<TurnTasks>(&call.body, call.verb).is_ok_and(|turn| turn.ends.is_empty());
        }
        must_survive(call.verb)
    }

    /// Returns whether [`Syncer::wait_for`] would return at once.
    #[must_use]
    pub fn has_synced(&self, csn: Csn) -> bool {
        csn <= self.disk.synced()
    }

    /// Waits until every change up to `csn` is on the disk. They must all have been committed or journaled.
    ///
    /// # Errors
    /// `Unavailable` if the sync has failed. The changes may then be lost in a power failure.
    pub async fn wait_for(&self, csn: Csn) -> Result<()> {
        if self.has_synced(csn) {
            return Ok(());
        }

        let (reply, replied) = oneshot::channel();
        let thread = self.thread.get_or_init(|| self.start_thread());
        // If the OS wouldn't start another thread, sync on this one.
        if let Err(SendError(waiter)) = thread.send(Waiter { csn, reply }) {
            self.disk.answer(&mut vec![waiter]);
        }

        match replied.await {
            Ok(synced) => synced.map_err(|error| Error::Unavailable {
                reason: error.to_string(),
                source: Some(error.into()),
            }),
            Err(_) => Err(Error::unavailable("the thread that syncs the database has stopped")),
        }
    }

    fn start_thread(&self) -> Sender<Waiter> {
        let (sender, waiters) = mpsc::channel();
        let disk = Arc::clone(&self.disk);
        let builder = thread::Builder::new().name("agentcoord-sync".into());
        // A failure closes the channel, which `wait_for` notices.
        drop(builder.spawn(move || disk.serve(&waiters)));
        sender
    }
}

impl Disk {
    fn synced(&self) -> Csn {
        Csn(self.synced.load(Ordering::Relaxed))
    }

    fn serve(&self, waiters: &Receiver<Waiter>) {
        let mut waiting = Vec::new();
        while let Some(next) = waiting.pop().or_else(|| waiters.recv().ok()) {
            waiting.push(next);
            waiting.extend(waiters.try_iter());
            self.answer(&mut waiting);
        }
    }

    /// Answers at least one of the waiters, and any others that the same sync covers.
    fn answer(&self, waiting: &mut Vec<Waiter>) {
        let oldest = waiting.iter().map(|waiter| waiter.csn).min().unwrap_or(Csn(0));
        let newest = waiting.iter().map(|waiter| waiter.csn).max().unwrap_or(Csn(0));

        let mut outcome = Ok(());
        if self.synced() < oldest {
            outcome = self.advance(oldest, newest).map_err(Arc::new);
        }

        let synced = self.synced();
        for waiter in waiting.extract_if(.., |waiter| waiter.csn <= synced || outcome.is_err()) {
            // A caller that has stopped waiting needs no reply.
            drop(waiter.reply.send(outcome.clone()));
        }
    }

    /// Waits for another process to sync `oldest`, or syncs everything, which is at least up to `newest`.
    fn advance(&self, oldest: Csn, newest: Csn) -> Result<()> {
        let synced = match (
            Watermarks::open(&self.files.watermarks),
            open::lock_file(&self.files.sync_lock),
        ) {
            (Ok(watermarks), Ok(lock)) => match self.wait_for_others(&watermarks, &lock, oldest) {
                Some(synced) => synced,
                None => self.sync_for_all(&watermarks, newest)?,
            },
            // Sharing only saves time, and a full disk has no room for these files.
            _ => self.sync_files().map(|()| newest)?,
        };
        self.synced.fetch_max(synced.0, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the watermark once it has reached `csn`, or `None` when it's this process's turn to sync.
    ///
    /// This polls, because a process that's queued for a lock would have to sit out syncs that it doesn't need.
    fn wait_for_others(&self, watermarks: &Watermarks, lock: &LockFile, csn: Csn) -> Option<Csn> {
        let started = Instant::now();
        loop {
            let has_lock = locks::try_lock(lock).is_ok();
            let shared = watermarks.get(Watermark::Synced, self.epoch);
            if shared != *self.inherited.get_or_init(|| shared) && shared >= Some(csn) {
                return shared;
            }

            if has_lock || self.is_lock_stuck.load(Ordering::Relaxed) || started.elapsed() >= MAX_LOCK_WAIT {
                self.is_lock_stuck.store(!has_lock, Ordering::Relaxed);
                return None;
            }
            thread::sleep(MIN_POLL_INTERVAL.max(started.elapsed() / 8));
        }
    }

    /// Syncs all the changes so far, and publishes and returns the last one.
    fn sync_for_all(&self, watermarks: &Watermarks, newest: Csn) -> Result<Csn> {
        let database = self.database.upgrade().ok_or(Fault::NoMode)?;
        let get = |mark| watermarks.get(mark, self.epoch);
        let written = match self.engine {
            ModeEngine::Sqlite => Some(database.reader()?.state()?.csn),
            ModeEngine::Redis => get(Watermark::Known),
        };
        let last = written.map_or(newest, |written| written.max(newest));

        self.sync_files()
            .inspect_err(|_| watermarks.set(Watermark::SyncFailed, self.epoch, last))?;

        // The OS gives up on data that it has failed to write, so later syncs succeed without it. A checkpoint writes
        // it again.
        let failed = get(Watermark::SyncFailed).filter(|failed| *failed <= last);
        if failed > get(Watermark::Synced) && !database.empty_log()? {
            return Err(Error::unavailable(
                "a write to the disk has failed, and another program's read keeps it from being repeated",
            ));
        }

        watermarks.set(Watermark::Synced, self.epoch, last);
        Ok(last)
    }

    fn sync_files(&self) -> Result<()> {
        // A failover needs every earlier change, and any process may have journaled one.
        let mut paths = match self.engine {
            ModeEngine::Sqlite => Vec::new(),
            ModeEngine::Redis => open::list_directory(&self.files.journals)?,
        };
        // This comes last, because changes move from the journals to the database. SQLite has no locks on its log, so
        // closing that can't release any.
        paths.push(self.files.database_log[0].clone());

        for path in paths {
            if let Some(file) = open::existing_writable_file(&path)?
                && !file.metadata().is_ok_and(|meta| meta.len() == 0)
            {
                file.sync_data().map_err(Fault::io("write", &path))?;
            }
        }
        Ok(())
    }
}
