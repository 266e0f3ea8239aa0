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

use super::file_lock::{is_locked, retry_on_interrupt};
use crate::error::Fault;
use crate::open;

/// The longest that a caller waits for a lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The size in bytes of the PID that's written to a lock file.
const PID_BYTES: usize = 11;

/// The locked files, or why they couldn't be locked.
type Outcome = Result<LockFiles, LockFault>;

/// A failure to lock or unlock one of the files.
#[derive(Debug)]
struct LockFault {
    /// The file's position in [`FairFileLock::paths`].
    index: usize,
    error: io::Error,
}

/// A lock, shared by all threads of a process.
#[derive(Debug)]
pub(crate) struct FairFileLock {
    resource: &'static str,
    /// The lock files, in the order that they're locked. Whoever has the last one holds the lock.
    paths: Vec<PathBuf>,
    timeout: Duration,
    /// Idle slots. The next caller reuses one, so the number of threads and open files is bounded by the peak number of
    /// concurrent callers.
    slots: Mutex<Vec<Slot>>,
}

/// The open lock files and the waiting thread that one caller needs.
#[derive(Debug, Default)]
struct Slot {
    /// The open files, or `None` if they haven't been opened yet, or a guard or the thread has them.
    idle: Option<LockFiles>,
    /// Started the first time that this slot's caller has to wait.
    thread: Option<WaiterThread>,
}

/// A handle to a thread that blocks on the lock files, so that its caller can time out.
#[derive(Debug)]
struct WaiterThread {
    /// Passes the thread the files to lock.
    jobs: Sender<LockFiles>,
    state: Arc<Mutex<WaiterState>>,
}

/// What a [`WaiterThread`] is doing.
#[derive(Debug)]
enum WaiterState {
    /// It has no files to lock.
    Idle,
    /// It's waiting for the lock, and will send the outcome to this caller.
    Waiting(Sender<Outcome>),
    /// It's still waiting, but its caller has timed out. It will release the lock as soon as it gets it, unless another
    /// caller has taken over by then.
    Abandoned,
}

/// The open lock files. A caller locks them in order, and can resume where it was interrupted.
#[derive(Debug, Default)]
struct LockFiles {
    all: Vec<LockFile>,
    /// How many files have been locked so far. Only the last of them is still locked.
    acquired: usize,
}

/// Keeps the last file locked until it is dropped.
#[derive(Debug)]
pub(crate) struct Guard<'g> {
    lock: &'g FairFileLock,
    slot: Slot,
    files: LockFiles,
}

impl FairFileLock {
    /// Creates a lock. `resource` names the protected resource in error messages.
    pub(crate) fn new(resource: &'static str, paths: Vec<PathBuf>) -> Self {
        Self {
            resource,
            paths,
            timeout: LOCK_TIMEOUT,
            slots: Mutex::default(),
        }
    }

    /// Locks the last file, waiting no longer than `timeout`.
    pub(crate) fn lock(&self) -> Result<Guard<'_>, Fault> {
        let mut guard = self.new_guard();
        let slot = &mut guard.slot;

        guard.files = match self.try_acquire(slot)? {
            Some(files) => files,
            // If the wait fails, close any files that the thread didn't take, because some may be locked.
            None => self.wait(slot).inspect_err(|_| slot.idle = None)?,
        };

        guard.write_pid();
        Ok(guard)
    }

    /// Locks the last file if all files are free. An error also yields `None`, and [`FairFileLock::lock`] reports it.
    pub(crate) fn try_lock(&self) -> Option<Guard<'_>> {
        let mut guard = self.new_guard();
        let Some(files) = self.try_acquire(&mut guard.slot).ok()? else {
            // We may have locked some of the earlier files. We aren't going to wait, so give up our place in the queue.
            guard.slot.idle = guard.slot.idle.take().and_then(LockFiles::release);
            return None;
        };

        guard.files = files;
        guard.write_pid();
        Some(guard)
    }

    /// Returns a guard that doesn't hold the lock yet. Dropping it returns its slot to the pool, even after a failure.
    fn new_guard(&self) -> Guard<'_> {
        Guard {
            lock: self,
            slot: self.slots.lock().pop().unwrap_or_default(),
            files: LockFiles::default(),
        }
    }

    /// Returns the locked files, or `None` if the caller has to wait. In that case some of the idle files may be
    /// locked, and the thread picks up from there.
    fn try_acquire(&self, slot: &mut Slot) -> Result<Option<LockFiles>, Fault> {
        // The thread is still waiting on behalf of a caller that gave up, so we inherit its place in the queue.
        if slot.thread.as_ref().is_some_and(WaiterThread::is_waiting) {
            return Ok(None);
        }

        let mut files = self.take_or_open_files(&mut slot.idle)?;
        match files.lock(|file| locks::try_lock(file).map_err(io::Error::from)) {
            Ok(()) => Ok(Some(files)),
            Err(failure) if failure.error.kind() == io::ErrorKind::WouldBlock => {
                slot.idle = Some(files);
                Ok(None)
            }
            Err(failure) => Err(self.lock_fault(failure)),
        }
    }

    fn take_or_open_files(&self, idle: &mut Option<LockFiles>) -> Result<LockFiles, Fault> {
        if let Some(files) = idle.take() {
            return Ok(files);
        }

        let opened = self.paths.iter().map(|path| open::lock_file(path));
        Ok(LockFiles {
            all: opened.collect::<Result<_, _>>()?,
            acquired: 0,
        })
    }

    /// Waits for the thread, which may still be trying to lock the files of a caller that gave up.
    fn wait(&self, slot: &mut Slot) -> Result<LockFiles, Fault> {
        let thread = match &mut slot.thread {
            Some(thread) => thread,
            vacant => vacant.insert(WaiterThread::start(&self.paths[self.paths.len() - 1])?),
        };

        let receiver = thread.submit(|| self.take_or_open_files(&mut slot.idle))?;
        let outcome = match receiver.recv_timeout(self.timeout) {
            Ok(outcome) => Some(outcome),
            Err(RecvTimeoutError::Timeout) => {
                thread.give_up();
                // The result may have arrived between timing out and giving up.
                receiver.try_recv().ok()
            }
            Err(RecvTimeoutError::Disconnected) => {
                // The next caller will start a new thread.
                slot.thread = None;
                None
            }
        };

        match outcome {
            Some(outcome) => outcome.map_err(|failure| self.lock_fault(failure)),
            None => Err(self.timeout_fault()),
        }
    }

    fn lock_fault(&self, failure: LockFault) -> Fault {
        Fault::io("lock", &self.paths[failure.index])(failure.error)
    }

    /// Returns an error that names the process holding the last locked file.
    fn timeout_fault(&self) -> Fault {
        let pid = self
            .find_held_file()
            .and_then(|path| open::read_text(path).ok()?)
            .and_then(|text| text.trim().parse().ok());

        Fault::Stuck {
            resource: self.resource,
            pid,
            waited: self.timeout,
        }
    }

    /// Returns the error that a caller would get, if one process has already held the lock for `duration`.
    pub(crate) fn find_long_hold(&self, duration: Duration) -> Option<Fault> {
        // Each holder writes its PID to the file.
        open::is_untouched_for(self.find_held_file()?, duration).then(|| self.timeout_fault())
    }

    fn find_held_file(&self) -> Option<&PathBuf> {
        self.paths.iter().rev().find(|path| is_locked(path) == Some(true))
    }
}

impl Guard<'_> {
    /// Returns the last file, which stays locked until it's closed.
    pub(crate) fn into_file(mut self) -> Option<LockFile> {
        std::mem::take(&mut self.files).all.pop()
    }

    fn write_pid(&self) {
        if let Some(file) = self.files.all.last() {
            write_pid(file);
        }
    }
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        let files = std::mem::take(&mut self.files);
        if !files.all.is_empty() {
            self.slot.idle = files.release();
        }
        self.lock.slots.lock().push(std::mem::take(&mut self.slot));
    }
}

impl WaiterThread {
    /// Starts the thread. `path` is only used in error messages.
    fn start(path: &Path) -> Result<Self, Fault> {
        let (jobs, inbox) = mpsc::channel::<LockFiles>();
        let state = Arc::new(Mutex::new(WaiterState::Idle));
        let shared_state = Arc::clone(&state);

        let thread = move || {
            for mut files in inbox {
                let outcome = files
                    .lock(|file| retry_on_interrupt(|| locks::lock(file)))
                    .map(|()| files);

                // If no caller receives the outcome, the files in it are dropped, which unlocks them.
                let mut state = shared_state.lock();
                if let WaiterState::Waiting(caller) = std::mem::replace(&mut *state, WaiterState::Idle) {
                    drop(caller.send(outcome));
                }
            }
        };

        std::thread::Builder::new()
            .name("agentcoord-flock".into())
            .spawn(thread)
            .map_err(Fault::io("start a thread to lock", path))?;
        Ok(Self { jobs, state })
    }

    /// Returns whether the thread is waiting for the lock, with or without a caller.
    fn is_waiting(&self) -> bool {
        !matches!(*self.state.lock(), WaiterState::Idle)
    }

    /// Asks the thread for the lock, and returns a receiver for the outcome. If the thread is still waiting on behalf
    /// of an earlier caller, this caller takes over that wait, and `take_files` isn't called.
    fn submit(&self, take_files: impl FnOnce() -> Result<LockFiles, Fault>) -> Result<Receiver<Outcome>, Fault> {
        let (caller, receiver) = mpsc::channel();
        let mut state = self.state.lock();

        if matches!(*state, WaiterState::Idle) {
            let files = take_files()?;
            if self.jobs.send(files).is_err() {
                // The thread has exited. The sender is dropped here, so the caller finds the receiver disconnected.
                return Ok(receiver);
            }
        }

        *state = WaiterState::Waiting(caller);
        Ok(receiver)
    }

    fn give_up(&self) {
        let mut state = self.state.lock();
        if matches!(*state, WaiterState::Waiting(_)) {
            *state = WaiterState::Abandoned;
        }
    }
}

impl LockFiles {
    /// Locks each file in turn, releasing the previous one.
    fn lock(&mut self, lock: impl Fn(&LockFile) -> io::Result<()>) -> Result<(), LockFault> {
        while let Some(file) = self.all.get(self.acquired) {
            let index = self.acquired;
            lock(file).map_err(|error| LockFault { index, error })?;
            self.acquired += 1;

            // The guard writes the PID to the last file.
            if self.acquired < self.all.len() {
                write_pid(file);
            }

            // Hold each file until the next one is locked, so that no other process can jump the queue.
            if let Some(previous) = index.checked_sub(1) {
                locks::unlock(&self.all[previous]).map_err(|error| LockFault { index: previous, error })?;
            }
        }
        Ok(())
    }

    /// Unlocks the files for reuse. If that fails, this returns `None` and closes them, which also unlocks them.
    fn release(self) -> Option<Self> {
        if let Some(held) = self.acquired.checked_sub(1) {
            locks::unlock(&self.all[held]).ok()?;
        }
        Some(Self { acquired: 0, ..self })
    }
}

/// Writes our PID to the file, so that a caller that times out can report it. It's only informational, so a failed
/// write (on a full disk, say) doesn't matter.
fn write_pid(file: &LockFile) {
    let pid = format!("{:<width$}\n", std::process::id(), width = PID_BYTES - 1);
    drop(file.write_all_at(pid.as_bytes(), 0));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_lock(dir: &Path, timeout: Duration) -> FairFileLock {
        let lock = FairFileLock::new("the test", vec![dir.join("queue"), dir.join("writer")]);
        FairFileLock { timeout, ..lock }
    }

    #[test]
    fn waiter_that_gave_up_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().expect("a directory");
        let holder = new_lock(dir.path(), LOCK_TIMEOUT);
        let waiter = new_lock(dir.path(), Duration::from_millis(20));
        let guard = holder.lock().expect("free");

        for _ in 0..3 {
            match waiter.lock().map(|_| ()) {
                Err(Fault::Stuck { pid, .. }) => assert_eq!(pid, Some(std::process::id())),
                other => panic!("{other:?}"),
            }
        }

        drop(guard);
        // The thread is still waiting. It takes the locks and releases them at once, because its caller has given up.
        drop(new_lock(dir.path(), LOCK_TIMEOUT).lock().expect("free again"));

        // The thread may only get to the locks now, so this has to be able to wait for it.
        let waiter = FairFileLock {
            timeout: LOCK_TIMEOUT,
            ..waiter
        };
        drop(waiter.lock().expect("free again"));
    }

    #[test]
    fn error_names_the_file_that_could_not_be_locked() {
        let dir = tempfile::tempdir().expect("a directory");
        let lock = new_lock(dir.path(), LOCK_TIMEOUT);
        let mut files = lock.take_or_open_files(&mut None).expect("writable");

        let tries = std::cell::Cell::new(0);
        let second_fails = |_: &LockFile| match tries.replace(tries.get() + 1) {
            1 => Err(io::Error::from(io::ErrorKind::Unsupported)),
            _ => Ok(()),
        };

        let failure = files.lock(second_fails).expect_err("the second file cannot be locked");
        let Fault::Io { path, .. } = lock.lock_fault(failure) else {
            panic!("an I/O error")
        };
        assert_eq!(path, dir.path().join("writer"));
    }

    #[test]
    fn waiter_gets_the_lock_when_it_is_freed() {
        let dir = tempfile::tempdir().expect("a directory");
        let holder = new_lock(dir.path(), LOCK_TIMEOUT);
        let guard = holder.lock().expect("free");
        let waiter = new_lock(dir.path(), LOCK_TIMEOUT);
        let thread = std::thread::spawn(move || waiter.lock().map(|_| ()).is_ok());
        drop(guard);
        assert!(thread.join().expect("no panic"));
    }
}
