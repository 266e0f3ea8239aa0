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

use super::known::{Client, Known, Observe, PendingRequest, observe_response};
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

/// How many requests are remembered, so that they can be repeated.
const MAX_RECENT_REQUESTS: usize = 400;

/// An encoded operation that knows how to decode its response.
#[derive(Clone)]
pub(super) struct Request {
    pub(super) call: Call,
    /// Formats the body.
    pub(super) format_body: fn(&Call) -> String,
    /// Formats a response, regardless of its field order.
    pub(super) format_response: fn(&[u8]) -> String,
    pub(super) observe_response: fn(&[u8], &Call, &mut Known),
}

impl Debug for Request {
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
            (self.format_body)(&self.call)
        )
    }
}

fn format_response<V: Verb<Reply: Debug>>(bytes: &[u8]) -> String {
    match Answer::<V::Reply>::read(bytes, V::NAME) {
        Ok((answer, [])) => format!("{answer:?}"),
        Ok((answer, more)) => {
            let (tasks, new_claims) = (ClaimedTask::read(more), ClaimedTask::read_new_claims(more));
            format!("{answer:?} along with {tasks:?} and {new_claims:?}")
        }
        Err(e) => format!("unreadable response ({e:?}): {}", bytes.escape_ascii()),
    }
}

fn format_body<V: Verb + Debug>(call: &Call) -> String {
    match decode::<V>(&call.body, V::NAME) {
        Ok(body) => format!("{body:?}"),
        Err(e) => format!("unreadable body ({e:?})"),
    }
}

/// The next action in a run.
#[derive(Clone, Debug)]
pub(super) enum Action {
    /// An operation.
    Send(Box<Request>),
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
    recent: Vec<Request>,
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
            recent: Vec::new(),
            wall: 0,
        }
    }

    /// Returns the next action, given the wall-clock time `wall`.
    pub(super) fn next(&mut self, wall: u64) -> Action {
        self.wall = wall;
        match self.random.below(1_000) {
            0..120 => Action::Advance(self.random.number() % 200),
            120..132 => Action::Advance(self.random.number() % 8_000),
            132..135 => Action::Advance(self.random.number() % 90_000),
            135..136 => {
                // All sessions have expired.
                self.known.sessions.keep_newest(2);
                Action::Advance(self.random.number() % (30 * 3_600_000))
            }
            136..140 => Action::SetWall(i64::try_from(self.random.number() % 7_200_000).unwrap_or(0) - 3_600_000),
            140..143 => {
                let boot = self.random.below(2);
                Action::Reboot(format!("boot-{boot}"), self.random.number() % 10_000_000)
            }
            143..220 => match self.repeat_request() {
                Some(encoded) => Action::Send(Box::new(encoded)),
                None => Action::Advance(1),
            },
            _ => Action::Send(Box::new(self.new_request())),
        }
    }

    /// Records a request and learns from its response.
    pub(super) fn record_response(&mut self, encoded: Request, response: &[u8]) {
        (encoded.observe_response)(response, &encoded.call, &mut self.known);
        if self.recent.len() == MAX_RECENT_REQUESTS {
            self.recent.remove(0);
        }
        self.recent.push(encoded);
    }

    /// Returns a variation on an earlier request: an exact repeat, the same number with a different body, or a number
    /// far behind the window.
    fn repeat_request(&mut self) -> Option<Request> {
        // Usually pick a recent request, as a client would after losing a response.
        let start = if self.random.one_in(4) {
            0
        } else {
            self.recent.len().saturating_sub(12)
        };
        let old = self.random.pick(&self.recent[start..]).cloned()?;

        match self.random.below(6) {
            0 => Some(self.reuse_number(old.call.client, old.call.request)),
            1 => {
                let below = old.call.request.0.saturating_sub(REPLAY_WINDOW).max(1);
                Some(self.reuse_number(old.call.client, RequestNo(below)))
            }
            _ => Some(old),
        }
    }

    /// Returns a new request with the given client and number.
    fn reuse_number(&mut self, client: Id, request: RequestNo) -> Request {
        let mut encoded = self.new_request();
        encoded.call.client = client;
        encoded.call.request = request;
        encoded
    }

    fn next_request_id(&mut self) -> (Id, RequestNo) {
        let index = self.random.below(self.clients.len());
        if self.random.one_in(400) {
            self.clients[index] = Client {
                id: self.random.id(),
                next: 1,
            };
        }

        // A jump pushes earlier requests out of the window in which the backend keeps their responses.
        let step = if self.random.one_in(300) { REPLAY_WINDOW - 3 } else { 1 };
        let client = &mut self.clients[index];
        let number = client.next;
        client.next += step;
        (client.id.clone(), RequestNo(number))
    }

    pub(super) fn encode<V: Verb<Reply: Debug + Observe> + Debug>(&mut self, actor: Actor, body: V) -> Request {
        let (client, request) = self.next_request_id();
        self.encode_as(client, request, actor, body)
    }

    pub(super) fn encode_as<V: Verb<Reply: Debug + Observe> + Debug>(
        &mut self,
        client: Id,
        request: RequestNo,
        actor: Actor,
        body: V,
    ) -> Request {
        let fence = self.random.one_in(25).then(|| self.pick_token().0);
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
        Request {
            call,
            format_body: format_body::<V>,
            format_response: format_response::<V>,
            observe_response: observe_response::<V::Reply>,
        }
    }

    pub(super) fn pick_actor(&mut self) -> Actor {
        match self.random.below(40) {
            0 => Actor::System,
            1 => self.pick_human(),
            2 => Actor::Session(self.random.id()),
            _ => self.pick_agent(),
        }
    }

    /// Usually returns a person, and any actor with a probability of one in `times`.
    pub(super) fn mostly_human(&mut self, times: usize) -> Actor {
        if self.random.one_in(times) {
            self.pick_actor()
        } else {
            self.pick_human()
        }
    }

    /// Usually returns AgentCoord itself, and any actor with a probability of one in `times`.
    pub(super) fn mostly_system(&mut self, times: usize) -> Actor {
        if self.random.one_in(times) {
            self.pick_actor()
        } else {
            Actor::System
        }
    }

    fn pick_human(&mut self) -> Actor {
        Actor::Human(self.pick_string(&PEOPLE))
    }

    fn pick_agent(&mut self) -> Actor {
        let session = self.known.sessions.pick(&mut self.random);
        Actor::Session(session.unwrap_or_else(|| self.random.id()))
    }

    /// Usually returns the record's owner, and occasionally another actor.
    pub(super) fn pick_owner(&mut self, session: Option<Id>) -> Actor {
        match session {
            Some(session) if !self.random.one_in(8) => Actor::Session(session),
            _ => self.pick_actor(),
        }
    }

    fn pick_string(&mut self, choices: &[&str]) -> String {
        self.pick(choices).to_owned()
    }

    /// Returns up to `max` distinct choices, sorted.
    pub(super) fn pick_strings(&mut self, choices: &[&str], max: usize) -> Vec<String> {
        let count = self.random.below(max + 1);
        let mut list: Vec<String> = (0..count).map(|_| self.pick_string(choices)).collect();
        list.sort();
        list.dedup();
        list
    }

    pub(super) fn maybe<T>(&mut self, times: usize, value: T) -> Option<T> {
        self.random.one_in(times).then_some(value)
    }

    fn pick_token(&mut self) -> (Token, Option<Id>) {
        let unknown = (Token(self.random.number() % 50), None);
        if self.random.one_in(20) {
            unknown
        } else {
            self.known.locks.pick(&mut self.random).unwrap_or(unknown)
        }
    }

    /// Returns an ID as a user might type it: usually a record's key, and occasionally an unknown ID.
    pub(super) fn typed_id(&mut self, known: Option<String>) -> String {
        match known {
            Some(key) if !self.random.one_in(15) => key,
            _ => self.random.id().as_str()[..8 + self.random.below(25)].to_owned(),
        }
    }

    fn new_request(&mut self) -> Request {
        if self.known.sessions.len() < 5 && self.random.one_in(2) {
            return self.register();
        }
        if self.random.one_in(3) {
            return self.workflow_request();
        }
        if self.random.one_in(15) {
            return self.pacing_request();
        }
        if self.random.one_in(9) {
            return self.chat_request();
        }

        match self.random.below(100) {
            0..6 => self.register(),
            6..7 => {
                let actor = self.mostly_human(4);
                let known = self.known.agents.pick(&mut self.random);
                let body = LeaveAgent {
                    agent: self.typed_id(known),
                    time: 1 + self.random.number() % 60_000,
                };
                self.encode(actor, body)
            }
            10..12 => self.report_handlers(),
            7..10 => {
                let actor = self.pick_agent();
                let progress = self.random.one_in(3);
                let mut body = Heartbeat::default();
                body.progress = progress;
                self.encode(actor, body)
            }
            12..14 => {
                let actor = self.pick_actor();
                let busy = self.random.number() % 60_000;
                let body = UpdateAgent {
                    status: self.maybe(2, "reviewing".to_owned()),
                    working_on: self.maybe(2, String::new()),
                    busy_for: self.maybe(2, busy),
                    heard: self.maybe(2, busy % 3),
                };
                self.encode(actor, body)
            }
            14..15 => {
                let actor = self.pick_actor();
                let reason = self.maybe(2, "done".to_owned());
                if self.random.one_in(3) {
                    return self.evict();
                }
                self.encode(actor, Deregister { reason })
            }
            15..19 => {
                let actor = if self.random.one_in(2) {
                    Actor::System
                } else {
                    self.pick_actor()
                };
                let most = 1 + self.random.number() % 64;
                self.encode(actor, Tick { most })
            }
            19..48 => self.lock_request(),
            48..76 => self.task_request(),
            76..84 => self.board_request(),
            84..95 => self.approval_request(),
            95..96 => self.erase(),
            96..97 => self.prune(),
            97..98 => self.void(),
            98..99 => self.record_outcome(),
            _ => self.audit_request(),
        }
    }

    /// Voids a request, usually one that hasn't been sent yet.
    fn void(&mut self) -> Request {
        let index = self.random.below(self.clients.len());
        let next = self.clients[index].next + 3;
        let request = RequestNo(next.saturating_sub(self.random.number() % 8).max(1));
        let body = VoidRequest {
            client: self.clients[index].id.clone(),
            request,
        };
        let actor = self.mostly_system(5);
        self.encode(actor, body)
    }

    /// Usually returns the session's own lane, and otherwise a named lane or a guard.
    fn pick_lane(&mut self) -> Lane {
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
    pub(super) fn pick_withdrawal(&mut self, pending: Option<PendingRequest>) -> (Id, RequestNo, Option<RequestNo>) {
        match pending {
            Some(pending) if !self.random.one_in(5) => {
                let later = RequestNo(pending.request.0 + 1 + self.random.number() % 3);
                (pending.client, pending.request, self.maybe(3, later))
            }
            _ => {
                let index = self.random.below(self.clients.len());
                let client = &mut self.clients[index];
                client.next += 1;
                (client.id.clone(), RequestNo(client.next - 1), None)
            }
        }
    }

    pub(super) fn next_request_id_for(&mut self, client: &Id) -> (Id, RequestNo) {
        match self.clients.iter_mut().find(|c| c.id == *client) {
            Some(client) => {
                client.next += 1;
                (client.id.clone(), RequestNo(client.next - 1))
            }
            None => (client.clone(), RequestNo(100_000 + self.random.number() % 1_000)),
        }
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.below(choices.len())]
    }
}
