//! A model state: the rows stored by the real rules. Only locks, waiters and sessions distinguish one state from
//! another.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use agentcoord_core::agent::{Deregister, Register, Tick};
use agentcoord_core::ids::{Epoch, Id, RequestNo, Ticket};
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, ConfirmLock, LockMode, LockPath, Look, ReleaseLock, WaitLock};
use agentcoord_core::machine;
use agentcoord_core::memory::MemoryRows;
use agentcoord_core::op::{Actor, Answer, Call, Op, Verb, decode};
use agentcoord_core::owner::Lane;
use agentcoord_core::record::{LockRecord, LockTicketRecord};
use agentcoord_core::table::{Record, Table};
use agentcoord_core::time::{Clock, Reading};

use super::guard::FilteredRows;
use super::{Action, FAIR_GRANTS, Guard, LockRequest, NO_FALSE_DEADLOCKS, Scenario, expected};
use crate::actor::{lock_path, lock_request, registration};
use crate::clock::ManualClock;

/// An owner's IDs and its path in the owner tree.
#[derive(Clone, Debug)]
struct Identity {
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
    last_request: u64,
    identities: Arc<Vec<Identity>>,
    /// Sorted by number.
    locks: Vec<LockRecord>,
    /// In queue order.
    waiters: Vec<LockTicketRecord>,
    live: Vec<bool>,
    violation: Option<&'static str>,
    summary: Summary,
}

/// The data that distinguishes states. For numbers and times, only the relative order matters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Summary {
    locks: Vec<LockSummary>,
    waiters: Vec<WaiterSummary>,
    live: Vec<bool>,
    violation: Option<&'static str>,
}

/// The parts of a lock that distinguish states.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LockSummary {
    owner: String,
    paths: Vec<LockPath>,
    mode: LockMode,
    is_offer: bool,
    checkout: Option<Id>,
}

/// The parts of a waiter that distinguish states.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct WaiterSummary {
    owner: String,
    paths: Vec<LockPath>,
    mode: LockMode,
    /// For a wait that doesn't acquire its paths, whether it has been notified that they're free.
    is_notified: Option<bool>,
    /// The index of the lock that it's being offered.
    offered: Option<usize>,
    is_at_front: bool,
}

/// The calls for an action, and their responses.
#[derive(Clone, Debug, Default)]
pub struct Exchange {
    /// The calls with their encoded responses.
    pub calls: Vec<(Call, Vec<u8>)>,
    /// The response to a request or poll.
    pub response: Option<Acquire>,
}

/// Returns a deterministic ID for a number.
fn numbered_id(number: usize) -> Id {
    format!("{number:08x}{:024x}", 0)
        .parse()
        .expect("32 hex digits are a valid ID")
}

/// Returns the records of a table.
fn read_records<R: Record>(rows: &MemoryRows) -> Vec<R> {
    rows.records
        .iter()
        .filter(|((table, _), _)| *table == R::TABLE)
        .map(|(_, bytes)| decode::<R>(bytes, R::TABLE.name()).expect("a record that the rules wrote"))
        .collect()
}

impl World {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut identities: Vec<Identity> = Vec::new();
        for (owner, parent) in scenario.owners.iter().enumerate() {
            let session = numbered_id(0x100 + owner);
            let path = format!("{}{session}/", parent.map_or("", |parent| &identities[parent].path));
            identities.push(Identity {
                client: numbered_id(1 + owner),
                session,
                path,
            });
        }

        let mut world = Self {
            rows: MemoryRows::default(),
            reading: ManualClock::default().read(),
            last_request: 0,
            identities: Arc::new(identities),
            locks: Vec::new(),
            waiters: Vec::new(),
            live: vec![true; scenario.owners.len()],
            violation: None,
            summary: Summary::default(),
        };

        world.register_owners(scenario);
        world.refresh();
        world
    }

    /// Returns the calls that put another backend into the initial state.
    #[must_use]
    pub fn setup_calls(scenario: &Scenario) -> Exchange {
        let mut world = Self {
            last_request: 0,
            rows: MemoryRows::default(),
            ..Self::new(scenario)
        };

        world.register_owners(scenario)
    }

    fn register_owners(&mut self, scenario: &Scenario) -> Exchange {
        let mut exchange = Exchange::default();
        for (owner, parent) in scenario.owners.iter().enumerate() {
            self.register(scenario, owner, *parent, &mut exchange);
        }
        exchange
    }

    fn register(&mut self, scenario: &Scenario, owner: usize, parent: Option<usize>, exchange: &mut Exchange) {
        let parent = parent.filter(|_| scenario.disabled != Some(Guard::Tree));
        let body = Register {
            agent: numbered_id(0x1_0000 + owner),
            session: self.identities[owner].session.clone(),
            parent: parent.map(|parent| self.identities[parent].session.clone().into()),
            // Time passes only until offers lapse, not until sessions expire.
            ttl: limits::DURATION,
            ..registration(&format!("owner-{owner}"))
        };
        self.send(scenario, owner, Actor::System, body, exchange);
    }

    /// Returns how many locks an owner holds, and how many of its requests are waiting.
    pub(super) fn count_locks_and_waits(&self, owner: usize) -> (usize, usize) {
        let session = &self.identities[owner].session;
        let held = self
            .locks
            .iter()
            .filter(|lock| lock.session == *session && lock.offer.is_none());
        let waiting = self.waiters.iter().filter(|waiter| waiter.session == *session);
        (held.count(), waiting.count())
    }

    /// Returns whether an owner's session is alive.
    #[must_use]
    pub fn is_live(&self, owner: usize) -> bool {
        self.live[owner]
    }

    pub(super) fn count_ended(&self) -> usize {
        self.live.iter().filter(|is_live| !**is_live).count()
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
    pub(super) fn violation(&self) -> Option<&'static str> {
        self.violation
    }

    /// Applies an action.
    pub fn apply(&mut self, scenario: &Scenario, action: Action) -> Exchange {
        let mut exchange = Exchange::default();

        match action {
            Action::Request(owner, index) => {
                self.request_lock(scenario, owner, &scenario.requests[index], &mut exchange);
            }
            Action::Poll(index) => {
                let waiter = self.waiters[index].clone();
                if scenario.disabled == Some(Guard::Polling) && waiter.is_queued() {
                    exchange.response = Some(Acquire::Queued {
                        ticket: Ticket::of(&numbered_id(0), RequestNo(0)),
                        tick_in: None,
                    });
                    return exchange;
                }
                self.poll(scenario, &waiter, &mut exchange);
            }
            Action::Release(index) => {
                let lock = &self.locks[index];
                let owner = self.find_owner(&lock.session);
                let body = ReleaseLock {
                    number: lock.number,
                    paths: Vec::new(),
                };
                self.send(scenario, owner, self.actor(owner), body, &mut exchange);
            }
            Action::End(owner) => {
                let body = Deregister { reason: None };
                self.send(scenario, owner, self.actor(owner), body, &mut exchange);
                self.live[owner] = false;
            }
            Action::AdvanceClock => {
                self.reading.boot += limits::OFFER;
                self.reading.wall += limits::OFFER;

                let body = Tick {
                    most: limits::WORK_PER_STEP as u64,
                };
                self.send(scenario, 0, Actor::System, body, &mut exchange);
            }
        }

        self.refresh();
        exchange
    }

    fn request_lock(&mut self, scenario: &Scenario, owner: usize, request: &LockRequest, exchange: &mut Exchange) {
        let mut body = AcquireLock {
            mode: request.mode,
            ..lock_request(request.paths)
        };
        if let Some(number) = request.checkout {
            body.checkout = Some(numbered_id(number));
            body.wait = Some(0);
        }
        if scenario.uses_guards {
            body.lane = self.find_unused_guard(owner);
        }
        let waiter = self.new_waiter(owner, &body, request.acquires);

        exchange.response = if request.acquires {
            self.send(scenario, owner, self.actor(owner), body, exchange)
        } else {
            self.send(scenario, owner, self.actor(owner), WaitLock::from(body), exchange)
        };
        self.check_response(&waiter, exchange.response.as_ref());
    }

    fn find_unused_guard(&self, owner: usize) -> Lane {
        let is_unused = |guard: &Lane| {
            let path = self.identities[owner].path.clone() + guard.as_str();
            self.locks.iter().all(|lock| lock.owner != path)
        };
        let mut guards = (0..=self.locks.len() as u64).map(|number| Lane::default().guard(number));
        guards.find(is_unused).expect("more guards than locks")
    }

    /// Returns whether an owner holds a lock that overlaps one of these paths.
    pub(super) fn holds_any(&self, owner: usize, paths: &[&str]) -> bool {
        let session = &self.identities[owner].session;
        let own = self.locks.iter().filter(|lock| lock.session == *session);
        let mut held = own.flat_map(|lock| &lock.paths);
        held.any(|held| paths.iter().any(|path| lock_path(path).overlaps(held)))
    }

    fn poll(&mut self, scenario: &Scenario, waiter: &LockTicketRecord, exchange: &mut Exchange) {
        let owner = self.find_owner(&waiter.session);
        let body = ConfirmLock {
            ticket: self.find_ticket_key(waiter).into(),
        };

        exchange.response = self.send(scenario, owner, self.actor(owner), body, exchange);
        if waiter.is_queued() {
            self.check_response(waiter, exchange.response.as_ref());
        }
    }

    fn find_owner(&self, session: &Id) -> usize {
        let index = self.identities.iter().position(|identity| identity.session == *session);
        index.expect("an owner")
    }

    fn actor(&self, owner: usize) -> Actor {
        Actor::Session(self.identities[owner].session.clone())
    }

    /// Returns a new request as if it were at the end of the queue.
    fn new_waiter(&self, owner: usize, body: &AcquireLock, acquires: bool) -> LockTicketRecord {
        LockTicketRecord {
            seq: u64::MAX,
            session: self.identities[owner].session.clone(),
            owner: self.identities[owner].path.clone() + body.lane.as_str(),
            agent: String::new(),
            name: String::new(),
            mode: body.mode,
            paths: body.paths.clone(),
            since: 0,
            intent: None,
            ttl: None,
            deadline: None,
            offered: None,
            look: (!acquires).then_some(Look::Waiting),
            checkout: body.checkout.clone(),
        }
    }

    /// Compares the response to a request or poll with the expected one. The state is still as it was before the call.
    fn check_response(&mut self, request: &LockTicketRecord, response: Option<&Acquire>) {
        let Self { locks, waiters, .. } = self;
        let is_held = !expected::find_blockers(request, locks, &[]).is_empty();
        let is_blocked = expected::is_blocked_without_guards(request, locks, waiters);
        let may_pass = !is_held && expected::waits_for_itself(request, locks, waiters, waiters);

        let is_fair = match response {
            // An upgrade is the only reason to refuse a well-formed request.
            None => expected::is_upgrade(request, locks),
            Some(_) if expected::is_upgrade(request, locks) => false,
            Some(Acquire::Granted(_) | Acquire::Free) => !is_blocked || may_pass,
            Some(_) => is_blocked,
        };
        if !is_fair {
            self.violation = Some(FAIR_GRANTS);
        } else if matches!(response, Some(Acquire::Deadlock { .. }))
            && !expected::waits_for_itself(request, locks, waiters, &[])
        {
            self.violation = Some(NO_FALSE_DEADLOCKS);
        }
    }

    fn find_ticket_key(&self, waiter: &LockTicketRecord) -> String {
        let is_waiter =
            |bytes: &[u8]| decode::<LockTicketRecord>(bytes, "ticket").is_ok_and(|record| record == *waiter);

        let mut records = self.rows.records.iter();
        let ((_, key), _) = records
            .find(|((table, _), bytes)| *table == Table::LockTicket && is_waiter(bytes))
            .expect("the waiter's record");
        key.clone()
    }

    /// Runs a call with the real rules.
    fn send<V: Verb>(
        &mut self,
        scenario: &Scenario,
        owner: usize,
        actor: Actor,
        body: V,
        exchange: &mut Exchange,
    ) -> Option<V::Reply> {
        self.last_request += 1;
        let client = self.identities[owner].client.clone();
        let op = Op {
            epoch: Epoch(1),
            client,
            request: RequestNo(self.last_request),
            actor,
            fence: None,
            body,
        };

        let call = Call::encode(&op).expect("well-formed");
        let mut rows = FilteredRows {
            rows: &mut self.rows,
            disabled: scenario.disabled,
        };
        let output = machine::run(&mut rows, &call, &self.reading).expect("in-memory rows never fail");
        let response = output.answer;

        // Every request is new, so the replay records make no difference.
        let is_replay_table = |table| matches!(table, Table::Ring | Table::Client);
        self.rows.records.retain(|(table, _), _| !is_replay_table(*table));
        self.rows
            .entries
            .retain(|entry| entry.parts().get(2) != Some(&"client"));

        let reply = match decode::<Answer<V::Reply>>(&response, V::NAME) {
            Ok(Answer::Done { reply, .. }) => Some(reply),
            _ => None,
        };
        exchange.calls.push((call, response));
        reply
    }

    /// Reads the data that distinguishes this state from others.
    fn refresh(&mut self) {
        self.locks = read_records::<LockRecord>(&self.rows);
        self.locks.sort_by_key(|lock| lock.number);
        self.waiters = read_records::<LockTicketRecord>(&self.rows);
        self.waiters.sort_by_key(|waiter| waiter.seq);

        let lock_index = |number| self.locks.iter().position(|lock| lock.number == number);
        let locks = self.locks.iter().map(|lock| LockSummary {
            owner: lock.owner.clone(),
            paths: lock.paths.clone(),
            mode: lock.mode,
            is_offer: lock.offer.is_some(),
            checkout: lock.checkout.clone(),
        });
        let waiters = self.waiters.iter().map(|waiter| WaiterSummary {
            owner: waiter.owner.clone(),
            paths: waiter.paths.clone(),
            mode: waiter.mode,
            is_notified: waiter.look.map(|look| look == Look::Free),
            offered: waiter.offered.and_then(lock_index),
            is_at_front: waiter.seq == 0,
        });

        self.summary = Summary {
            locks: locks.collect(),
            waiters: waiters.collect(),
            live: self.live.clone(),
            violation: self.violation,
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
