//! The first released format. Its tasks, threads, messages, agents and audit entries match the current format.
//!
//! There are three differences: owners were sessions with lanes rather than paths, approvals and idempotency keys
//! expired by the wall clock, and long-running work on dependencies was deferred to dedicated tables.
#![allow(unreachable_pub, reason = "the `record!` macro makes every record public")]

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::Deserialize;
use serde_bytes::ByteBuf;

use super::Earlier;
use super::second::OldTask;
use crate::agent::{ProcessIdentity, SessionKind};
use crate::approval::{ApprovalStatus, Vote};
use crate::error::{Error, Result};
use crate::ids::{Csn, Epoch, Id, Ticket, Token};
use crate::lock::{LockMode, LockPath, Look};
use crate::mode::FIRST_EPOCH;
use crate::op::decode;
use crate::owner::Lane;
use crate::record::{self, ApprovalRecord, DependencyRecord, KeyRecord, LockRecord, LockTicketRecord, SessionRecord};
use crate::record::{Counts, PulseRecord};
use crate::table::{Shape, Table, record};
use crate::task::DependencyState;
use crate::time::{LeaseClock, LeaseMs, WallMs};

/// The number of fencing tokens per epoch. An epoch was the hours since 2025, or the previous epoch plus one.
const TOKENS_PER_EPOCH: u64 = 1 << 36;
/// An upper bound on how far epochs ran ahead of their hour.
const MAX_EPOCH_LEAD: u64 = 1 << 10;

/// The shared state.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct State {
    csn: Csn,
    /// The last fencing token's number within its epoch.
    token: u64,
    seq: u64,
    audit: u64,
    sealed: u64,
    clock: Clock,
    next_due: LeaseMs,
    next_calendar: WallMs,
    _counts: serde::de::IgnoredAny,
    _spared: LeaseMs,
}

#[derive(Clone, Debug, Deserialize)]
struct Clock {
    now: LeaseMs,
    wall: WallMs,
    boot_id: String,
    boot: u64,
}

record! {
    Session {
        agent: String, name: String, kind: SessionKind, host: String, ttl: u64, due: LeaseMs, started_at: WallMs;
        parent: Id, process: ProcessIdentity, status: String, working_on: String, busy_until: LeaseMs,
        ended_at: WallMs, reason: String, settling: bool, capabilities: Vec<String>, role: String, client: Id
    }
}

record! {
    Lock {
        token: Token, session: Id, agent: String, name: String, lane: String, mode: LockMode, paths: Vec<LockPath>,
        since: WallMs, ticket: Ticket;
        intent: String, deadline: LeaseMs, offer: LeaseMs
    }
}

record! {
    LockTicket {
        seq: u64, session: Id, agent: String, name: String, lane: String, mode: LockMode, paths: Vec<LockPath>, since: WallMs;
        intent: String, ttl: u64, deadline: LeaseMs, offered: Token, look: Look
    }
}

record! {
    Approval {
        id: Id, seq: u64, action_type: String, description: String, digest: String, status: ApprovalStatus,
        requested_by: String, requested_at: WallMs, expires_at: WallMs, quorum: u32, rejections: u32,
        eligible: Vec<String>, votes: Vec<Vote>;
        session: Id, key: String, has_payload: bool, has_diff: bool, signed: bool, decided_at: WallMs,
        consumed_at: WallMs
    }
}

record! { Key { key: String, digest: String, expires_at: WallMs; } }

record! {
    /// The IDs of tasks that `task` depends on, which have no dependency records yet. The task counts them as not done.
    Link { task: String, ids: Vec<String>, since: LeaseMs; }
}

impl State {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, "state")
    }

    fn lease_at(&self, at: WallMs) -> LeaseMs {
        self.clock.now + at.saturating_sub(self.clock.wall)
    }

    /// Computes an upper bound for the last fencing token.
    fn last_token(&self) -> Token {
        // The state doesn't record its epoch, so use the hour of the last transaction plus a margin.
        let hours = (self.clock.wall / 1000).saturating_sub(FIRST_EPOCH) / 3600;
        Token((hours + MAX_EPOCH_LEAD) * TOKENS_PER_EPOCH + self.token)
    }

    fn upgrade(self) -> record::State {
        let token = self.last_token();
        let Clock {
            now,
            wall,
            boot_id,
            boot,
        } = self.clock;

        record::State {
            csn: self.csn,
            token,
            seq: self.seq,
            audit: self.audit,
            sealed: self.sealed,
            // The next epoch will differ from this one, so clients get time to reconnect first.
            clock: LeaseClock {
                now,
                wall,
                boot_id,
                boot,
                sure: 0,
                epoch: Epoch(1),
                reconnect_until: 0,
            },
            next_due: self.next_due,
            next_calendar: self.next_calendar,
            counts: Counts::default(),
        }
    }
}

type Records = Vec<(Table, String, ByteBuf)>;

/// Converts everything to the second format, apart from the event log, which is dropped.
pub(super) fn upgrade(earlier: Earlier) -> Result<Earlier> {
    let state = State::decode(&earlier.state.unwrap_or_default())?;
    let (state, records) = upgrade_records(state, earlier.records)?;
    let by_name = |(table, key, bytes): (Table, String, ByteBuf)| ((table.name().to_owned(), key), bytes.into_vec());

    Ok(Earlier {
        schema: 2,
        state: Some(state.encode()?),
        records: records.into_iter().map(by_name).collect(),
        blobs: earlier.blobs,
        events: Vec::new(),
    })
}

/// Converts the shared state and the records, which are keyed by table name and key.
fn upgrade_records(state: State, records: BTreeMap<(String, String), Vec<u8>>) -> Result<(record::State, Records)> {
    // Do this first, because the owner paths of locks and sessions name every session above them.
    let owners = Owners::from_records(&records)?;
    let mut upgraded = Vec::new();
    let mut links = Vec::new();
    let mut announced = Vec::new();

    for ((table, key), bytes) in records {
        let corrupt = |error| corrupt_record(&table, &key, error);
        let (table, bytes) = match table.as_str() {
            "session" => {
                let old = decode(&bytes, "session").map_err(corrupt)?;
                (Table::Session, upgrade_session(old, &owners).stored()?)
            }
            "lock" => {
                let old = decode(&bytes, "lock").map_err(corrupt)?;
                (Table::Lock, upgrade_lock(old, &owners).stored()?)
            }
            "lock_ticket" => {
                let old = decode(&bytes, "ticket").map_err(corrupt)?;
                (Table::LockTicket, upgrade_ticket(old, &owners).stored()?)
            }
            "approval" => {
                let old = decode(&bytes, "approval").map_err(corrupt)?;
                (Table::Approval, upgrade_approval(old, &state).stored()?)
            }
            "key" => {
                let old = decode(&bytes, "key").map_err(corrupt)?;
                (Table::Key, upgrade_idempotency_key(old, &state).stored()?)
            }
            "pulse" => {
                let mut heartbeat: PulseRecord = decode(&bytes, "pulse").map_err(corrupt)?;
                // No session has been able to send a heartbeat since the last transaction.
                heartbeat.beat = state.clock.now;
                (Table::Pulse, heartbeat.stored()?)
            }
            "setback" => (Table::FailedAttempt, bytes),
            "link" => {
                links.push(decode::<Link>(&bytes, "link").map_err(corrupt)?);
                continue;
            }
            // The key belongs to a task whose dependents hadn't all been told about its new state.
            "announcement" => {
                announced.push(key);
                continue;
            }
            // These are replies to processes that can no longer retry their requests.
            "client" | "ring" => continue,
            unchanged => match Table::parse(unchanged) {
                Some(table) => (table, bytes),
                // The current format has no such table, so nothing would read the record.
                None => continue,
            },
        };
        upgraded.push((table, key, ByteBuf::from(bytes)));
    }

    let state = state.upgrade();
    upgrade_dependencies(&mut upgraded, links, announced, state.clock.now)?;
    Ok((state, upgraded))
}

/// Builds the paths that sessions and lanes have as [owners](crate::owner), such as `<parent>/<session>/`.
struct Owners {
    /// The ID of each session's parent, if it has one.
    parents: HashMap<String, Option<String>>,
}

impl Owners {
    fn from_records(records: &BTreeMap<(String, String), Vec<u8>>) -> Result<Self> {
        let sessions = records.range(("session".to_owned(), String::new())..);
        let mut parents = HashMap::new();
        for ((table, key), bytes) in sessions.take_while(|((table, _), _)| table == "session") {
            let session: Session = decode(bytes, "session").map_err(|error| corrupt_record(table, key, error))?;
            parents.insert(key.clone(), session.parent.map(|parent| parent.to_string()));
        }
        Ok(Self { parents })
    }

    fn session_path(&self, session: &str) -> String {
        let mut path = format!("{session}/");
        let mut current = session;

        // A session starts after its parent, so there are no cycles. The limit guards against corrupt records.
        for _ in 0..crate::limits::OWNER_DEPTH {
            let Some(parent) = self.parents.get(current).and_then(Option::as_deref) else {
                break;
            };
            path.insert_str(0, &format!("{parent}/"));
            current = parent;
        }
        path
    }

    fn lane_path(&self, session: &Id, lane: &str) -> String {
        // The first format allows slashes in lane names, but in a path they separate owners.
        let lane = if lane.is_empty() {
            None
        } else {
            Lane::named(&lane.replace('/', "-")).ok()
        };
        // If the lane has no valid name, the session itself becomes the owner.
        self.session_path(session.as_str()) + lane.unwrap_or_default().as_str()
    }
}

/// Builds a record in the current format, with new values for some fields and the rest copied from the old record.
///
/// For example, `migrate!(old as New { a: 1; b, c })` expands to `New { a: 1, b: old.b, c: old.c }`.
macro_rules! migrate {
    ($old:ident as $record:ident { $($field:ident: $value:expr),+; $($same:ident),+ $(,)? }) => {
        $record { $($field: $value,)+ $($same: $old.$same,)+ }
    };
}

fn upgrade_session(old: Session, owners: &Owners) -> SessionRecord {
    let parent = old.parent.map(|parent| owners.session_path(parent.as_str()));
    migrate!(old as SessionRecord {
        parent: parent, news: None, doubt: None, evicted: None;
        agent, name, kind, host, ttl, due, started_at, process, status, working_on, busy_until, ended_at, reason,
        settling, capabilities, role, client,
    })
}

fn upgrade_lock(old: Lock, owners: &Owners) -> LockRecord {
    migrate!(old as LockRecord {
        number: old.token, owner: owners.lane_path(&old.session, &old.lane), checkout: None;
        token, session, agent, name, mode, paths, since, ticket, intent, deadline, offer,
    })
}

fn upgrade_ticket(old: LockTicket, owners: &Owners) -> LockTicketRecord {
    migrate!(old as LockTicketRecord {
        owner: owners.lane_path(&old.session, &old.lane), checkout: None;
        seq, session, agent, name, mode, paths, since, intent, ttl, deadline, offered, look,
    })
}

fn upgrade_approval(old: Approval, state: &State) -> ApprovalRecord {
    migrate!(old as ApprovalRecord {
        deadline: state.lease_at(old.expires_at), parent: None, outlasts_downtime: None, parent_step: None,
        question: None, has_schema: None, has_reply: None;
        id, seq, action_type, description, digest, status, requested_by, requested_at, expires_at, quorum, rejections,
        eligible, votes, session, key, has_payload, has_diff, signed, decided_at, consumed_at,
    })
}

fn upgrade_idempotency_key(old: Key, state: &State) -> KeyRecord {
    KeyRecord {
        key: old.key,
        digest: old.digest,
        expires: state.lease_at(old.expires_at),
    }
}

/// Creates the missing dependency records. The tasks that they wait for become due immediately, so the rules will bring
/// both the new records and any that a transaction left unfinished in line with those tasks' states.
fn upgrade_dependencies(records: &mut Records, links: Vec<Link>, announced: Vec<String>, now: LeaseMs) -> Result<()> {
    if links.is_empty() && announced.is_empty() {
        return Ok(());
    }

    let mut graph = TaskGraph::load(records)?;
    for link in links {
        for id in link.ids {
            graph.add_dependency(&link.task, id, now);
        }
    }
    for key in &announced {
        graph.mark_due(key, now);
    }
    graph.store(records)
}

/// The tasks and their dependencies, while the missing dependency records are being created.
struct TaskGraph {
    /// All tasks, by key.
    tasks: BTreeMap<String, OldTask>,
    /// The key of each task, by its full ID.
    keys_by_id: BTreeMap<String, String>,
    /// The keys of the dependency records that were already stored.
    existing: HashSet<String>,
    /// The new dependency records, by key.
    created: BTreeMap<String, DependencyRecord>,
}

impl TaskGraph {
    fn load(records: &Records) -> Result<Self> {
        let mut tasks: BTreeMap<String, OldTask> = BTreeMap::new();
        for (_, key, bytes) in records.iter().filter(|(table, ..)| *table == Table::Task) {
            let task = decode(bytes, "task").map_err(|error| corrupt_record("task", key, error))?;
            tasks.insert(key.clone(), task);
        }

        let keys_by_id = tasks
            .iter()
            .map(|(key, task)| (task.id.to_string(), key.clone()))
            .collect();
        let existing = records
            .iter()
            .filter(|(table, ..)| *table == Table::Dependency)
            .map(|(_, key, _)| key.clone())
            .collect();

        Ok(Self {
            tasks,
            keys_by_id,
            existing,
            created: BTreeMap::new(),
        })
    }

    /// Finds the key of the first task whose ID starts with `prefix`, other than the dependent task itself.
    fn find_dependency(&self, prefix: &str, dependent: &str) -> Option<String> {
        self.keys_by_id
            .range(prefix.to_owned()..)
            .take_while(|(id, _)| id.starts_with(prefix))
            .find(|(_, key)| key.as_str() != dependent)
            .map(|(_, key)| key.clone())
    }

    /// Records that the task with the key `dependent` waits for the task whose ID starts with `prefix`.
    fn add_dependency(&mut self, dependent: &str, prefix: String, now: LeaseMs) {
        let (dependency, state) = match self.find_dependency(&prefix, dependent) {
            Some(key) => (key, DependencyState::Open),
            None => (prefix, DependencyState::Lost),
        };
        let Some(task) = self.tasks.get_mut(dependent) else {
            return;
        };

        let key = DependencyRecord::key(&dependency, dependent);
        if self.created.contains_key(&key) || self.existing.contains(&key) {
            // The list named it twice, so the task counted it twice. A count of zero is stored as `None`.
            let remaining = task.waits_for.unwrap_or(0).saturating_sub(1);
            task.waits_for = (remaining > 0).then_some(remaining);
            return;
        }

        match state {
            DependencyState::Lost => task.lost = Some(task.lost.unwrap_or(0) + 1),
            _ => self.mark_due(&dependency, now),
        }
        let record = DependencyRecord {
            dependency,
            dependent: dependent.to_owned(),
            state,
            position: None,
        };
        self.created.insert(key, record);
    }

    /// Makes a later transaction update the dependents of this task.
    fn mark_due(&mut self, key: &str, now: LeaseMs) {
        if let Some(task) = self.tasks.get_mut(key) {
            task.dependents_due = Some(now);
        }
    }

    /// Writes the tasks back, and adds the new dependency records.
    fn store(self, records: &mut Records) -> Result<()> {
        for (_, key, bytes) in records.iter_mut().filter(|(table, ..)| *table == Table::Task) {
            if let Some(task) = self.tasks.get(key) {
                *bytes = ByteBuf::from(task.stored()?);
            }
        }
        for (key, dependency) in self.created {
            records.push((Table::Dependency, key, ByteBuf::from(dependency.stored()?)));
        }
        Ok(())
    }
}

fn corrupt_record(table: &str, key: &str, error: Error) -> Error {
    Error::corrupt(format!("{table}/{key}"), error)
}
