//! A model state: the rows stored by the real rules. Only locks, waiters and sessions distinguish one state from
//! another.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use agentcoord_core::agent::{Deregister, Register, Tick};
use agentcoord_core::ids::{Epoch, Id, RequestNo};
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, ConfirmLock, LockMode, LockPath, Look, ReleaseLock, WaitLock};
use agentcoord_core::machine;
use agentcoord_core::memory::MemoryRows;
use agentcoord_core::op::{Actor, Answer, Call, Op, Verb, decode};
use agentcoord_core::record::{LockRecord, LockTicketRecord};
use agentcoord_core::table::{Record, Table};
use agentcoord_core::time::{Clock, Reading};

use super::guard::Shown;
use super::{Action, GRANTED_IN_TURN, Guard, Scenario, TRUE_CYCLES, expected, ticket};
use crate::actor::registration;
use crate::clock::ManualClock;

/// An owner's fixed data.
#[derive(Clone, Debug)]
struct Seat {
    client: Id,
    session: Id,
    path: String,
}

/// A state of the model.
#[derive(Clone, Debug)]
pub struct World {
    rows: MemoryRows,
    reading: Reading,
    /// The number of the last request.
    requests: u64,
    seats: Arc<Vec<Seat>>,
    /// Sorted by number.
    locks: Vec<LockRecord>,
    /// In queue order.
    waiters: Vec<LockTicketRecord>,
    live: Vec<bool>,
    fault: Option<&'static str>,
    summary: Summary,
}

/// The data that distinguishes states. For numbers and times, only the relative order matters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Summary {
    locks: Vec<Held>,
    waiters: Vec<Waiting>,
    live: Vec<bool>,
    fault: Option<&'static str>,
}

/// A lock: its owner, its paths and their mode, whether it is only offered, and the checkout of an automatic one.
type Held = (String, Vec<LockPath>, LockMode, bool, Option<Id>);

/// A waiter: its owner, its paths and their mode; if it only waits, whether it was told that they are free; and the
/// lock that it is offered.
type Waiting = (String, Vec<LockPath>, LockMode, Option<bool>, Option<usize>);

/// The calls for an action, and their responses.
#[derive(Clone, Debug, Default)]
pub struct Sent {
    /// The calls with their encoded responses.
    pub calls: Vec<(Call, Vec<u8>)>,
    /// The response to a request or poll.
    pub answer: Option<Acquire>,
}

/// Returns a deterministic ID for a number.
fn id(number: usize) -> Id {
    format!("{number:08x}{:024x}", 0)
        .parse()
        .expect("32 hex digits are a valid ID")
}

/// Returns the records of a table.
fn all<R: Record>(rows: &MemoryRows) -> Vec<R> {
    let of = |((table, _), bytes): (&(Table, String), &Vec<u8>)| {
        (*table == R::TABLE).then(|| decode::<R>(bytes, R::TABLE.name()).expect("a record that the rules wrote"))
    };
    rows.records.iter().filter_map(of).collect()
}

impl World {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut seats: Vec<Seat> = Vec::new();
        for (owner, above) in scenario.owners.iter().enumerate() {
            let session = id(0x100 + owner);
            let path = format!("{}{session}/", above.map_or("", |above| &seats[above].path));
            seats.push(Seat {
                client: id(1 + owner),
                session,
                path,
            });
        }
        let mut world = Self {
            rows: MemoryRows::default(),
            reading: ManualClock::default().read(),
            requests: 0,
            seats: Arc::new(seats),
            locks: Vec::new(),
            waiters: Vec::new(),
            live: vec![true; scenario.owners.len()],
            fault: None,
            summary: Summary::default(),
        };
        let mut sent = Sent::default();
        for (owner, above) in scenario.owners.iter().enumerate() {
            world.register(scenario, owner, *above, &mut sent);
        }
        world.look();
        world
    }

    /// Returns the calls that put another backend into the initial state.
    #[must_use]
    pub fn beginning(scenario: &Scenario) -> Sent {
        let mut world = Self {
            requests: 0,
            rows: MemoryRows::default(),
            ..Self::new(scenario)
        };
        let mut sent = Sent::default();
        for (owner, above) in scenario.owners.iter().enumerate() {
            world.register(scenario, owner, *above, &mut sent);
        }
        sent
    }

    fn register(&mut self, scenario: &Scenario, owner: usize, above: Option<usize>, sent: &mut Sent) {
        let above = above.filter(|_| scenario.without != Some(Guard::Tree));
        let body = Register {
            agent: id(0x1_0000 + owner),
            session: self.seats[owner].session.clone(),
            parent: above.map(|above| self.seats[above].session.clone().into()),
            // Time passes only until offers lapse, not until sessions expire.
            ttl: limits::DURATION,
            ..registration(&format!("owner-{owner}"))
        };
        self.send(scenario, owner, Actor::System, body, sent);
    }

    /// Returns how many locks an owner holds, and how many of its requests are waiting.
    pub(super) fn busy(&self, owner: usize) -> (usize, usize) {
        let session = &self.seats[owner].session;
        let held = self
            .locks
            .iter()
            .filter(|lock| lock.session == *session && lock.offer.is_none());
        (
            held.count(),
            self.waiters.iter().filter(|waiter| waiter.session == *session).count(),
        )
    }

    /// Returns whether an owner's session is alive.
    #[must_use]
    pub fn lives(&self, owner: usize) -> bool {
        self.live[owner]
    }

    pub(super) fn ended(&self) -> usize {
        self.live.iter().filter(|lives| !**lives).count()
    }

    /// Returns the locks, including offered ones.
    #[must_use]
    pub fn locks(&self) -> &[LockRecord] {
        &self.locks
    }

    /// Returns the waiting requests, including those with an offered lock.
    #[must_use]
    pub fn waiters(&self) -> &[LockTicketRecord] {
        &self.waiters
    }

    /// Returns the property that the last step has violated.
    pub(super) fn fault(&self) -> Option<&'static str> {
        self.fault
    }

    /// Takes a step.
    pub fn take(&mut self, scenario: &Scenario, action: Action) -> Sent {
        let mut sent = Sent::default();
        match action {
            Action::Ask(owner, wish) => {
                let wish = &scenario.wishes[wish];
                let paths = wish
                    .paths
                    .iter()
                    .map(|path| LockPath::parse(path).expect("a path"))
                    .collect();
                let mut body = AcquireLock {
                    mode: wish.mode,
                    ..AcquireLock::new(paths)
                };
                if let Some(number) = wish.checkout {
                    (body.checkout, body.wait) = (Some(id(number)), Some(0));
                }
                let asked = self.asked(owner, &body, wish.takes);
                sent.answer = if wish.takes {
                    self.send(scenario, owner, self.actor(owner), body, &mut sent)
                } else {
                    self.send(scenario, owner, self.actor(owner), WaitLock::from(body), &mut sent)
                };
                self.judge(&asked, sent.answer.as_ref());
            }
            Action::Look(at) => {
                let waiter = self.waiters[at].clone();
                if scenario.without == Some(Guard::Looks) && waiter.waits() {
                    sent.answer = Some(Acquire::Queued {
                        ticket: ticket(&id(0), 0),
                        tick_in: None,
                    });
                    return sent;
                }
                let owner = self
                    .seats
                    .iter()
                    .position(|seat| seat.session == waiter.session)
                    .expect("an owner");
                let key = self.key_of(&waiter);
                sent.answer = self.send(
                    scenario,
                    owner,
                    self.actor(owner),
                    ConfirmLock { ticket: key.into() },
                    &mut sent,
                );
                if waiter.waits() {
                    self.judge(&waiter, sent.answer.as_ref());
                }
            }
            Action::Release(at) => {
                let lock = self.locks[at].clone();
                let owner = self
                    .seats
                    .iter()
                    .position(|seat| seat.session == lock.session)
                    .expect("an owner");
                let body = ReleaseLock {
                    number: lock.number,
                    paths: Vec::new(),
                };
                self.send(scenario, owner, self.actor(owner), body, &mut sent);
            }
            Action::End(owner) => {
                self.send(
                    scenario,
                    owner,
                    self.actor(owner),
                    Deregister { reason: None },
                    &mut sent,
                );
                self.live[owner] = false;
            }
            Action::Pass => {
                self.reading.boot += limits::OFFER;
                self.reading.wall += limits::OFFER;
                self.send(
                    scenario,
                    0,
                    Actor::System,
                    Tick {
                        most: limits::WORK_PER_STEP as u64,
                    },
                    &mut sent,
                );
            }
        }
        self.look();
        sent
    }

    fn actor(&self, owner: usize) -> Actor {
        Actor::Session(self.seats[owner].session.clone())
    }

    /// Returns a new request as if it were at the end of the queue.
    fn asked(&self, owner: usize, body: &AcquireLock, takes: bool) -> LockTicketRecord {
        LockTicketRecord {
            seq: u64::MAX,
            session: self.seats[owner].session.clone(),
            owner: self.seats[owner].path.clone(),
            agent: String::new(),
            name: String::new(),
            mode: body.mode,
            paths: body.paths.clone(),
            since: 0,
            intent: None,
            ttl: None,
            deadline: None,
            offered: None,
            look: (!takes).then_some(Look::Waiting),
            checkout: body.checkout.clone(),
        }
    }

    /// Compares the response to a request or poll with the expected one. The state is still as it was before the call.
    fn judge(&mut self, asked: &LockTicketRecord, answer: Option<&Acquire>) {
        let is_blocked = !expected::blockers(asked, &self.locks, &self.waiters).is_empty();
        let is_granted = matches!(answer, Some(Acquire::Granted(_) | Acquire::Free));
        // An upgrade is the only reason to refuse a well-formed request.
        let is_refused = answer.is_none();
        if is_refused != expected::is_upgrade(asked, &self.locks) || (!is_refused && is_blocked == is_granted) {
            self.fault = Some(GRANTED_IN_TURN);
        } else if matches!(answer, Some(Acquire::Deadlock { .. }))
            && !expected::waits_for_itself(asked, &self.locks, &self.waiters)
        {
            self.fault = Some(TRUE_CYCLES);
        }
    }

    fn key_of(&self, waiter: &LockTicketRecord) -> String {
        let is = |bytes: &Vec<u8>| decode::<LockTicketRecord>(bytes, "ticket").is_ok_and(|record| record == *waiter);
        let found = self
            .rows
            .records
            .iter()
            .find(|((table, _), bytes)| *table == Table::LockTicket && is(bytes));
        found.expect("the waiter's record").0.1.clone()
    }

    /// Runs a call with the real rules.
    fn send<V: Verb>(
        &mut self,
        scenario: &Scenario,
        owner: usize,
        actor: Actor,
        body: V,
        sent: &mut Sent,
    ) -> Option<V::Reply> {
        self.requests += 1;
        let client = self.seats[owner].client.clone();
        let op = Op {
            epoch: Epoch(1),
            client,
            request: RequestNo(self.requests),
            actor,
            fence: None,
            body,
        };
        let call = Call::encode(&op).expect("well-formed");
        let mut shown = Shown {
            rows: &mut self.rows,
            without: scenario.without,
        };
        let answer = machine::run(&mut shown, &call, &self.reading)
            .expect("in-memory rows never fail")
            .answer;
        // Every request is new, so the replay records make no difference.
        let is_kept_for_repeats = |table| matches!(table, Table::Ring | Table::Client);
        self.rows.records.retain(|(table, _), _| !is_kept_for_repeats(*table));
        self.rows
            .entries
            .retain(|entry| entry.parts().get(2) != Some(&"client"));
        let reply = match decode::<Answer<V::Reply>>(&answer, V::NAME) {
            Ok(Answer::Done { reply, .. }) => Some(reply),
            _ => None,
        };
        sent.calls.push((call, answer));
        reply
    }

    /// Reads the data that distinguishes this state from others.
    fn look(&mut self) {
        self.locks = all::<LockRecord>(&self.rows);
        self.locks.sort_by_key(|lock| lock.number);
        self.waiters = all::<LockTicketRecord>(&self.rows);
        self.waiters.sort_by_key(|waiter| waiter.seq);
        let offered = |number| self.locks.iter().position(|lock| lock.number == number);
        let lock = |l: &LockRecord| {
            (
                l.owner.clone(),
                l.paths.clone(),
                l.mode,
                l.offer.is_some(),
                l.checkout.clone(),
            )
        };
        let waiter = |w: &LockTicketRecord| {
            let look = w.look.map(|look| look == Look::Free);
            (
                w.owner.clone(),
                w.paths.clone(),
                w.mode,
                look,
                w.offered.and_then(offered),
            )
        };
        self.summary = Summary {
            locks: self.locks.iter().map(lock).collect(),
            waiters: self.waiters.iter().map(waiter).collect(),
            live: self.live.clone(),
            fault: self.fault,
        };
    }
}

impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.summary.hash(state);
    }
}

impl PartialEq for World {
    fn eq(&self, other: &Self) -> bool {
        self.summary == other.summary
    }
}
