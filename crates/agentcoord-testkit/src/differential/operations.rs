//! Generates random operations, most of them sensible.

mod agents;
mod approvals;
mod audit;
mod board;
mod locks;

use std::fmt::Debug;

use agentcoord_core::agent::{Deregister, Heartbeat, LeaveAgent, Tick, UpdateAgent};
use agentcoord_core::ids::{Epoch, Id, RequestNo, Token};
use agentcoord_core::limits::REPLAY_WINDOW;
use agentcoord_core::op::{Actor, Answer, Call, Op, Verb, decode};
use agentcoord_core::owner::Lane;
use agentcoord_core::request::VoidRequest;
use agentcoord_core::task::ClaimedTask;

use super::known::{Asking, Client, Known, Teach, learn};
use crate::random::Random;

pub(super) const PATHS: [&str; 11] = [
    "a",
    "a/",
    "a/b",
    "a/b/",
    "a-b",
    "b",
    "ä/ö",
    "src/main.rs",
    "src/main.rs.bak",
    "src/",
    "@git/index",
];
pub(super) const TAGS: [&str; 5] = ["backend", "back", "frontend", "docs", "ünïcode tag"];
pub(super) const CAPABILITIES: [&str; 4] = ["rust", "python", "gpu", "c++"];
const PEOPLE: [&str; 4] = ["eve", "mallory", "trent", "ada"];

/// An encoded operation that knows how to decode its response.
#[derive(Clone)]
pub(super) struct Asked {
    pub(super) call: Call,
    /// Formats the body.
    pub(super) words: fn(&Call) -> String,
    /// Formats a response, regardless of its field order.
    pub(super) read: fn(&[u8]) -> String,
    pub(super) learn: fn(&[u8], &Call, &mut Known),
}

impl Debug for Asked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Call {
            verb,
            client,
            request,
            actor,
            ..
        } = &self.call;
        write!(
            f,
            "{verb} by {actor:?} as {}-{request}: {}",
            &client.as_str()[..8],
            (self.words)(&self.call)
        )
    }
}

fn read<V: Verb<Reply: Debug>>(bytes: &[u8]) -> String {
    match Answer::<V::Reply>::read(bytes, V::NAME) {
        Ok((answer, [])) => format!("{answer:?}"),
        Ok((answer, more)) => format!("{answer:?} along with {:?}", ClaimedTask::read(more)),
        Err(e) => format!("unreadable response ({e:?}): {}", bytes.escape_ascii()),
    }
}

fn words<V: Verb + Debug>(call: &Call) -> String {
    match decode::<V>(&call.body, V::NAME) {
        Ok(body) => format!("{body:?}"),
        Err(e) => format!("unreadable body ({e:?})"),
    }
}

/// The next event in a run.
#[derive(Clone, Debug)]
pub(super) enum Next {
    /// An operation.
    Ask(Box<Asked>),
    /// Both clocks advance by this many milliseconds.
    Advance(u64),
    /// The wall clock is shifted by this many milliseconds.
    SetWall(i64),
    /// The callers reboot, and the new boot clock starts at this time.
    Reboot(String, u64),
}

pub(super) struct Generator {
    pub(super) random: Random,
    pub(super) known: Known,
    epoch: Epoch,
    clients: Vec<Client>,
    asked: Vec<Asked>,
    /// The wall-clock time.
    pub(super) wall: u64,
}

impl Generator {
    pub(super) fn new(seed: u64, epoch: Epoch) -> Self {
        let mut random = Random::new(seed);
        let clients = (0..4)
            .map(|_| Client {
                id: random.id(),
                next: 1,
            })
            .collect();
        Self {
            random,
            known: Known::default(),
            epoch,
            clients,
            asked: Vec::new(),
            wall: 0,
        }
    }

    /// Returns the next event, given the wall-clock time `wall`.
    pub(super) fn next(&mut self, wall: u64) -> Next {
        self.wall = wall;
        match self.random.below(1_000) {
            0..120 => Next::Advance(self.random.number() % 200),
            120..132 => Next::Advance(self.random.number() % 8_000),
            132..135 => Next::Advance(self.random.number() % 90_000),
            135..136 => {
                // All sessions have expired.
                self.known.sessions.keep(2);
                Next::Advance(self.random.number() % (30 * 3_600_000))
            }
            136..140 => Next::SetWall(i64::try_from(self.random.number() % 7_200_000).unwrap_or(0) - 3_600_000),
            140..143 => {
                let boot = self.random.below(2);
                Next::Reboot(format!("boot-{boot}"), self.random.number() % 10_000_000)
            }
            143..220 => match self.again() {
                Some(asked) => Next::Ask(Box::new(asked)),
                None => Next::Advance(1),
            },
            _ => Next::Ask(Box::new(self.fresh())),
        }
    }

    /// Records a request and learns from its response.
    pub(super) fn answered(&mut self, asked: Asked, answer: &[u8]) {
        (asked.learn)(answer, &asked.call, &mut self.known);
        if self.asked.len() == 400 {
            self.asked.remove(0);
        }
        self.asked.push(asked);
    }

    /// Returns a variation on an earlier request: an exact repeat, the same number with a different body, or a number
    /// far behind the window.
    fn again(&mut self) -> Option<Asked> {
        // Usually pick a recent request, as a client would after losing a response.
        let recent = if self.random.one_in(4) {
            0
        } else {
            self.asked.len().saturating_sub(12)
        };
        let old = self.random.pick(&self.asked[recent..]).cloned()?;
        match self.random.below(6) {
            0 => {
                let mut other = self.fresh();
                self.renumber(&mut other, old.call.client.clone(), old.call.request);
                Some(other)
            }
            1 => {
                let mut other = self.fresh();
                let below = old.call.request.0.saturating_sub(REPLAY_WINDOW).max(1);
                self.renumber(&mut other, old.call.client.clone(), RequestNo(below));
                Some(other)
            }
            _ => Some(old),
        }
    }

    fn renumber(&mut self, asked: &mut Asked, client: Id, request: RequestNo) {
        asked.call.client = client;
        asked.call.request = request;
    }

    fn number(&mut self) -> (Id, RequestNo) {
        let at = self.random.below(self.clients.len());
        if self.random.one_in(400) {
            self.clients[at] = Client {
                id: self.random.id(),
                next: 1,
            };
        }
        // A jump pushes earlier requests out of the window in which the backend keeps their responses.
        let step = if self.random.one_in(300) { REPLAY_WINDOW - 3 } else { 1 };
        let client = &mut self.clients[at];
        let number = client.next;
        client.next += step;
        (client.id.clone(), RequestNo(number))
    }

    pub(super) fn ask<V: Verb<Reply: Debug + Teach> + Debug>(&mut self, actor: Actor, body: V) -> Asked {
        let (client, request) = self.number();
        self.ask_as(client, request, actor, body)
    }

    pub(super) fn ask_as<V: Verb<Reply: Debug + Teach> + Debug>(
        &mut self,
        client: Id,
        request: RequestNo,
        actor: Actor,
        body: V,
    ) -> Asked {
        let fence = self.random.one_in(25).then(|| self.token().0);
        let op = Op {
            epoch: self.epoch,
            client,
            request,
            actor,
            fence,
            body,
        };
        let mut call = Call::encode(&op).expect("generated requests pass client-side validation");
        call.again = self.random.one_in(20);
        Asked {
            call,
            words: words::<V>,
            read: read::<V>,
            learn: learn::<V::Reply>,
        }
    }

    pub(super) fn actor(&mut self) -> Actor {
        match self.random.below(40) {
            0 => Actor::System,
            1 => self.human(),
            2 => Actor::Session(self.random.id()),
            _ => self.agent(),
        }
    }

    pub(super) fn human(&mut self) -> Actor {
        Actor::Human(self.one(&PEOPLE))
    }

    fn agent(&mut self) -> Actor {
        let session = self.known.sessions.pick(&mut self.random);
        Actor::Session(session.unwrap_or_else(|| self.random.id()))
    }

    /// Usually returns the record's owner, and occasionally another actor.
    pub(super) fn owner(&mut self, session: Option<Id>) -> Actor {
        match session {
            Some(session) if !self.random.one_in(8) => Actor::Session(session),
            _ => self.actor(),
        }
    }

    fn one(&mut self, of: &[&str]) -> String {
        of[self.random.below(of.len())].to_owned()
    }

    pub(super) fn some(&mut self, of: &[&str], most: usize) -> Vec<String> {
        let mut list: Vec<String> = (0..self.random.below(most + 1)).map(|_| self.one(of)).collect();
        list.sort();
        list.dedup();
        list
    }

    pub(super) fn maybe<T>(&mut self, times: usize, value: T) -> Option<T> {
        self.random.one_in(times).then_some(value)
    }

    fn token(&mut self) -> (Token, Option<Id>) {
        let made_up = (Token(self.random.number() % 50), None);
        if self.random.one_in(20) {
            made_up
        } else {
            self.known.locks.pick(&mut self.random).unwrap_or(made_up)
        }
    }

    /// Returns an ID as a user might type it: usually a record's key, and occasionally an unknown ID.
    pub(super) fn typed(&mut self, known: Option<String>) -> String {
        match known {
            Some(key) if !self.random.one_in(15) => key,
            _ => self.random.id().as_str()[..8 + self.random.below(25)].to_owned(),
        }
    }

    fn fresh(&mut self) -> Asked {
        if self.known.sessions.len() < 5 && self.random.one_in(2) {
            return self.register();
        }
        match self.random.below(100) {
            0..6 => self.register(),
            6..7 => {
                let actor = if self.random.one_in(4) {
                    self.actor()
                } else {
                    self.human()
                };
                let known = self.known.agents.pick(&mut self.random);
                let body = LeaveAgent {
                    agent: self.typed(known),
                    time: 1 + self.random.number() % 60_000,
                };
                self.ask(actor, body)
            }
            7..12 => {
                let (actor, progress) = (self.agent(), self.random.one_in(3));
                self.ask(actor, Heartbeat { progress })
            }
            12..14 => {
                let actor = self.actor();
                let busy = self.random.number() % 60_000;
                let body = UpdateAgent {
                    status: self.maybe(2, "reviewing".to_owned()),
                    working_on: self.maybe(2, String::new()),
                    busy_for: self.maybe(2, busy),
                    heard: self.maybe(2, busy % 3),
                };
                self.ask(actor, body)
            }
            14..15 => {
                let actor = self.actor();
                let reason = self.maybe(2, "done".to_owned());
                if self.random.one_in(3) {
                    return self.evict();
                }
                self.ask(actor, Deregister { reason })
            }
            15..19 => {
                let actor = if self.random.one_in(2) {
                    Actor::System
                } else {
                    self.actor()
                };
                let most = 1 + self.random.number() % 64;
                self.ask(actor, Tick { most })
            }
            19..48 => self.locks(),
            48..76 => self.tasks(),
            76..84 => self.board(),
            84..96 => self.approvals(),
            96..97 => self.prune(),
            98..99 => self.record_outcome(),
            97..98 => self.void(),
            _ => self.audit(),
        }
    }

    /// Voids a request, usually one that hasn't been sent yet.
    fn void(&mut self) -> Asked {
        let at = self.random.below(self.clients.len());
        let next = self.clients[at].next + 3;
        let request = RequestNo(next.saturating_sub(self.random.number() % 8).max(1));
        let body = VoidRequest {
            client: self.clients[at].id.clone(),
            request,
        };
        let actor = if self.random.one_in(5) {
            self.actor()
        } else {
            Actor::System
        };
        self.ask(actor, body)
    }

    /// Usually returns the session's own lane, and otherwise a named lane or a guard.
    fn lane(&mut self) -> Lane {
        let named = Lane::named("second").expect("a valid name");
        match self.random.below(8) {
            0 => named,
            1 => named.guard(1),
            2 => Lane::default().guard(1 + self.random.number() % 2),
            3 => Lane::default().guard(1).guard(3),
            _ => Lane::default(),
        }
    }

    /// Returns a request to withdraw: either one that got a response, or one that hasn't been sent yet.
    pub(super) fn withdrawn(&mut self, asking: Option<Asking>) -> (Id, RequestNo, Option<RequestNo>) {
        match asking {
            Some(asking) if !self.random.one_in(5) => {
                let later = RequestNo(asking.request.0 + 1 + self.random.number() % 3);
                (asking.client, asking.request, self.maybe(3, later))
            }
            _ => {
                let at = self.random.below(self.clients.len());
                let client = &mut self.clients[at];
                client.next += 1;
                (client.id.clone(), RequestNo(client.next - 1), None)
            }
        }
    }

    pub(super) fn number_of(&mut self, client: &Id) -> (Id, RequestNo) {
        match self.clients.iter_mut().find(|c| c.id == *client) {
            Some(client) => {
                client.next += 1;
                (client.id.clone(), RequestNo(client.next - 1))
            }
            None => (client.clone(), RequestNo(100_000 + self.random.number() % 1_000)),
        }
    }

    fn one_of<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.random.below(of.len())]
    }
}
