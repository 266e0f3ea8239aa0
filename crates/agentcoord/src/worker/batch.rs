//! Batches the outcomes from a worker's slots into shared requests, called turns. While few requests are in flight, an
//! outcome is sent immediately, along with any others that are ready. Otherwise it waits for a request to return, and
//! is then sent with the outcomes that arrived in the meantime.
//!
//! The slot that finishes first sends the batch, and passes the replies on to the others.

use std::collections::VecDeque;
use std::sync::Arc;

use agentcoord_core::task::{EndTask, NextTasks, TurnTasks};
use agentcoord_core::{Error, Result, limits};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::claim_guard::Held;
use crate::connection::{Claimed, Ended};
use crate::session::CoordinationClient;

/// The maximum number of batches in flight per worker. More would mean smaller batches, and a higher cost per task.
const CALLS: usize = 2;

/// One slot's contribution to a batch.
pub(super) struct Part {
    pub(super) end: EndTask,
    /// Whether the slot wants another task, if there is one.
    pub(super) takes_next: bool,
    /// Releases the task if both the slot and the batch are dropped before the outcome is recorded.
    pub(super) held: Arc<Held>,
}

/// The reply to an outcome, and the next task if the slot wanted one.
type Answer = (Ended, Option<Claimed>);

/// A message to a waiting slot.
enum Word {
    Answer(Result<Answer>),
    /// This slot should send the next batch.
    Lead(Turn),
}

pub(super) struct Turns {
    client: CoordinationClient,
    tags: Vec<String>,
    lease: Option<u64>,
    // Never held across an await.
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    calls: usize,
    /// This is empty unless the maximum number of batches is in flight.
    waiting: VecDeque<(Part, oneshot::Sender<Word>)>,
}

impl Turns {
    pub(super) fn new(client: CoordinationClient, tags: Vec<String>, lease: Option<u64>) -> Self {
        Self {
            client,
            tags,
            lease,
            queue: Mutex::default(),
        }
    }

    /// Records a task's outcome, and claims the next task if the slot wants one.
    ///
    /// # Errors
    /// Fails only if the whole batch fails. If just this outcome is refused, the reply says so.
    pub(super) async fn end(self: &Arc<Self>, part: Part) -> Result<Answer> {
        let turn = match self.begin(part) {
            Ok(turn) => turn,
            Err(word) => match word.await {
                Ok(Word::Answer(answer)) => return answer,
                Ok(Word::Lead(turn)) => turn,
                Err(_) => return Err(Error::unavailable("the worker has stopped")),
            },
        };
        turn.send().await
    }

    /// Starts a batch with this outcome. If too many are in flight, queues it instead and returns a channel to wait on.
    fn begin(self: &Arc<Self>, part: Part) -> Result<Turn, oneshot::Receiver<Word>> {
        let mut queue = self.queue.lock();
        if queue.calls < CALLS {
            queue.calls += 1;
            return Ok(self.turn(part, true));
        }
        let (sender, word) = oneshot::channel();
        queue.waiting.push_back((part, sender));
        Err(word)
    }

    fn turn(self: &Arc<Self>, part: Part, takes_others: bool) -> Turn {
        Turn {
            turns: Arc::clone(self),
            parts: vec![part],
            others: Vec::new(),
            takes_others,
        }
    }
}

/// One batch. When it finishes or is dropped, the next one starts.
struct Turn {
    turns: Arc<Turns>,
    /// The first part belongs to the slot that sends the batch.
    parts: Vec<Part>,
    /// The slots that the other parts belong to.
    others: Vec<oneshot::Sender<Word>>,
    takes_others: bool,
}

impl Turn {
    /// Adds as many waiting outcomes as fit, given the limits on batch length and total result size.
    fn take_others(&mut self) {
        let mut bytes: usize = self.parts.iter().map(|part| part.end.result_bytes()).sum();
        let mut queue = self.turns.queue.lock();
        let fit = queue
            .waiting
            .iter()
            .take(limits::TURN - self.parts.len())
            .take_while(|(part, _)| {
                bytes += part.end.result_bytes();
                bytes <= limits::BLOB_BYTES
            });
        let fit = fit.count();
        for (part, slot) in queue.waiting.drain(..fit) {
            self.parts.push(part);
            self.others.push(slot);
        }
    }

    /// Sends the batch, and returns the reply to its first part.
    async fn send(mut self) -> Result<Answer> {
        if self.takes_others {
            // Slots that received their tasks together often finish together, so give them a chance to join.
            tokio::task::yield_now().await;
            self.take_others();
        }
        let Turns {
            client, tags, lease, ..
        } = &*self.turns;
        let ends = self.parts.iter().map(|part| part.end.clone()).collect();
        let most = self.parts.iter().filter(|part| part.takes_next).count();
        let claim = (most > 0).then(|| NextTasks {
            lease: *lease,
            ..NextTasks::new(tags.clone(), most)
        });
        let turned = client
            .connection()
            .turn(client.actor(), TurnTasks { ends, claim })
            .await;
        let (parts, others) = (std::mem::take(&mut self.parts), std::mem::take(&mut self.others));
        let (ends, claims) = match turned {
            Ok(turned) => turned,
            Err(error) => {
                for (part, slot) in parts.into_iter().skip(1).zip(others) {
                    if let Error::OutcomeUnknown { request, .. } = error {
                        // The connection will resolve this batch in the background.
                        slot.send(Word::Answer(Err(Error::OutcomeUnknown { request, source: None })))
                            .ok();
                    } else {
                        // A single outcome may have caused the error, so resend each of the others separately.
                        self.turns.queue.lock().calls += 1;
                        slot.send(Word::Lead(self.turns.turn(part, false))).ok();
                    }
                }
                return Err(error);
            }
        };
        // Drop this batch now, so that the next one starts before we hand out the replies.
        drop(self);
        let mut claims = claims.into_iter();
        let mut answers = parts.into_iter().zip(ends).map(|(part, ended)| {
            part.held.settle();
            (ended, if part.takes_next { claims.next() } else { None })
        });
        let own = answers
            .next()
            .ok_or_else(|| Error::unavailable("the backend did not confirm the task's outcome"));
        for (other, answer) in others.into_iter().zip(answers) {
            other.send(Word::Answer(Ok(answer))).ok();
        }
        own
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let (part, slot) = {
            let mut queue = self.turns.queue.lock();
            queue.calls -= 1;
            let next = if queue.calls < CALLS {
                queue.waiting.pop_front()
            } else {
                None
            };
            let Some(next) = next else { return };
            queue.calls += 1;
            next
        };
        // If the slot is gone, the new batch is dropped too, which starts the one after it.
        slot.send(Word::Lead(self.turns.turn(part, true))).ok();
    }
}
