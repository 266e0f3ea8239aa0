//! Batches the outcomes from a worker's slots into shared requests. While few requests are in flight, an outcome is
//! sent immediately, along with any others that are ready. Otherwise it waits for a request to return, and is then sent
//! with the outcomes that arrived in the meantime.
//!
//! A call costs the backend as much as several tasks do. So just after a reply, a batch *lingers* until it's full, as long as
//! more outcomes are on their way. A lone task has none to wait for, and a slow one finishes after that time is over.
//!
//! The slot that finishes first sends the batch, and passes the replies on to the others.

use std::collections::VecDeque;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use agentcoord_core::task::{ClaimTask, EndTask, NextTasks, TurnTasks};
use agentcoord_core::{Error, Result, limits};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use super::claim_guard::ClaimGuard;
use crate::backend::connection::{FinishResult, UnreadClaim};
use crate::session::CoordinationClient;

/// The maximum number of batches in flight per worker. More would mean smaller batches, and a higher cost per task.
const MAX_IN_FLIGHT: usize = 2;
/// SQLite commits a large batch on a thread of its own, but smaller ones aren't worth two commits.
const MIN_SLOTS_FOR_SQLITE_PIPELINE: usize = 32;
/// How long after a reply a batch may linger.
const LINGER: Duration = Duration::from_millis(2);

/// One slot's contribution to a batch.
pub(super) struct Entry {
    pub(super) end: EndTask,
    /// Whether the slot wants another task, if there is one.
    pub(super) takes_next: bool,
    /// Releases the task if both the slot and the batch are dropped before the outcome is recorded.
    pub(super) guard: Arc<ClaimGuard>,
}

/// The reply to an outcome, and the next task if the slot wanted one.
type Reply = (FinishResult, Option<UnreadClaim>);

/// A message to a waiting slot.
enum Message {
    Reply(Result<Reply>),
    /// This slot should send the next batch.
    Send(Batch),
}

/// What happens to an outcome when it's submitted.
enum Submission {
    /// It starts a batch, which its slot has to send.
    Started(Batch),
    /// Too many batches are in flight, so its slot waits for a message.
    Queued(oneshot::Receiver<Message>),
}

/// Whether a batch takes on the outcomes that other slots have queued.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchKind {
    Shared,
    /// It resends one outcome of a batch that failed.
    Solo,
}

pub(super) struct Batcher {
    client: CoordinationClient,
    /// What the slots claim.
    claim: ClaimTask,
    slots: usize,
    can_pipeline_sqlite: bool,
    // Never held across an await.
    queue: Mutex<Queue>,
    /// Held by the batch that's collecting outcomes.
    collecting: tokio::sync::Mutex<()>,
    /// Wakes that batch when it should stop lingering.
    ready: Notify,
}

#[derive(Default)]
struct Queue {
    in_flight: usize,
    /// This is empty unless the maximum number of batches is in flight.
    waiting: VecDeque<(Entry, oneshot::Sender<Message>)>,
    /// The batches in flight that have been sent, and aren't just collecting outcomes.
    sent: usize,
    /// How many more outcomes are expected for the tasks that the latest reply handed out.
    expected: usize,
    linger_until: Option<Instant>,
}

impl Queue {
    /// Returns whether the batch that's collecting outcomes has room for more, and a reason to wait for them. Waiting
    /// costs nothing while the backend is busy with another batch.
    fn should_linger(&self, max_len: usize) -> bool {
        self.waiting.len() + 1 < max_len && (self.expected > 0 || self.sent > 0)
    }
}

impl Batcher {
    pub(super) fn new(client: CoordinationClient, claim: ClaimTask, slots: usize) -> Self {
        Self {
            client,
            claim,
            slots,
            can_pipeline_sqlite: slots >= MIN_SLOTS_FOR_SQLITE_PIPELINE
                && available_parallelism().is_ok_and(|cores| cores.get() > 1),
            queue: Mutex::default(),
            collecting: tokio::sync::Mutex::default(),
            ready: Notify::new(),
        }
    }

    /// Records a task's outcome, and claims the next task if the slot wants one.
    ///
    /// # Errors
    /// Fails only if the whole batch fails. If just this outcome is refused, the reply says so.
    pub(super) async fn submit(self: &Arc<Self>, entry: Entry) -> Result<Reply> {
        let batch = match self.start_or_enqueue(entry) {
            Submission::Started(batch) => batch,
            Submission::Queued(receiver) => match receiver.await {
                Ok(Message::Reply(reply)) => return reply,
                Ok(Message::Send(batch)) => batch,
                Err(_) => return Err(Error::unavailable("the worker has stopped")),
            },
        };
        batch.send().await
    }

    /// Starts a batch with this outcome. If too many are in flight, queues it instead and returns a channel to wait on.
    fn start_or_enqueue(self: &Arc<Self>, entry: Entry) -> Submission {
        let max_len = self.max_batch_len();
        let mut queue = self.queue.lock();
        queue.expected = queue.expected.saturating_sub(1);

        let submission = if queue.in_flight < MAX_IN_FLIGHT {
            queue.in_flight += 1;
            Submission::Started(self.new_batch(entry, BatchKind::Shared))
        } else {
            let (sender, receiver) = oneshot::channel();
            queue.waiting.push_back((entry, sender));
            Submission::Queued(receiver)
        };

        if !queue.should_linger(max_len) {
            self.ready.notify_one();
        }
        submission
    }

    /// Waits for more outcomes, if the latest reply is recent and there's a reason to.
    async fn linger(&self) {
        let Some(deadline) = self.queue.lock().linger_until else {
            return;
        };

        let max_len = self.max_batch_len();
        while Instant::now() < deadline && self.queue.lock().should_linger(max_len) {
            // Either way, the loop looks again.
            drop(timeout_at(deadline, self.ready.notified()).await);
        }
    }

    /// Expects the outcomes of the tasks that a reply has just handed out.
    fn expect_outcomes(&self, count: usize) {
        if self.is_pipelined() {
            let mut queue = self.queue.lock();
            queue.expected = count;
            queue.linger_until = Some(Instant::now() + LINGER);
        }
    }

    /// Returns whether the backend can work on one batch while the other's slots run their handlers.
    fn is_pipelined(&self) -> bool {
        self.can_pipeline_sqlite || self.client.connection().was_on_redis()
    }

    /// A pipeline needs the slots to be split evenly. Otherwise, fewer batches are faster.
    fn max_batch_len(&self) -> usize {
        if self.is_pipelined() {
            self.slots.div_ceil(MAX_IN_FLIGHT).min(limits::TURN)
        } else {
            limits::TURN
        }
    }

    fn new_batch(self: &Arc<Self>, entry: Entry, kind: BatchKind) -> Batch {
        Batch {
            batcher: Arc::clone(self),
            entries: vec![entry],
            others: Vec::new(),
            kind,
            is_sent: false,
        }
    }
}

/// One batch. When it finishes or is dropped, the next one starts.
struct Batch {
    batcher: Arc<Batcher>,
    /// The first entry belongs to the slot that sends the batch.
    entries: Vec<Entry>,
    /// The slots that the other entries belong to.
    others: Vec<oneshot::Sender<Message>>,
    kind: BatchKind,
    is_sent: bool,
}

impl Batch {
    /// Adds as many waiting outcomes as fit, given the limits on batch length and total result size.
    fn take_others(&mut self) {
        let max_len = self.batcher.max_batch_len();
        let mut bytes: usize = self.entries.iter().map(|entry| entry.end.result_bytes()).sum();
        let mut queue = self.batcher.queue.lock();

        let candidates = queue.waiting.iter().take(max_len - self.entries.len());
        let count = candidates
            .take_while(|(entry, _)| {
                bytes += entry.end.result_bytes();
                bytes <= limits::BLOB_BYTES
            })
            .count();

        for (entry, slot) in queue.waiting.drain(..count) {
            self.entries.push(entry);
            self.others.push(slot);
        }
    }

    /// Sends the batch, and returns the reply to its first entry.
    async fn send(mut self) -> Result<Reply> {
        if self.kind == BatchKind::Shared {
            // Batches take turns. If two left in the same write, Redis would reply to both at once, and then sit idle.
            let batcher = Arc::clone(&self.batcher);
            let _turn = batcher.collecting.lock().await;

            // Slots that received their tasks together often finish together, so give them a chance to join.
            tokio::task::yield_now().await;
            batcher.linger().await;
            self.take_others();
        }
        self.batcher.queue.lock().sent += 1;
        self.is_sent = true;

        let client = &self.batcher.client;
        let result = client
            .connection()
            .finish_and_claim(client.actor(), self.to_request())
            .await;

        let entries = std::mem::take(&mut self.entries);
        let others = std::mem::take(&mut self.others);
        let (ends, claims) = match result {
            Ok(replies) => replies,
            Err(error) => {
                for (entry, slot) in entries.into_iter().skip(1).zip(others) {
                    self.retry_or_fail(entry, slot, &error);
                }
                return Err(error);
            }
        };

        self.batcher.expect_outcomes(claims.len());

        // Drop this batch now, so that the next one starts before we hand out the replies.
        drop(self);

        let mut claims = claims.into_iter();
        let mut replies = entries.into_iter().zip(ends).map(|(entry, ended)| {
            entry.guard.settle();
            let next_task = if entry.takes_next { claims.next() } else { None };
            (ended, next_task)
        });

        let own_reply = replies.next();
        for (slot, reply) in others.into_iter().zip(replies) {
            // If the slot is gone, dropping the reply releases the task that was claimed for it.
            slot.send(Message::Reply(Ok(reply))).ok();
        }
        own_reply.ok_or_else(|| Error::unavailable("the backend did not confirm the task's outcome"))
    }

    fn to_request(&self) -> TurnTasks {
        let ends = self.entries.iter().map(|entry| entry.end.clone()).collect();
        let wanted = self.entries.iter().filter(|entry| entry.takes_next).count();
        let claim = (wanted > 0).then(|| NextTasks {
            lease: self.batcher.claim.lease,
            default_attempts: self.batcher.claim.default_attempts,
            ..NextTasks::new(self.batcher.claim.tags.clone(), wanted)
        });
        TurnTasks::new(ends, claim)
    }

    /// Tells another slot what to do about its entry, after the whole batch has failed with `error`.
    fn retry_or_fail(&self, entry: Entry, slot: oneshot::Sender<Message>, error: &Error) {
        let message = if let Error::OutcomeUnknown { request, .. } = *error {
            // The connection will resolve this batch in the background.
            Message::Reply(Err(Error::OutcomeUnknown { request, source: None }))
        } else {
            // A single outcome may have caused the error, so resend each of the others separately.
            self.batcher.queue.lock().in_flight += 1;
            Message::Send(self.batcher.new_batch(entry, BatchKind::Solo))
        };

        // A slot that's gone doesn't need a reply.
        slot.send(message).ok();
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        let mut queue = self.batcher.queue.lock();
        queue.in_flight -= 1;
        queue.sent -= usize::from(self.is_sent);
        self.batcher.ready.notify_one();

        // Solo batches can take the count above the maximum.
        if queue.in_flight >= MAX_IN_FLIGHT {
            return;
        }

        let Some((entry, slot)) = queue.waiting.pop_front() else {
            return;
        };
        queue.in_flight += 1;
        drop(queue);

        // If the slot is gone, the new batch is dropped too, which starts the one after it.
        slot.send(Message::Send(self.batcher.new_batch(entry, BatchKind::Shared)))
            .ok();
    }
}
