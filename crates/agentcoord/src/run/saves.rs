//! Batches the steps that a worker's slots save.
//!
//! While the worker isn't saving anything else, a step sends its own request. Otherwise it joins a queue, which is
//! emptied by background tasks. A handler may stop polling a step at any time, so no step ever sends another's.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::op::Verb;
use agentcoord_core::workflow::{SaveStep, SaveSteps};
use agentcoord_core::{Error, Result, boxed, limits};
use agentcoord_system::spawn::spawn_on;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::session::CoordinationClient;

/// How long a step waits for the batch ahead of it. One batch at a time costs least, but Redis may be far away, and a
/// handler may be blocking the sender's thread.
const MAX_QUEUE_TIME: Duration = Duration::from_millis(20);
/// A larger result is sent by itself. That limits the size of a batch, and keeps it from holding up small results.
const MAX_BATCHED_BYTES: usize = limits::BLOB_BYTES / limits::TURN;

/// When the backend confirmed a save, or why it didn't.
type Confirmation = Result<Instant>;

#[derive(Default)]
pub(crate) struct SaveBatcher {
    // Never held across an await.
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Entry>,
    /// How many tasks are emptying the queue.
    senders: usize,
    /// Whether a step has skipped the queue, and is still waiting for its reply.
    has_direct_save: bool,
}

struct Entry {
    client: CoordinationClient,
    request: SaveStep,
    queued_at: Instant,
    /// `None` tells the step to send its own request.
    reply: oneshot::Sender<Option<Confirmation>>,
}

/// Marks a save that has skipped the queue, until it's dropped.
struct DirectSave<'a>(&'a SaveBatcher);

impl Drop for DirectSave<'_> {
    fn drop(&mut self) {
        self.0.queue.lock().has_direct_save = false;
    }
}

impl SaveBatcher {
    /// Saves a step. Any batches are sent on `runtime`.
    ///
    /// # Cancel safety
    /// If the future is dropped, the step may or may not be saved.
    #[boxed]
    pub(crate) async fn save(
        self: Arc<Self>,
        runtime: Handle,
        client: CoordinationClient,
        request: SaveStep,
    ) -> Confirmation {
        if request.value.as_ref().map_or(0, String::len) > MAX_BATCHED_BYTES {
            return save_alone(&client, request).await;
        }
        if let Some(_direct) = self.skip_queue() {
            return save_alone(&client, request).await;
        }

        // The backend would refuse the whole batch because of one invalid step.
        request.validate()?;
        let _call = client.begin_call();
        let (reply, mut replied) = oneshot::channel();
        let queued_at = Instant::now();
        let entry = Entry {
            client: client.clone(),
            request: request.clone(),
            queued_at,
            reply,
        };
        if self.enqueue(entry) {
            spawn_on(&runtime, Arc::clone(&self).send_queued());
        }

        let reply = match timeout(MAX_QUEUE_TIME, &mut replied).await {
            Ok(reply) => reply,
            Err(_) => {
                if self.add_sender_for(queued_at) {
                    spawn_on(&runtime, Arc::clone(&self).send_queued());
                }
                replied.await
            }
        };
        match reply {
            Ok(Some(confirmation)) => confirmation,
            Ok(None) => save_alone(&client, request).await,
            Err(_) => Err(Error::unavailable("the worker has stopped")),
        }
    }

    fn skip_queue(&self) -> Option<DirectSave<'_>> {
        let mut queue = self.queue.lock();
        if queue.has_direct_save || queue.senders > 0 {
            return None;
        }
        queue.has_direct_save = true;
        Some(DirectSave(self))
    }

    /// Queues a step. Returns whether the caller has to start a sender.
    fn enqueue(&self, entry: Entry) -> bool {
        let mut queue = self.queue.lock();
        queue.waiting.push_back(entry);

        let needs_sender = queue.senders == 0;
        if needs_sender {
            queue.senders += 1;
        }
        needs_sender
    }

    /// Returns whether the caller has to start another sender, because a step is still in the queue.
    fn add_sender_for(&self, queued_at: Instant) -> bool {
        let mut queue = self.queue.lock();
        let is_queued = queue.waiting.iter().any(|entry| entry.queued_at == queued_at);
        if is_queued {
            queue.senders += 1;
        }
        is_queued
    }

    async fn send_queued(self: Arc<Self>) {
        loop {
            // Steps that were saved together often reach their next save together, so give them a chance to join.
            tokio::task::yield_now().await;
            let Some(batch) = self.take_batch() else { return };
            send_batch(batch).await;
        }
    }

    /// Takes the next batch from the queue. If there's none, the caller no longer counts as a sender.
    fn take_batch(&self) -> Option<Vec<Entry>> {
        let mut queue = self.queue.lock();
        queue.waiting.retain(|entry| !entry.reply.is_closed());
        let Some(first) = queue.waiting.front() else {
            queue.senders -= 1;
            return None;
        };

        // A worker continues in a new session if its first one expires.
        let has_same_session = |entry: &&Entry| entry.client.session_id() == first.client.session_id();
        let candidates = queue.waiting.iter().take(limits::TURN);
        let count = candidates.take_while(has_same_session).count();
        Some(queue.waiting.drain(..count).collect())
    }
}

/// Saves a step with a request of its own.
pub(crate) async fn save_alone(client: &CoordinationClient, request: SaveStep) -> Confirmation {
    client.run(request).await?;
    Ok(Instant::now())
}

async fn send_batch(batch: Vec<Entry>) {
    let client = batch[0].client.clone();
    let (requests, mut replies): (Vec<_>, Vec<_>) = batch.into_iter().map(|entry| (entry.request, entry.reply)).unzip();

    // The client would wait out an outage, even after every step has given up.
    let abandoned = async {
        for reply in &mut replies {
            reply.closed().await;
        }
    };
    let confirmations = tokio::select! {
        biased;
        confirmations = save_all(&client, requests) => confirmations,
        () = abandoned => return,
    };

    for (reply, confirmation) in replies.into_iter().zip(confirmations) {
        // A step that has been dropped doesn't need a reply.
        drop(reply.send(confirmation));
    }
}

/// Saves steps with one request, and returns the reply for each of them.
#[boxed]
async fn save_all(client: &CoordinationClient, mut steps: Vec<SaveStep>) -> Vec<Option<Confirmation>> {
    let (connection, actor) = (client.connection(), client.actor());
    let count = steps.len();
    if count == 1 {
        let saved = connection.run(actor, steps.remove(0)).await;
        return vec![Some(saved.map(|_| Instant::now()))];
    }

    match connection.run(actor, SaveSteps::new(steps)).await {
        Ok(outcomes) => {
            let now = Instant::now();
            let confirm = |outcome: Result<_, _>| Some(outcome.map(|_| now).map_err(Error::from));
            outcomes.into_iter().map(confirm).collect()
        }
        Err(Error::OutcomeUnknown { request, .. }) => (0..count)
            .map(|_| Some(Err(Error::OutcomeUnknown { request, source: None })))
            .collect(),
        // Nothing was saved, and a single step may be to blame.
        Err(_) => (0..count).map(|_| None).collect(),
    }
}
