//! Exclusive file locks that are granted in order, with a timeout.
//!
//! A lock consists of one or more lock files. A caller locks each file in turn and releases the previous one, so only
//! one process at a time competes for the last file. The OS grants locks in roughly the order they were requested, but
//! it offers no timeout, and polling would lose our place in the queue. So the first time a lock is contended, we start
//! a thread to do the waiting, and the caller waits for that thread with a timeout. Locks are released when their
//! process exits, and are never broken.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use agentcoord_system::files::FileExt;
use agentcoord_system::locks::{self, LockFile};
use parking_lot::Mutex;

use super::file_lock::{is_locked, uninterrupted};
use crate::error::Fault;
use crate::open;

/// The longest that a caller waits for a lock.
const PATIENCE: Duration = Duration::from_secs(10);

/// The size in bytes of the PID that's written to a lock file.
const PID_BYTES: usize = 11;

type Outcome = Result<LockFiles, Failure>;
/// The index of a lock file, and why it couldn't be locked.
type Failure = (usize, io::Error);

/// A lock, shared by all threads of a process.
#[derive(Debug)]
pub(crate) struct FairFileLock {
    what: &'static str,
    paths: Vec<PathBuf>,
    patience: Duration,
    /// Idle slots. The next caller reuses one, so the number of threads and open files is bounded by the peak number of
    /// concurrent callers.
    slots: Mutex<Vec<Slot>>,
}

/// The open lock files and the waiting thread that one caller needs.
#[derive(Debug, Default)]
struct Slot {
    /// The open files, or `None` while they're locked or being waited for.
    idle: Option<LockFiles>,
    thread: Option<WaiterThread>,
}

#[derive(Debug)]
struct WaiterThread {
    jobs: Sender<LockFiles>,
    /// The caller that the thread is waiting on behalf of. Its `waits` is `None` once it has given up.
    request: Arc<Mutex<Request>>,
}

#[derive(Debug, Default)]
struct Request {
    waits: Option<Sender<Outcome>>,
    under_way: bool,
}

/// The open lock files. A caller locks them in order, and can resume where it was interrupted.
#[derive(Debug, Default)]
struct LockFiles {
    all: Vec<LockFile>,
    /// How many files have been locked so far. Only the last of them is still locked.
    passed: usize,
}

/// Keeps the last file locked until it is dropped.
#[derive(Debug)]
pub(crate) struct Guard<'g> {
    lock: &'g FairFileLock,
    slot: Slot,
    files: LockFiles,
}

impl FairFileLock {
    /// Creates a lock. `what` names the protected resource in error messages.
    pub(crate) fn new(what: &'static str, paths: Vec<PathBuf>) -> Self {
        Self {
            what,
            paths,
            patience: PATIENCE,
            slots: Mutex::default(),
        }
    }

    /// Locks the last file, waiting no longer than `patience`.
    pub(crate) fn lock(&self) -> Result<Guard<'_>, Fault> {
        let mut guard = self.guard();
        let slot = &mut guard.slot;
        guard.files = match self.attempt(slot)? {
            Some(files) => files,
            // If the wait fails, close any files that the thread didn't take, because some may be locked.
            None => self.wait(slot).inspect_err(|_| slot.idle = None)?,
        };
        guard.files.all.last().into_iter().for_each(sign);
        Ok(guard)
    }

    /// Locks the last file if all files are free.
    pub(crate) fn try_lock(&self) -> Option<Guard<'_>> {
        let mut guard = self.guard();
        if let Some(files) = self.attempt(&mut guard.slot).ok()? {
            guard.files = files;
            guard.files.all.last().into_iter().for_each(sign);
            return Some(guard);
        }
        guard.slot.idle = guard.slot.idle.take().and_then(LockFiles::unlocked);
        None
    }

    fn guard(&self) -> Guard<'_> {
        Guard {
            lock: self,
            slot: self.slots.lock().pop().unwrap_or_default(),
            files: LockFiles::default(),
        }
    }

    /// Returns the locked files, or `None` if the caller has to wait. In that case some of the idle files may be
    /// locked, and the thread picks up from there.
    fn attempt(&self, slot: &mut Slot) -> Result<Option<LockFiles>, Fault> {
        // The thread is still waiting on behalf of a caller that gave up, so we inherit its place in the queue.
        if slot.thread.as_ref().is_some_and(WaiterThread::is_under_way) {
            return Ok(None);
        }
        let mut files = self.files(&mut slot.idle)?;
        match files.lock(|file| locks::try_lock(file).map_err(io::Error::from)) {
            Ok(()) => Ok(Some(files)),
            Err((_, error)) if error.kind() == io::ErrorKind::WouldBlock => {
                slot.idle = Some(files);
                Ok(None)
            }
            Err(failure) => Err(self.failed(failure)),
        }
    }

    fn files(&self, idle: &mut Option<LockFiles>) -> Result<LockFiles, Fault> {
        match idle.take() {
            Some(files) => Ok(files),
            None => Ok(LockFiles {
                all: self
                    .paths
                    .iter()
                    .map(|path| open::lock_file(path))
                    .collect::<Result<_, _>>()?,
                passed: 0,
            }),
        }
    }

    /// Waits for the thread, which may still be trying to lock the files of a caller that gave up.
    fn wait(&self, slot: &mut Slot) -> Result<LockFiles, Fault> {
        let thread = match &mut slot.thread {
            Some(thread) => thread,
            none => none.insert(WaiterThread::start(&self.paths[self.paths.len() - 1])?),
        };
        let answer = thread.ask(|| self.files(&mut slot.idle))?;
        let outcome = match answer.recv_timeout(self.patience) {
            Ok(outcome) => Some(outcome),
            Err(RecvTimeoutError::Timeout) => {
                thread.give_up();
                // The result may have arrived between timing out and giving up.
                answer.try_recv().ok()
            }
            Err(RecvTimeoutError::Disconnected) => {
                // The next caller will start a new thread.
                slot.thread = None;
                None
            }
        };
        outcome
            .ok_or_else(|| self.stuck())?
            .map_err(|failure| self.failed(failure))
    }

    fn failed(&self, (file, error): Failure) -> Fault {
        Fault::io("lock", &self.paths[file])(error)
    }

    /// Returns an error that names the process holding the last locked file.
    fn stuck(&self) -> Fault {
        let held = self.paths.iter().rev().find(|path| is_locked(path) == Some(true));
        let pid = held
            .and_then(|path| open::text(path).ok()?)
            .and_then(|text| text.trim().parse().ok());
        Fault::Stuck {
            what: self.what,
            pid,
            waited: self.patience,
        }
    }
}

impl Guard<'_> {
    /// Returns the last file, which stays locked until it's closed.
    pub(crate) fn keep(mut self) -> Option<LockFile> {
        std::mem::take(&mut self.files).all.pop()
    }
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        let files = std::mem::take(&mut self.files);
        if !files.all.is_empty() {
            self.slot.idle = files.unlocked();
        }
        self.lock.slots.lock().push(std::mem::take(&mut self.slot));
    }
}

impl WaiterThread {
    /// Starts the thread. `path` is only used in error messages.
    fn start(path: &Path) -> Result<Self, Fault> {
        let (jobs, inbox) = mpsc::channel::<LockFiles>();
        let request = Arc::new(Mutex::new(Request::default()));
        let shared = Arc::clone(&request);
        let thread = move || {
            for mut files in inbox {
                let outcome = files.lock(|file| uninterrupted(|| locks::lock(file))).map(|()| files);
                let mut request = shared.lock();
                request.under_way = false;
                if let Some(waits) = request.waits.take() {
                    // If the caller has given up, the error returns the files, and dropping them unlocks them.
                    drop(waits.send(outcome));
                }
            }
        };
        let started = std::thread::Builder::new()
            .name("agentcoord-flock".into())
            .spawn(thread);
        drop(started.map_err(Fault::io("start a thread to lock", path))?);
        Ok(Self { jobs, request })
    }

    fn is_under_way(&self) -> bool {
        self.request.lock().under_way
    }

    /// Returns a receiver for the outcome. `files` is sent to the thread, unless it's still waiting for earlier ones.
    fn ask(&self, files: impl FnOnce() -> Result<LockFiles, Fault>) -> Result<Receiver<Outcome>, Fault> {
        let (waits, answer) = mpsc::channel();
        let mut request = self.request.lock();
        // If the thread has exited, the sender isn't stored, so the receiver is disconnected.
        let under_way = request.under_way || self.jobs.send(files()?).is_ok();
        *request = Request {
            waits: under_way.then_some(waits),
            under_way,
        };
        Ok(answer)
    }

    fn give_up(&self) {
        self.request.lock().waits = None;
    }
}

impl LockFiles {
    /// Locks each file in turn, releasing the previous one.
    fn lock(&mut self, lock: impl Fn(&LockFile) -> io::Result<()>) -> Result<(), Failure> {
        while let Some(file) = self.all.get(self.passed) {
            let at = self.passed;
            lock(file).map_err(|error| (at, error))?;
            self.passed += 1;
            if self.passed < self.all.len() {
                sign(file);
            }
            // Hold each file until the next one is locked, so that no other process can jump the queue.
            if at > 0 {
                locks::unlock(&self.all[at - 1]).map_err(|error| (at - 1, error))?;
            }
        }
        Ok(())
    }

    /// Unlocks the files for reuse. If that fails, this returns `None` and closes them, which also unlocks them.
    fn unlocked(self) -> Option<Self> {
        let is_free = self.passed == 0 || locks::unlock(&self.all[self.passed - 1]).is_ok();
        is_free.then_some(Self { passed: 0, ..self })
    }
}

/// Writes our PID to the file, so that a caller that times out can report it. It's only informational, so a failed
/// write (on a full disk, say) doesn't matter.
fn sign(file: &LockFile) {
    let pid = format!("{:<width$}\n", std::process::id(), width = PID_BYTES - 1);
    drop(file.write_all_at(pid.as_bytes(), 0));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(dir: &Path, patience: Duration) -> FairFileLock {
        let lock = FairFileLock::new("the test", vec![dir.join("queue"), dir.join("writer")]);
        FairFileLock { patience, ..lock }
    }

    #[test]
    fn waiter_that_gave_up_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().expect("a directory");
        let holder = lock(dir.path(), PATIENCE);
        let waiter = lock(dir.path(), Duration::from_millis(20));
        let guard = holder.lock().expect("free");
        for _ in 0..3 {
            match waiter.lock().map(|_| ()) {
                Err(Fault::Stuck { pid, .. }) => assert_eq!(pid, Some(std::process::id())),
                other => panic!("{other:?}"),
            }
        }
        drop(guard);
        // The thread that still waits takes the locks and releases them at once, because its caller has given up.
        drop(lock(dir.path(), PATIENCE).lock().expect("free again"));
        drop(waiter.lock().expect("free again"));
    }

    #[test]
    fn error_names_the_file_that_could_not_be_locked() {
        let dir = tempfile::tempdir().expect("a directory");
        let lock = lock(dir.path(), PATIENCE);
        let mut files = lock.files(&mut None).expect("writable");
        let tries = std::cell::Cell::new(0);
        let second_fails = |_: &LockFile| match tries.replace(tries.get() + 1) {
            1 => Err(io::Error::from(io::ErrorKind::Unsupported)),
            _ => Ok(()),
        };
        let failure = files.lock(second_fails).expect_err("the second file cannot be locked");
        let Fault::Io { path, .. } = lock.failed(failure) else {
            panic!("an I/O error")
        };
        assert_eq!(path, dir.path().join("writer"));
    }

    #[test]
    fn waiter_gets_the_lock_when_it_is_freed() {
        let dir = tempfile::tempdir().expect("a directory");
        let holder = lock(dir.path(), PATIENCE);
        let guard = holder.lock().expect("free");
        let waiter = lock(dir.path(), PATIENCE);
        let thread = std::thread::spawn(move || waiter.lock().map(|_| ()).is_ok());
        drop(guard);
        assert!(thread.join().expect("no panic"));
    }
}
