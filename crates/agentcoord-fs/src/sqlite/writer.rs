//! Queues a backend's requests and commits them.
//!
//! If it can be done quickly, a caller commits its own request along with any others in the queue. Anything slow is
//! left to a background thread: waiting for other processes, and checkpointing the log.
//!
//! While requests keep overlapping, that thread commits them all. Its batches are larger, and don't block reads. Taking
//! turns with the callers would also make each side's connection discard its page cache. It also commits a worker's
//! batches, so that the handlers of one can run while the next is being written.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::Duration;

use agentcoord_core::op::Call;
use agentcoord_core::{Error, Result};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::commit::{Committed, Committer, Responses, is_worker_batch};
use crate::ipc::signals::Signals;

/// How long a commit keeps accepting requests. The caller's limit keeps it from blocking other tasks, and the thread's
/// limit gives other processes a chance to write.
const CALLER_BATCH_TIME: Duration = Duration::from_millis(1);
const THREAD_BATCH_TIME: Duration = Duration::from_millis(5);

/// Callers go back to committing their own requests after this many commits of a single request.
const QUIET_COMMITS: u32 = 8;

/// Where to send a request's response. If the caller has stopped waiting, the response is still stored under the
/// request number.
type ResponseSender = oneshot::Sender<Result<Vec<u8>>>;

/// Accepts requests and returns their responses.
#[derive(Debug)]
pub(crate) struct Writer {
    shared: Arc<Shared>,
    /// Started on demand. It exits once the writer has been dropped and every request has a response.
    thread: Mutex<Option<Thread>>,
}

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    /// Requests leave the queue only while this is locked.
    committer: Mutex<Committer>,
    signals: Arc<Signals>,
}

#[derive(Debug, Default)]
struct Queue {
    requests: VecDeque<(Call, ResponseSender)>,
    /// Committed requests whose responses are held until after the checkpoint, so that a process that exits right away
    /// doesn't leave a long log behind.
    held_responses: Responses<ResponseSender>,
    /// How many more commits are left to the thread.
    busy_commits: u32,
    is_closed: bool,
}

impl Queue {
    fn push(&mut self, call: Call, caller: ResponseSender) {
        if is_worker_batch(&call) {
            self.busy_commits = QUIET_COMMITS;
        }
        self.requests.push_back((call, caller));
    }

    fn record_thread_commit(&mut self, requests: usize) {
        self.busy_commits = match requests {
            0 | 1 => self.busy_commits.saturating_sub(1),
            _ => QUIET_COMMITS,
        };
    }
}

impl Writer {
    pub(crate) fn new(committer: Committer, signals: Arc<Signals>) -> Self {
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

    /// Runs a request. If the future is dropped, the request may still run along with a later one.
    pub(crate) async fn submit(&self, call: Call) -> Result<Vec<u8>> {
        let request = call.request;
        let (caller, response) = oneshot::channel();
        self.shared.queue.lock().push(call, caller);

        // Let other ready tasks add their requests to the same commit.
        tokio::task::yield_now().await;

        // If a rule panics, every caller in that commit gets an unknown outcome.
        let is_done = catch_unwind(AssertUnwindSafe(|| self.shared.commit_quickly())).unwrap_or(false);
        if !is_done {
            self.wake_thread();
        }

        response
            .await
            .unwrap_or(Err(Error::OutcomeUnknown { request, source: None }))
    }

    fn wake_thread(&self) {
        let mut thread = self.thread.lock();
        if let Some(thread) = &*thread {
            return thread.unpark();
        }

        let shared = Arc::clone(&self.shared);
        let builder = thread::Builder::new().name("agentcoord-writer".into());
        match builder.spawn(move || shared.serve()) {
            Ok(started) => *thread = Some(started.thread().clone()),
            // The OS won't start another thread, so commit on this one.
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
    fn has_requests(&self) -> bool {
        !self.queue.lock().requests.is_empty()
    }

    fn is_busy(&self) -> bool {
        self.queue.lock().busy_commits > 0
    }

    fn pop_request(&self) -> Option<(Call, ResponseSender)> {
        self.queue.lock().requests.pop_front()
    }

    /// Commits the queued requests. Returns `false` if there's work left for the background thread.
    fn commit_quickly(&self) -> bool {
        if !self.has_requests() {
            return true;
        }
        if self.is_busy() {
            return false;
        }

        let Some(committer) = self.committer.try_lock() else {
            return false;
        };
        let Ok(reader) = committer.database().reader() else {
            return false;
        };
        let Some(txn) = committer.try_begin(&reader) else {
            return false;
        };

        let Committed { responses, wakes } = committer.commit(txn, CALLER_BATCH_TIME, || self.pop_request());
        let has_long_log = committer.database().has_long_log();

        // Unlock first, so that the waiters we're about to wake can commit.
        drop(reader);
        drop(committer);
        self.signals.send(&wakes);

        if has_long_log {
            self.queue.lock().held_responses.extend(responses);
            return false;
        }
        send_responses(responses);
        !self.has_requests()
    }

    /// Commits all requests, blocking for as long as necessary.
    fn commit_all(&self) {
        let mut committer = self.committer.lock();
        loop {
            // Respond to the committed requests before waiting for other processes.
            let held = std::mem::take(&mut self.queue.lock().held_responses);
            let responses = if !held.is_empty() {
                // Only the checkpoint needs the connection. If it can't be opened, a later commit will checkpoint.
                drop(committer.open());
                held
            } else if self.has_requests() {
                self.commit_batch(&mut committer)
            } else {
                return;
            };

            if committer.database().has_long_log() {
                committer.checkpoint();
            } else if self.is_busy() {
                committer.prepare_checkpoint();
            }
            send_responses(responses);
        }
    }

    /// Waits for the write lock, and commits one batch of requests.
    fn commit_batch(&self, committer: &mut Committer) -> Responses<ResponseSender> {
        if let Err(error) = committer.open() {
            // Only the oldest request fails. The next one will try to open the connection again.
            return match self.pop_request() {
                Some((_, caller)) => vec![(caller, Err(error))],
                None => Vec::new(),
            };
        }

        match committer.begin() {
            Ok(txn) => {
                let committed = committer.commit(txn, THREAD_BATCH_TIME, || self.pop_request());
                self.signals.send(&committed.wakes);
                self.queue.lock().record_thread_commit(committed.responses.len());
                committed.responses
            }
            // Fail the requests that arrived in the meantime too. They've been waiting as well, and would only wait
            // just as long again.
            Err(fault) => {
                let waiting = std::mem::take(&mut self.queue.lock().requests);
                waiting
                    .into_iter()
                    .map(|(_, caller)| (caller, Err(fault.clone().into())))
                    .collect()
            }
        }
    }

    /// The background thread's main loop.
    fn serve(&self) {
        loop {
            // If a rule panics, start again, so that the remaining requests still get their responses.
            if catch_unwind(AssertUnwindSafe(|| self.commit_all())).is_err() {
                continue;
            }
            if self.queue.lock().is_closed {
                return;
            }
            thread::park();
        }
    }
}

fn send_responses(responses: Responses<ResponseSender>) {
    for (caller, response) in responses {
        drop(caller.send(response));
    }
}
