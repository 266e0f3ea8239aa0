//! The agent registry, for any backend.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::{try_join, try_join_all, try_join3, try_join4};

use super::{MAX_CANDIDATES, Store, record_keys};
use crate::agent::{Agent, AgentRegistry, AgentState, Identity, SessionKind, Suspect};
use crate::error::{Error, Noun, Result};
use crate::ids::{Id, IdPrefix, Ticket};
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
    approvals: Vec<(String, WallMs)>,
}

impl Holdings {
    fn add(&mut self, other: &Self) {
        self.locks.extend(other.locks.iter().cloned());
        self.tasks.extend(other.tasks.iter().cloned());
        self.waits.extend(other.waits.iter().cloned());
        self.approvals.extend(other.approvals.iter().cloned());
    }

    fn is_empty(&self) -> bool {
        self.locks.is_empty() && self.tasks.is_empty()
    }

    /// Lists each locked path once, even if it has both an explicit lock and a hook's.
    fn list_paths(&self) -> Vec<LockPath> {
        let mut seen = BTreeSet::new();
        let paths = self.locks.iter().flat_map(|lock| &lock.paths);
        paths.filter(|path| seen.insert(*path)).cloned().collect()
    }

    /// Lists what the agent is waiting for. An approval doesn't count if the agent has taken a lock or a task since
    /// requesting it.
    fn describe_waits(&self) -> Vec<String> {
        let locked_at = self.locks.iter().map(|lock| lock.since);
        let claimed_at = self.tasks.iter().filter_map(|task| task.claimed_at);
        let last_acquired_at = locked_at.chain(claimed_at).max();

        // Each of a worker's idle slots waits for a task of its own.
        let mut waits = self.waits.clone();
        waits.dedup();
        for (key, requested_at) in &self.approvals {
            if last_acquired_at.is_none_or(|at| at <= *requested_at) {
                waits.push(format!("approval {key}"));
            }
        }
        waits
    }

    /// Describes what the agent is doing: its newest task's title, or else its own description, or else the reason for
    /// its newest lock.
    fn describe_activity(&self, working_on: Option<&String>) -> Option<String> {
        let newest_task = self.tasks.iter().max_by_key(|task| task.claimed_at);
        let locks_with_intent = self.locks.iter().filter(|lock| lock.intent.is_some());
        let newest_lock = locks_with_intent.max_by_key(|lock| lock.since);

        let title = newest_task.map(|task| &task.title);
        let intent = newest_lock.and_then(|lock| lock.intent.as_ref());
        title.or(working_on).or(intent).cloned()
    }
}

/// An agent, its newest session and that session's last heartbeat.
struct AgentRows {
    key: String,
    agent: AgentRecord,
    session: SessionRecord,
    heartbeat: Option<PulseRecord>,
}

impl AgentRows {
    fn is_live(&self, state: &State) -> bool {
        is_session_live(&self.session, self.heartbeat.as_ref(), state)
    }

    fn into_identity(self, state: &State) -> Identity {
        let is_live = self.is_live(state);
        let beat = self.heartbeat.map_or(state.clock.now, |heartbeat| heartbeat.beat);

        Identity {
            key: self.key,
            name: self.agent.name,
            host_key: self.agent.key,
            session: self.agent.session,
            role: self.agent.role,
            capabilities: self.agent.capabilities,
            is_live,
            last_seen: self.session.ended_at.unwrap_or_else(|| state.clock.wall_at(beat)),
            ended_because: self.session.reason,
            news: self.session.news.unwrap_or_default(),
        }
    }
}

fn is_session_live(session: &SessionRecord, heartbeat: Option<&PulseRecord>, state: &State) -> bool {
    session.is_live(heartbeat.map_or(0, |heartbeat| heartbeat.beat), &state.clock)
}

impl Store {
    /// Lists a session's waits for locks or for tasks, depending on `table`.
    #[doc(hidden)]
    #[boxed]
    pub async fn list_tickets(&self, session: &Id, table: Table) -> Result<Vec<Ticket>> {
        let entries = self.scan_all(index::owned_in(session.as_str(), table)).await?;
        Ok(record_keys(&entries).into_iter().map(Ticket::from).collect())
    }

    /// Returns which of these sessions are live, along with the current time.
    #[boxed]
    pub(super) async fn filter_live_sessions(&self, ids: BTreeSet<Id>) -> Result<(BTreeSet<Id>, LeaseClock)> {
        let keys: Vec<String> = ids.iter().map(ToString::to_string).collect();
        let ((sessions, heartbeats), state) = try_join(self.read_sessions(&keys), self.state()).await?;

        let mut live = BTreeSet::new();
        for ((id, session), heartbeat) in ids.into_iter().zip(sessions).zip(heartbeats) {
            if session.is_some_and(|session| is_session_live(&session, heartbeat.as_ref(), &state)) {
                live.insert(id);
            }
        }
        Ok((live, state.clock))
    }

    /// Reads an index that's keyed by session, either for the given sessions or for all of them.
    #[boxed]
    async fn scan_by_session(&self, index: &str, sessions: Option<&[String]>) -> Result<Vec<Entry>> {
        let Some(sessions) = sessions else {
            return self.scan_all(Range::under(&[index])).await;
        };

        let scans = sessions
            .iter()
            .map(|session| self.scan_all(Range::under(&[index, session])));
        Ok(try_join_all(scans).await?.concat())
    }

    #[boxed]
    async fn read_holdings(&self, sessions: Option<&[String]>) -> Result<BTreeMap<String, Holdings>> {
        let (owned, requested) = try_join(
            self.scan_by_session("own", sessions),
            self.scan_by_session("asks", sessions),
        )
        .await?;

        let mut by_session: BTreeMap<String, Holdings> = BTreeMap::new();
        let mut lock_keys = Vec::new();
        let mut ticket_keys = Vec::new();
        let mut task_keys = Vec::new();
        for entry in owned {
            let [_, session, table, key] = entry.parts()[..] else {
                continue;
            };
            match Table::parse(table) {
                Some(Table::Lock) => lock_keys.push(key.to_owned()),
                Some(Table::LockTicket) => ticket_keys.push(key.to_owned()),
                Some(Table::Task) => task_keys.push(key.to_owned()),
                Some(Table::TaskTicket) => {
                    let holdings = by_session.entry(session.to_owned()).or_default();
                    holdings.waits.push("a task".to_owned());
                }
                _ => {}
            }
        }

        let (locks, tickets, tasks, approvals) = try_join4(
            self.get_all::<LockRecord>(&lock_keys),
            self.get_all::<LockTicketRecord>(&ticket_keys),
            self.get_all::<TaskRecord>(&task_keys),
            self.get_keyed::<ApprovalRecord>(record_keys(&requested)),
        )
        .await?;

        for lock in locks.into_iter().flatten() {
            by_session.entry(lock.session.to_string()).or_default().locks.push(lock);
        }
        for ticket in tickets.into_iter().flatten() {
            let paths: Vec<&str> = ticket.paths.iter().map(LockPath::as_str).collect();
            let holdings = by_session.entry(ticket.session.to_string()).or_default();
            holdings.waits.push(paths.join(", "));
        }
        for task in tasks.into_iter().flatten() {
            let Some(session) = &task.session else { continue };
            by_session.entry(session.to_string()).or_default().tasks.push(task);
        }
        for Keyed { key, record } in approvals {
            let Some(session) = &record.session else { continue };
            let holdings = by_session.entry(session.to_string()).or_default();
            holdings.approvals.push((key, record.requested_at));
        }
        Ok(by_session)
    }

    /// Reads sessions and their heartbeats, in the same order as `ids`.
    async fn read_sessions(&self, ids: &[String]) -> Result<(Vec<Option<SessionRecord>>, Vec<Option<PulseRecord>>)> {
        try_join(self.get_all(ids), self.get_all(ids)).await
    }

    /// Reads the agents with these keys, skipping any that don't exist.
    #[boxed]
    async fn read_agents(&self, keys: Vec<String>) -> Result<Vec<AgentRows>> {
        let agents = self.get_keyed::<AgentRecord>(keys).await?;
        let ids: Vec<String> = agents.iter().map(|agent| agent.session.to_string()).collect();
        let (sessions, heartbeats) = self.read_sessions(&ids).await?;

        let mut rows = Vec::with_capacity(agents.len());
        for ((agent, session), heartbeat) in agents.into_iter().zip(sessions).zip(heartbeats) {
            let Some(session) = session else { continue };
            rows.push(AgentRows {
                key: agent.key,
                agent: agent.record,
                session,
                heartbeat,
            });
        }
        Ok(rows)
    }

    /// Finds an agent by its configured or displayed name within a coding agent's session (see
    /// [`Register::key`](crate::agent::Register::key)). A live agent is preferred to one whose session has ended.
    ///
    /// The cost doesn't depend on how much the agents hold.
    pub async fn agent_known_as(&self, name: &str, host_key: &str) -> Result<Option<Identity>> {
        let by_configured_name = Range::under(&["configured", name, host_key]);
        let by_displayed_name = Range::under(&["name", name]);
        let (configured, displayed, state) = try_join3(
            self.engine.scan(&by_configured_name, limits::WORK_PER_STEP),
            self.engine.scan(&by_displayed_name, 1),
            self.state(),
        )
        .await?;

        let keys = record_keys(configured.iter().chain(&displayed));
        let mut agents = self.read_agents(keys).await?;
        // The displayed name may belong to an agent in a different coding agent session.
        agents.retain(|rows| rows.agent.key == host_key);

        // If several are live, pick the first by name.
        let identities = agents.into_iter().map(|rows| rows.into_identity(&state));
        Ok(identities.min_by(|a, b| (!a.is_live, &a.name).cmp(&(!b.is_live, &b.name))))
    }

    /// Returns the agent with this key, provided that `session` is its newest session and still live. With a remote
    /// backend, this takes one round trip.
    pub async fn agent_in(&self, key: &str, session: &Id) -> Result<Option<Identity>> {
        let (agent, session_record, heartbeat, state) = try_join4(
            self.get::<AgentRecord>(key),
            self.get::<SessionRecord>(session.as_str()),
            self.get::<PulseRecord>(session.as_str()),
            self.state(),
        )
        .await?;
        let (Some(agent), Some(session_record)) = (agent, session_record) else {
            return Ok(None);
        };

        let rows = AgentRows {
            key: key.to_owned(),
            agent,
            session: session_record,
            heartbeat,
        };
        if rows.agent.session != *session || !rows.is_live(&state) {
            return Ok(None);
        }
        Ok(Some(rows.into_identity(&state)))
    }

    /// Finds an agent by name or ID, in any coding agent session. The cost doesn't depend on how much the agents hold.
    ///
    /// # Errors
    /// `NotFound` if no agent matches, and `Ambiguous` if the ID is too short to be unique.
    pub async fn agent(&self, who: &str) -> Result<Identity> {
        let key = self.resolve_agent_key(who).await?;
        let (mut agents, state) = try_join(self.read_agents(vec![key]), self.state()).await?;

        let rows = agents.pop().ok_or_else(|| Error::not_found(Noun::Agent, who))?;
        Ok(rows.into_identity(&state))
    }

    #[boxed]
    async fn resolve_agent_key(&self, who: &str) -> Result<String> {
        let named = self.engine.scan(&Range::under(&["name", who]), MAX_CANDIDATES).await?;
        // Names take precedence, because a name can look like a short ID.
        if let [only] = &named[..] {
            return Ok(only.key().to_owned());
        }

        let typed = IdPrefix::parse("agent", who).map_err(|_| Error::not_found(Noun::Agent, who))?;
        let agent = self
            .resolve::<AgentRecord>(Noun::Agent, &typed, |agent| &agent.id)
            .await?;
        Ok(agent.key)
    }

    /// Reads a session, whether live or ended. Returns `None` once it has been pruned from the history.
    pub async fn session(&self, id: &Id) -> Result<Option<SessionRecord>> {
        self.get(id.as_str()).await
    }

    /// Reads the process-bound sessions that no step has ended yet.
    pub async fn bound_sessions(&self) -> Result<Vec<(Id, SessionRecord)>> {
        let live = self.scan_all(Range::under(&["live"])).await?;
        self.read_bound_sessions(record_keys(&live)).await
    }

    /// Reads the process-bound sessions that hold a lock conflicting with any of `paths`.
    pub async fn bound_holders(&self, paths: &[LockPath]) -> Result<Vec<(Id, SessionRecord)>> {
        let holders = self.overlapping_holders(paths).await?;
        let sessions: BTreeSet<String> = holders.iter().map(|lock| lock.session.to_string()).collect();
        self.read_bound_sessions(sessions.into_iter().collect()).await
    }

    /// Reads the process-bound session that holds `task`. Without a task, checks a limited number of claimed tasks.
    pub async fn bound_workers(&self, task: Option<&IdPrefix>) -> Result<Vec<(Id, SessionRecord)>> {
        let tasks = match task {
            Some(typed) => vec![self.resolve_task(typed).await?.record],
            None => {
                let mut keys = Vec::new();
                for status in [TaskStatus::Claimed, TaskStatus::InProgress] {
                    let claimed = Range::under(&["status", status.word()]);
                    let entries = self.engine.scan(&claimed, limits::WORK_PER_STEP).await?;
                    keys.extend(record_keys(&entries));
                }
                self.get_all::<TaskRecord>(&keys).await?.into_iter().flatten().collect()
            }
        };

        let sessions: BTreeSet<String> = tasks
            .into_iter()
            .filter_map(|task| Some(task.session?.to_string()))
            .collect();
        self.read_bound_sessions(sessions.into_iter().collect()).await
    }

    #[boxed]
    async fn read_bound_sessions(&self, ids: Vec<String>) -> Result<Vec<(Id, SessionRecord)>> {
        let sessions = self.get_keyed::<SessionRecord>(ids).await?;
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
        let ((sessions, heartbeats), state) = try_join(self.read_sessions(&ids), self.state()).await?;

        let live = sessions.into_iter().zip(heartbeats).filter_map(|(session, heartbeat)| {
            session.filter(|session| is_session_live(session, heartbeat.as_ref(), &state))
        });
        Ok(live.map(|session| session.capabilities.unwrap_or_default()).collect())
    }

    /// Reads when each agent's snooze ends. That time may already have passed.
    async fn read_snoozes(&self, agents: &[String]) -> Result<BTreeMap<String, LeaseMs>> {
        let keys: Vec<String> = agents.iter().map(|agent| KeyRecord::snooze_key(agent)).collect();
        let snoozes = self.get_all::<KeyRecord>(&keys).await?.into_iter().flatten();
        Ok(snoozes.map(|snooze| (snooze.key, snooze.expires)).collect())
    }

    async fn live_sessions(&self) -> Result<BTreeMap<String, Vec<String>>> {
        self.scan_live_sessions(Range::under(&["live"])).await
    }

    #[boxed]
    async fn scan_live_sessions(&self, range: Range) -> Result<BTreeMap<String, Vec<String>>> {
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
fn describe_agents(
    agents: Vec<AgentRows>,
    live: &BTreeMap<String, Vec<String>>,
    holdings: &BTreeMap<String, Holdings>,
    snoozes: &BTreeMap<String, LeaseMs>,
    state: &State,
) -> Vec<Agent> {
    let mut described = Vec::with_capacity(agents.len());
    for rows in agents {
        let sessions = live.get(&rows.key).into_iter().flatten();
        let mut held = Holdings::default();
        for session_holdings in sessions.filter_map(|id| holdings.get(id)) {
            held.add(session_holdings);
        }

        let snoozed_until = snoozes.get(&rows.key).copied();
        described.push(describe_agent(rows, held, snoozed_until, state));
    }

    described.sort_by(|a, b| a.name.cmp(&b.name));
    described
}

fn describe_agent(rows: AgentRows, mut held: Holdings, snoozed_until: Option<LeaseMs>, state: &State) -> Agent {
    held.locks.sort_by_key(|lock| std::cmp::Reverse(lock.since));
    let is_live = rows.is_live(state);
    let AgentRows {
        key,
        agent,
        session,
        heartbeat,
    } = rows;

    let clock = &state.clock;
    let now = clock.now;
    let (beat, progress) = heartbeat.map_or((now, now), |heartbeat| (heartbeat.beat, heartbeat.progress));

    let busy_until = session.busy_until.max(snoozed_until);
    let busy_for = busy_until.filter(|until| *until > now).map(|until| until - now);
    let heartbeat_age = now.saturating_sub(beat);
    let progress_age = now.saturating_sub(progress);

    // A process sends a heartbeat every third of its TTL, so this means that it has missed one.
    let is_silent = session.kind == SessionKind::Process && heartbeat_age > session.ttl / 3 * 2;
    let waits = held.describe_waits();
    let state = if !is_live {
        AgentState::Gone
    } else if is_silent {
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
        doing: held.describe_activity(session.working_on.as_ref()),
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
        locks: held.list_paths(),
        tasks: held.tasks.len(),
        waiting_for: (!waits.is_empty()).then(|| waits.join("; ")),
    }
}

#[async_trait]
impl AgentRegistry for Store {
    async fn list(&self, all: bool) -> Result<Vec<Agent>> {
        let agents = async {
            let live = self.live_sessions().await?;
            let keys = if all {
                record_keys(&self.scan_all(index::ids(Table::Agent, "")).await?)
            } else {
                live.keys().cloned().collect()
            };
            let (rows, snoozes) = try_join(self.read_agents(keys.clone()), self.read_snoozes(&keys)).await?;
            Ok((rows, live, snoozes))
        };

        // Reading every session's holdings doesn't depend on the list of agents, so do both at once.
        let ((rows, live, snoozes), holdings, state) =
            try_join3(agents, self.read_holdings(None), self.state()).await?;
        Ok(describe_agents(rows, &live, &holdings, &snoozes, &state))
    }

    async fn find(&self, who: &str) -> Result<Agent> {
        let key = self.resolve_agent_key(who).await?;
        let live = self.scan_live_sessions(Range::under(&["live", &key])).await?;
        let sessions: Vec<String> = live.values().flatten().cloned().collect();
        let keys = vec![key];

        let (rows, holdings, snoozes, state) = try_join4(
            self.read_agents(keys.clone()),
            self.read_holdings(Some(&sessions)),
            self.read_snoozes(&keys),
            self.state(),
        )
        .await?;

        describe_agents(rows, &live, &holdings, &snoozes, &state)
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
