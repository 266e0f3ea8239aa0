//! Turns that the slots of a worker share. While few calls are under way, an end of a task is sent at once, with all
//! others that are ready. Otherwise it waits for a call to return, and goes together with the ends that have come
//! meanwhile.
//!
//! The slot that ends first sends the turn and passes the answers to the others.

use std::collections::VecDeque;
use std::sync::Arc;

use agentcoord_core::task::{EndTask, NextTasks, TurnTasks};
use agentcoord_core::{Error, Result, limits};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::held::Held;
use crate::connection::{Claimed, Ended};
use crate::session::CoordinationClient;

/// Most turns that a worker has under way. With more, each has fewer ends, and costs more for each of them.
const CALLS: usize = 2;

/// The end of a task, as its slot hands it in.
pub(super) struct Part {
    pub(super) end: EndTask,
    /// Whether the slot takes the next task, if there is one.
    pub(super) takes_next: bool,
    /// Puts the task back if the slot and the turn are gone before the end is recorded.
    pub(super) held: Arc<Held>,
}

/// The answer to an end, and the next task if the slot takes one.
type Answer = (Ended, Option<Claimed>);

/// What a slot that waits is told.
enum Word {
    Answer(Result<Answer>),
    /// To send the next turn.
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
    /// Empty unless all calls are under way.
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

    /// Ends a task, and claims the next one if the slot takes it.
    ///
    /// # Errors
    /// Those of the whole turn. A refusal of this end is part of the answer.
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

    /// Returns a turn with this end, or what tells how it goes on when enough calls are under way.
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

/// One turn. When it is over or dropped, the next one goes.
struct Turn {
    turns: Arc<Turns>,
    /// The first part is that of the slot that sends the turn.
    parts: Vec<Part>,
    /// The slots of the other parts.
    others: Vec<oneshot::Sender<Word>>,
    takes_others: bool,
}

impl Turn {
    /// Adds the ends that wait: as many as may go together, and fewer when their results are large.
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

    /// Sends the turn, and returns the answer to its first part.
    async fn send(mut self) -> Result<Answer> {
        if self.takes_others {
            // The slots that got their tasks together may be ready together, too.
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
                        // The connection settles the turn in the background.
                        slot.send(Word::Answer(Err(Error::OutcomeUnknown { request, source: None })))
                            .ok();
                    } else {
                        // One end may be the reason, so each of the others goes alone.
                        self.turns.queue.lock().calls += 1;
                        slot.send(Word::Lead(self.turns.turn(part, false))).ok();
                    }
                }
                return Err(error);
            }
        };
        // Ends this turn, so that the next one goes before the answers are passed on.
        drop(self);
        let mut claims = claims.into_iter();
        let mut answers = parts.into_iter().zip(ends).map(|(part, ended)| {
            part.held.settle();
            (ended, if part.takes_next { claims.next() } else { None })
        });
        let own = answers
            .next()
            .ok_or_else(|| Error::unavailable("the engine answered no end"));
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
        // Without the slot, this turn is dropped as well, and the next one goes.
        slot.send(Word::Lead(self.turns.turn(part, true))).ok();
    }
}
