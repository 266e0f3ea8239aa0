//! The requests of one engine on their way into the store.
//!
//! A caller commits its request itself, together with all others that wait, when that is quick. A thread does what can
//! take long: it waits for other processes and for the disk, and writes the log back into the database.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::Duration;

use agentcoord_core::op::Call;
use agentcoord_core::{Error, Result};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::commit::{Answered, Committed, Committer};
use crate::ipc::signals::Signals;

/// A commit accepts no further requests after this time: of a caller, so that it does not block other tasks, and of the
/// thread, so that other processes get their turn.
const HOLD_OF_CALLER: Duration = Duration::from_millis(1);
const HOLD_OF_THREAD: Duration = Duration::from_millis(5);

/// Where the answer to a request goes. The caller may have stopped waiting; the answer stays stored under the request
/// number.
type Caller = oneshot::Sender<Result<Vec<u8>>>;

/// Takes requests and returns their answers.
#[derive(Debug)]
pub(crate) struct Writer {
    shared: Arc<Shared>,
    /// Started when it is needed. It ends after the writer is dropped and all requests are answered.
    thread: Mutex<Option<Thread>>,
}

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    /// Requests leave the queue only while this is locked.
    committer: Mutex<Committer>,
    signals: Signals,
}

#[derive(Debug, Default)]
struct Queue {
    requests: VecDeque<(Call, Caller)>,
    /// Committed, to be answered after the log is written back: a process that ends at once leaves no long log behind.
    committed: Answered<Caller>,
    is_closed: bool,
}

impl Writer {
    pub(crate) fn new(committer: Committer, signals: Signals) -> Self {
        let shared = Shared {
            queue: Mutex::default(),
            committer: Mutex::new(committer),
            signals,
        };
        Self {
            shared: Arc::new(shared),
            thread: Mutex::default(),
        }
    }

    /// Runs a request. Dropped, it may still run, with a later request.
    pub(crate) async fn submit(&self, call: Call) -> Result<Vec<u8>> {
        let request = call.request;
        let (caller, answer) = oneshot::channel();
        self.shared.queue.lock().requests.push_back((call, caller));
        // The other tasks that are ready add their requests to the same commit.
        tokio::task::yield_now().await;
        // After a panic in a rule, the callers of that commit get an unknown outcome.
        if !catch_unwind(AssertUnwindSafe(|| self.shared.commit_quickly())).unwrap_or(false) {
            self.wake_thread();
        }
        answer
            .await
            .unwrap_or(Err(Error::OutcomeUnknown { request, source: None }))
    }

    fn wake_thread(&self) {
        let mut thread = self.thread.lock();
        if let Some(thread) = &*thread {
            return thread.unpark();
        }
        let shared = Arc::clone(&self.shared);
        match thread::Builder::new()
            .name("agentcoord-writer".into())
            .spawn(move || shared.serve())
        {
            Ok(started) => *thread = Some(started.thread().clone()),
            // The system allows no further thread.
            Err(_) => self.shared.commit_all(),
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.queue.lock().is_closed = true;
        if let Some(thread) = &*self.thread.lock() {
            thread.unpark();
        }
    }
}

impl Shared {
    fn next(&self) -> Option<(Call, Caller)> {
        self.queue.lock().requests.pop_front()
    }

    /// Commits the requests that wait. Returns false when something is left to the thread.
    fn commit_quickly(&self) -> bool {
        if self.queue.lock().requests.is_empty() {
            return true;
        }
        let Some(committer) = self.committer.try_lock() else {
            return false;
        };
        let Ok(reader) = committer.database().reader() else {
            return false;
        };
        let Some(begun) = committer.try_begin(&reader) else {
            return false;
        };
        let Committed { answered, wakes } = committer.commit(begun, HOLD_OF_CALLER, || self.next());
        let has_long_log = committer.database().has_long_log();
        // The waiters that are woken now can commit.
        drop(reader);
        drop(committer);
        self.signals.send(&wakes);
        if has_long_log {
            self.queue.lock().committed.extend(answered);
            return false;
        }
        answer(answered);
        self.queue.lock().requests.is_empty()
    }

    /// Commits all requests, and waits as long as necessary.
    fn commit_all(&self) {
        let mut committer = self.committer.lock();
        loop {
            let mut answered = std::mem::take(&mut self.queue.lock().committed);
            // What is committed is answered before the wait for other processes.
            let waits = answered.is_empty();
            if waits && self.queue.lock().requests.is_empty() {
                return;
            }
            match committer.open().map(|()| waits.then(|| committer.begin())) {
                Err(error) if waits => answered.extend(self.next().map(|(_, caller)| (caller, Err(error)))),
                Err(_) | Ok(None) => {}
                Ok(Some(Ok(begun))) => {
                    let committed = committer.commit(begun, HOLD_OF_THREAD, || self.next());
                    self.signals.send(&committed.wakes);
                    answered.extend(committed.answered);
                }
                // Requests that arrived meanwhile have waited as well, and would wait as long again.
                Ok(Some(Err(fault))) => {
                    let waiting = std::mem::take(&mut self.queue.lock().requests);
                    answered.extend(
                        waiting
                            .into_iter()
                            .map(|(_, caller)| (caller, Err(fault.clone().into()))),
                    );
                }
            }
            if committer.database().has_long_log() {
                committer.write_back();
            }
            answer(answered);
        }
    }

    /// The thread.
    fn serve(&self) {
        loop {
            // After a panic in a rule, the others still get their answers.
            while catch_unwind(AssertUnwindSafe(|| self.commit_all())).is_err() {}
            if self.queue.lock().is_closed {
                return;
            }
            thread::park();
        }
    }
}

fn answer(answered: Answered<Caller>) {
    for (caller, answer) in answered {
        drop(caller.send(answer));
    }
}
