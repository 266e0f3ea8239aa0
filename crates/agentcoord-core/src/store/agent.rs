//! The agent registry, for any backend.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::{try_join, try_join_all, try_join3, try_join4};

use super::{CANDIDATES, Store, keys_of};
use crate::agent::{Agent, AgentRegistry, AgentState, Identity, SessionKind, Suspect};
use crate::error::{Error, Noun, Result};
use crate::ids::{Id, IdPrefix};
use crate::lock::LockPath;
use crate::record::{
    AgentRecord, ApprovalRecord, KeyRecord, LockRecord, LockTicketRecord, PulseRecord, SessionRecord, State, TaskRecord,
};
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::task::TaskStatus;
use crate::time::{LeaseClock, LeaseMs, WallMs};
use crate::{boxed, limits};

/// What an agent's sessions hold and are waiting for.
#[derive(Clone, Debug, Default)]
struct Holdings {
    locks: Vec<LockRecord>,
    tasks: Vec<TaskRecord>,
    waits: Vec<String>,
    /// Pending approvals, and when each was requested.
    asks: Vec<(String, WallMs)>,
}

impl Holdings {
    fn add(&mut self, other: &Self) {
        self.locks.extend(other.locks.iter().cloned());
        self.tasks.extend(other.tasks.iter().cloned());
        self.waits.extend(other.waits.iter().cloned());
        self.asks.extend(other.asks.iter().cloned());
    }

    fn is_empty(&self) -> bool {
        self.locks.is_empty() && self.tasks.is_empty()
    }

    /// Lists what the agent is waiting for. An approval doesn't count if the agent has taken a lock or a task since
    /// requesting it.
    fn waits(&self) -> Vec<String> {
        let locked = self.locks.iter().map(|lock| lock.since);
        let last = locked.chain(self.tasks.iter().filter_map(|task| task.claimed_at)).max();
        let asks = self
            .asks
            .iter()
            .filter(|(_, asked)| last.is_none_or(|last| last <= *asked));
        self.waits
            .iter()
            .cloned()
            .chain(asks.map(|(key, _)| format!("approval {key}")))
            .collect()
    }

    /// Describes what the agent is doing: its newest task's title, or else its own description, or else the reason for
    /// its newest lock.
    fn doing(&self, working_on: Option<&String>) -> Option<String> {
        let task = self
            .tasks
            .iter()
            .max_by_key(|task| task.claimed_at)
            .map(|task| &task.title);
        let reasons = self.locks.iter().filter(|lock| lock.intent.is_some());
        let reason = reasons
            .max_by_key(|lock| lock.since)
            .and_then(|lock| lock.intent.as_ref());
        task.or(working_on).or(reason).cloned()
    }
}

struct Known {
    key: String,
    agent: AgentRecord,
    session: SessionRecord,
    pulse: Option<PulseRecord>,
}

impl Identity {
    fn of(known: Known, state: &State) -> Self {
        let is_live = known.is_live(state);
        let Known {
            key,
            agent,
            session: SessionRecord {
                ended_at, reason, news, ..
            },
            pulse,
        } = known;
        let beat = pulse.map_or(state.clock.now, |pulse| pulse.beat);
        let last_seen = ended_at.unwrap_or_else(|| state.clock.wall_at(beat));
        let AgentRecord {
            name,
            key: host_key,
            session,
            role,
            capabilities,
            ..
        } = agent;
        let news = news.unwrap_or_default();
        Self {
            key,
            name,
            host_key,
            session,
            role,
            capabilities,
            is_live,
            last_seen,
            ended_because: reason,
            news,
        }
    }
}

impl Known {
    fn is_live(&self, state: &State) -> bool {
        lives(&self.session, self.pulse.as_ref(), state)
    }
}

fn lives(session: &SessionRecord, pulse: Option<&PulseRecord>, state: &State) -> bool {
    session.is_live(pulse.map_or(0, |p| p.beat), &state.clock)
}

impl Store {
    /// Returns which of these sessions are live, along with the current time.
    #[boxed]
    pub(super) async fn living(&self, ids: BTreeSet<Id>) -> Result<(BTreeSet<Id>, LeaseClock)> {
        let keys: Vec<String> = ids.iter().map(ToString::to_string).collect();
        let ((sessions, pulses), state) = try_join(self.sessions(&keys), self.state()).await?;
        let known = ids.into_iter().zip(sessions.into_iter().zip(pulses));
        let live = known.filter(|(_, (session, pulse))| {
            session
                .as_ref()
                .is_some_and(|session| lives(session, pulse.as_ref(), &state))
        });
        Ok((live.map(|(id, _)| id).collect(), state.clock))
    }

    /// Reads an index that's keyed by session, either for the given sessions or for all of them.
    #[boxed]
    async fn of_sessions(&self, index: &str, sessions: Option<&[String]>) -> Result<Vec<Entry>> {
        let Some(sessions) = sessions else {
            return self.scan_all(Range::under(&[index])).await;
        };
        let scans = sessions
            .iter()
            .map(|session| self.scan_all(Range::under(&[index, session])));
        Ok(try_join_all(scans).await?.concat())
    }

    #[boxed]
    async fn holdings(&self, sessions: Option<&[String]>) -> Result<BTreeMap<String, Holdings>> {
        let mut by_session: BTreeMap<String, Holdings> = BTreeMap::new();
        let (mut locks, mut tickets, mut tasks) = (Vec::new(), Vec::new(), Vec::new());
        let (own, asks) = try_join(self.of_sessions("own", sessions), self.of_sessions("asks", sessions)).await?;
        for entry in own {
            let [_, session, table, key] = entry.parts()[..] else {
                continue;
            };
            match Table::parse(table) {
                Some(Table::Lock) => locks.push(key.to_owned()),
                Some(Table::LockTicket) => tickets.push(key.to_owned()),
                Some(Table::Task) => tasks.push(key.to_owned()),
                Some(Table::TaskTicket) => {
                    by_session
                        .entry(session.to_owned())
                        .or_default()
                        .waits
                        .push("a task".to_owned());
                }
                _ => {}
            }
        }
        let (locks, tickets, tasks, approvals) = try_join4(
            self.get_all::<LockRecord>(&locks),
            self.get_all::<LockTicketRecord>(&tickets),
            self.get_all::<TaskRecord>(&tasks),
            self.keyed::<ApprovalRecord>(keys_of(&asks)),
        )
        .await?;
        for lock in locks.into_iter().flatten() {
            by_session.entry(lock.session.to_string()).or_default().locks.push(lock);
        }
        for ticket in tickets.into_iter().flatten() {
            let paths: Vec<&str> = ticket.paths.iter().map(LockPath::as_str).collect();
            by_session
                .entry(ticket.session.to_string())
                .or_default()
                .waits
                .push(paths.join(", "));
        }
        for task in tasks.into_iter().flatten() {
            let Some(session) = &task.session else { continue };
            by_session.entry(session.to_string()).or_default().tasks.push(task);
        }
        for Keyed { key, record } in approvals {
            let ApprovalRecord {
                session: Some(session),
                requested_at,
                ..
            } = record
            else {
                continue;
            };
            by_session
                .entry(session.to_string())
                .or_default()
                .asks
                .push((key, requested_at));
        }
        Ok(by_session)
    }

    /// Reads sessions and their pulses, in the same order as `ids`.
    async fn sessions(&self, ids: &[String]) -> Result<(Vec<Option<SessionRecord>>, Vec<Option<PulseRecord>>)> {
        try_join(self.get_all(ids), self.get_all(ids)).await
    }

    /// Reads the agents with these keys, skipping any that don't exist.
    #[boxed]
    async fn known(&self, keys: Vec<String>) -> Result<Vec<Known>> {
        let agents = self.keyed::<AgentRecord>(keys).await?;
        let ids: Vec<String> = agents.iter().map(|agent| agent.session.to_string()).collect();
        let (sessions, pulses) = self.sessions(&ids).await?;
        let known = agents
            .into_iter()
            .zip(sessions)
            .zip(pulses)
            .filter_map(|((agent, session), pulse)| {
                Some(Known {
                    key: agent.key,
                    agent: agent.record,
                    session: session?,
                    pulse,
                })
            });
        Ok(known.collect())
    }

    /// Finds an agent by its configured or displayed name within a coding agent's session (see
    /// [`Register::key`](crate::agent::Register::key)). A live agent is preferred to one whose session has ended.
    ///
    /// The cost doesn't depend on how much the agents hold.
    pub async fn agent_known_as(&self, name: &str, host_key: &str) -> Result<Option<Identity>> {
        let (configured, shown) = (
            Range::under(&["configured", name, host_key]),
            Range::under(&["name", name]),
        );
        let configured = self.engine.scan(&configured, limits::WORK_PER_STEP);
        let (configured, shown, state) = try_join3(configured, self.engine.scan(&shown, 1), self.state()).await?;
        let keys = keys_of(configured.iter().chain(&shown));
        // The displayed name may belong to an agent in a different coding agent session.
        let here = self
            .known(keys)
            .await?
            .into_iter()
            .filter(|known| known.agent.key == host_key);
        let identities = here.map(|known| Identity::of(known, &state));
        // If several are live, pick the first by name.
        Ok(identities.min_by(|a, b| (!a.is_live, &a.name).cmp(&(!b.is_live, &b.name))))
    }

    /// Returns the agent with this key, provided that `session` is its newest session and still live. With a remote
    /// backend, this takes one round trip.
    pub async fn agent_in(&self, key: &str, session: &Id) -> Result<Option<Identity>> {
        let (agent, record, pulse, state) = try_join4(
            self.get(key),
            self.get(session.as_str()),
            self.get(session.as_str()),
            self.state(),
        )
        .await?;
        let agent = agent.filter(|agent: &AgentRecord| agent.session == *session);
        let known = agent.zip(record).map(|(agent, session)| Known {
            key: key.to_owned(),
            agent,
            session,
            pulse,
        });
        Ok(known
            .map(|known| Identity::of(known, &state))
            .filter(|agent| agent.is_live))
    }

    /// Finds an agent by name or ID, in any coding agent session. The cost doesn't depend on how much the agents hold.
    ///
    /// # Errors
    /// `NotFound` if no agent matches, and `Ambiguous` if the ID is too short to be unique.
    pub async fn agent(&self, who: &str) -> Result<Identity> {
        let key = self.agent_key(who).await?;
        let (mut known, state) = try_join(self.known(vec![key]), self.state()).await?;
        known
            .pop()
            .map(|known| Identity::of(known, &state))
            .ok_or_else(|| Error::not_found(Noun::Agent, who))
    }

    #[boxed]
    async fn agent_key(&self, who: &str) -> Result<String> {
        let named = self.engine.scan(&Range::under(&["name", who]), CANDIDATES).await?;
        // Names take precedence, because a name can look like a short ID.
        if let [only] = &named[..] {
            return Ok(only.key().to_owned());
        }
        let typed = IdPrefix::parse("agent", who).map_err(|_| Error::not_found(Noun::Agent, who))?;
        Ok(self.resolve::<AgentRecord>(Noun::Agent, &typed, |a| &a.id).await?.key)
    }

    /// Reads a session, whether live or ended. Returns `None` once it has been pruned from the history.
    pub async fn session(&self, id: &Id) -> Result<Option<SessionRecord>> {
        self.get(id.as_str()).await
    }

    /// Reads the process-bound sessions that no step has ended yet.
    pub async fn bound_sessions(&self) -> Result<Vec<(Id, SessionRecord)>> {
        let live = self.scan_all(Range::under(&["live"])).await?;
        self.bound(keys_of(&live)).await
    }

    /// Reads the process-bound sessions that hold a lock conflicting with any of `paths`.
    pub async fn bound_holders(&self, paths: &[LockPath]) -> Result<Vec<(Id, SessionRecord)>> {
        let holders = self.holders_around(paths).await?;
        let sessions: BTreeSet<String> = holders.iter().map(|lock| lock.session.to_string()).collect();
        self.bound(sessions.into_iter().collect()).await
    }

    /// Reads the process-bound session that holds `task`. Without a task, checks a limited number of claimed tasks.
    pub async fn bound_workers(&self, task: Option<&IdPrefix>) -> Result<Vec<(Id, SessionRecord)>> {
        let tasks = match task {
            Some(typed) => vec![self.resolve::<TaskRecord>(Noun::Task, typed, |t| &t.id).await?.record],
            None => {
                let mut keys = Vec::new();
                for status in [TaskStatus::Claimed, TaskStatus::InProgress] {
                    let claimed = Range::under(&["status", status.word()]);
                    let entries = self.engine.scan(&claimed, limits::WORK_PER_STEP).await?;
                    keys.extend(keys_of(&entries));
                }
                self.get_all::<TaskRecord>(&keys).await?.into_iter().flatten().collect()
            }
        };
        let sessions: BTreeSet<String> = tasks.into_iter().filter_map(|t| Some(t.session?.to_string())).collect();
        self.bound(sessions.into_iter().collect()).await
    }

    #[boxed]
    async fn bound(&self, ids: Vec<String>) -> Result<Vec<(Id, SessionRecord)>> {
        let sessions = self.keyed::<SessionRecord>(ids).await?;
        let bound = sessions
            .into_iter()
            .filter(|session| session.ended_at.is_none() && session.process.is_some());
        Ok(bound
            .filter_map(|Keyed { key, record }| Some((key.parse().ok()?, record)))
            .collect())
    }

    /// Collects the distinct capability sets of the live sessions.
    #[boxed]
    pub(super) async fn live_capabilities(&self) -> Result<BTreeSet<Vec<String>>> {
        let ids: Vec<String> = self.live_sessions().await?.into_values().flatten().collect();
        let ((sessions, pulses), state) = try_join(self.sessions(&ids), self.state()).await?;
        let live = sessions
            .into_iter()
            .zip(pulses)
            .filter_map(|(session, pulse)| session.filter(|s| lives(s, pulse.as_ref(), &state)));
        Ok(live.map(|session| session.capabilities.unwrap_or_default()).collect())
    }

    /// Reads when each agent's snooze ends. That time may already have passed.
    async fn leaves(&self, agents: &[String]) -> Result<BTreeMap<String, LeaseMs>> {
        let keys: Vec<String> = agents.iter().map(|agent| KeyRecord::of_leave(agent)).collect();
        let leaves = self.get_all::<KeyRecord>(&keys).await?.into_iter().flatten();
        Ok(leaves.map(|leave| (leave.key, leave.expires)).collect())
    }

    async fn live_sessions(&self) -> Result<BTreeMap<String, Vec<String>>> {
        self.live_below(Range::under(&["live"])).await
    }

    #[boxed]
    async fn live_below(&self, range: Range) -> Result<BTreeMap<String, Vec<String>>> {
        let mut live: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for entry in self.scan_all(range).await? {
            if let [_, agent, session] = entry.parts()[..] {
                live.entry(agent.to_owned()).or_default().push(session.to_owned());
            }
        }
        Ok(live)
    }
}

/// Builds agents from their records. `live` lists each agent's live sessions.
fn assemble(
    known: Vec<Known>,
    live: &BTreeMap<String, Vec<String>>,
    holdings: &BTreeMap<String, Holdings>,
    leaves: &BTreeMap<String, LeaseMs>,
    state: &State,
) -> Vec<Agent> {
    let describe = |known: Known| {
        let mut held = Holdings::default();
        for of_session in live
            .get(&known.key)
            .into_iter()
            .flatten()
            .filter_map(|id| holdings.get(id))
        {
            held.add(of_session);
        }
        let left_until = leaves.get(&known.key).copied();
        describe(known, held, left_until, state)
    };
    let mut agents: Vec<Agent> = known.into_iter().map(describe).collect();
    agents.sort_by(|a, b| a.name.cmp(&b.name));
    agents
}

fn describe(known: Known, mut held: Holdings, left_until: Option<LeaseMs>, state: &State) -> Agent {
    held.locks.sort_by_key(|lock| std::cmp::Reverse(lock.since));
    let is_live = known.is_live(state);
    let Known {
        key,
        agent,
        session,
        pulse,
    } = known;
    let clock = &state.clock;
    let now = clock.now;
    let (beat, progress) = pulse.map_or((now, now), |p| (p.beat, p.progress));
    let busy_until = session.busy_until.max(left_until);
    let busy_for = busy_until.filter(|until| *until > now).map(|until| until - now);
    let heartbeat_age = now.saturating_sub(beat);
    let progress_age = now.saturating_sub(progress);
    // A process sends a heartbeat every third of its TTL, so this means that it has missed one.
    let silent = session.kind == SessionKind::Process && heartbeat_age > session.ttl / 3 * 2;
    let waits = held.waits();
    let state = if !is_live {
        AgentState::Gone
    } else if silent {
        AgentState::Silent
    } else if !waits.is_empty() {
        AgentState::Waiting
    } else if busy_for.is_some() {
        AgentState::Busy
    } else if held.is_empty() {
        // An agent with no locks or tasks has nothing to be stuck on, and isn't holding anyone up.
        AgentState::Idle
    } else if progress_age >= limits::HUNG_THRESHOLD {
        AgentState::Stuck
    } else {
        AgentState::Active
    };
    Agent {
        id: agent.id,
        key,
        name: agent.name,
        role: agent.role,
        status: session.status,
        state,
        doing: held.doing(session.working_on.as_ref()),
        working_on: session.working_on,
        capabilities: agent.capabilities,
        session: agent.session,
        kind: session.kind,
        host: session.host,
        process: session.process,
        metadata: agent.metadata,
        heartbeat_age,
        progress_age,
        last_heartbeat: clock.wall_at(beat),
        last_progress: clock.wall_at(progress),
        busy_for,
        started_at: session.started_at,
        ended: session.ended_at.map(|at| (at, session.reason.unwrap_or_default())),
        locks: held.locks.iter().flat_map(|lock| lock.paths.iter().cloned()).collect(),
        tasks: held.tasks.len(),
        waiting_for: (!waits.is_empty()).then(|| waits.join("; ")),
    }
}

#[async_trait]
impl AgentRegistry for Store {
    async fn list(&self, all: bool) -> Result<Vec<Agent>> {
        let known = async {
            let live = self.live_sessions().await?;
            let keys = if all {
                keys_of(&self.scan_all(index::ids(Table::Agent, "")).await?)
            } else {
                live.keys().cloned().collect()
            };
            let (known, leaves) = try_join(self.known(keys.clone()), self.leaves(&keys)).await?;
            Ok((known, live, leaves))
        };
        // Reading every session's holdings doesn't depend on the list of agents, so do both at once.
        let ((known, live, leaves), holdings, state) = try_join3(known, self.holdings(None), self.state()).await?;
        Ok(assemble(known, &live, &holdings, &leaves, &state))
    }

    async fn find(&self, who: &str) -> Result<Agent> {
        let key = self.agent_key(who).await?;
        let live = self.live_below(Range::under(&["live", &key])).await?;
        let sessions: Vec<String> = live.values().flatten().cloned().collect();
        let keys = vec![key];
        let (known, holdings, leaves, state) = try_join4(
            self.known(keys.clone()),
            self.holdings(Some(&sessions)),
            self.leaves(&keys),
            self.state(),
        )
        .await?;
        assemble(known, &live, &holdings, &leaves, &state)
            .pop()
            .ok_or_else(|| Error::not_found(Noun::Agent, who))
    }

    async fn hung(&self, threshold: u64) -> Result<Vec<Suspect>> {
        let agents = self.list(false).await?;
        Ok(agents
            .iter()
            .filter_map(|agent| Suspect::detect(agent, threshold))
            .collect())
    }
}
