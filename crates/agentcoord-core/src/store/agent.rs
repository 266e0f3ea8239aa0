//! The agent registry, for any backend.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::{try_join, try_join3, try_join4};

use super::holdings::Holdings;
use super::{MAX_CANDIDATES, Store, record_keys};
use crate::agent::{
    Agent, AgentRegistry, AgentState, EXPIRY_REASON, HungTask, Identity, ProcessIdentity, PulseRecord, SessionKind,
    Suspect, Suspicion,
};
use crate::error::{Error, Noun, Result};
use crate::ids::{Id, IdPrefix, Ticket};
use crate::key_table::KeyKind;
use crate::lock::LockPath;
use crate::record::{AgentRecord, KeyRecord, SessionRecord, State, TaskRecord};
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::time::{LeaseClock, LeaseMs};
use crate::{boxed, limits};

/// An agent, its newest session and that session's last heartbeat.
pub(super) struct AgentRows {
    pub(super) key: String,
    pub(super) agent: AgentRecord,
    pub(super) session: SessionRecord,
    pub(super) heartbeat: Option<PulseRecord>,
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

#[doc(hidden)]
impl Store {
    /// Lists a session's waits for locks or for tasks, depending on `table`.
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

    /// Reads sessions and their heartbeats, in the same order as `ids`.
    async fn read_sessions(&self, ids: &[String]) -> Result<(Vec<Option<SessionRecord>>, Vec<Option<PulseRecord>>)> {
        // Ending a session deletes its heartbeat. In the other order, one that's closing could seem to have expired.
        let (heartbeats, sessions) = try_join(self.get_all(ids), self.get_all(ids)).await?;
        Ok((sessions, heartbeats))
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

    /// Lists a stuck worker's tasks whose handlers have gone `threshold` milliseconds without progress, quietest first.
    pub async fn hung_tasks(&self, suspect: &Suspect, threshold: u64) -> Result<Vec<HungTask>> {
        if suspect.verdict != Suspicion::Stuck || suspect.agent.tasks == 0 {
            return Ok(Vec::new());
        }

        let live = self.scan_all(Range::under(&["live", &suspect.agent.key])).await?;
        let (holdings, State { clock, .. }) =
            try_join(self.read_holdings(Some(&record_keys(&live))), self.state()).await?;

        let mut tasks: Vec<HungTask> = holdings
            .values()
            .flat_map(|held| held.list_active_handlers(clock.now))
            .filter(|handler| clock.now.saturating_sub(handler.pulse.progress) >= threshold)
            .map(|handler| HungTask {
                key: handler.task_key.clone(),
                title: handler.title.clone(),
                last_progress: clock.wall_at(handler.pulse.progress),
                step: handler.pulse.step.clone(),
            })
            .collect();
        tasks.sort_by_cached_key(|task| task.last_progress);
        Ok(tasks)
    }

    /// Returns the step that a claimed task's handler is in, as of its worker's last heartbeat.
    pub async fn running_step(&self, task: &TaskRecord) -> Result<Option<String>> {
        Ok(self.read_handler(task).await?.and_then(|handler| handler.step))
    }

    /// Reads a session, whether live or ended. Returns `None` once it has been pruned from the history.
    pub async fn session(&self, id: &Id) -> Result<Option<SessionRecord>> {
        self.get(id.as_str()).await
    }

    /// Reads the process-bound sessions that no transaction has ended yet.
    pub async fn bound_sessions(&self) -> Result<Vec<(Id, SessionRecord)>> {
        let live = self.scan_all(Range::under(&["live"])).await?;
        self.read_bound_sessions(record_keys(&live)).await
    }

    /// Lists the live sessions whose processes have the same [scope](ProcessIdentity::scope) as `watcher`. This only
    /// reads their index entries, so the cost doesn't depend on other machines.
    pub async fn watchable_sessions(&self, watcher: &ProcessIdentity) -> Result<Vec<(Id, ProcessIdentity)>> {
        let parse_entry = |entry: &Entry| {
            let [_, _, pid, started, session] = entry.parts()[..] else {
                return None;
            };
            let process = ProcessIdentity {
                pid: pid.parse().ok()?,
                started: started.parse().ok()?,
                ..watcher.clone()
            };
            Some((session.parse().ok()?, process))
        };

        let entries = self.scan_all(Range::under(&["bound", &watcher.scope()])).await?;
        Ok(entries.iter().filter_map(parse_entry).collect())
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
                let owned = self.engine.scan(&Range::under(&["own"]), super::SCAN_PAGE_SIZE).await?;
                let claimed = owned.iter().filter(|entry| index::is_of_task(entry));
                let keys = record_keys(claimed.take(2 * limits::WORK_PER_STEP));
                self.get_all::<TaskRecord>(&keys).await?.into_iter().flatten().collect()
            }
        };

        let sessions: BTreeSet<String> = tasks
            .into_iter()
            .filter_map(|task| Some(task.session?.to_string()))
            .collect();
        self.read_bound_sessions(sessions.into_iter().collect()).await
    }

    /// Reads these sessions, skipping any that have ended or aren't bound to a process.
    #[boxed]
    pub async fn read_bound_sessions(&self, ids: Vec<String>) -> Result<Vec<(Id, SessionRecord)>> {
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
        let keys: Vec<String> = agents.iter().map(|agent| KeyKind::AgentSnooze.key(agent)).collect();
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

/// Stands in for the heartbeat of an ended session, which has been deleted.
fn latest_possible_beat(session: &SessionRecord, clock: &LeaseClock) -> LeaseMs {
    match &session.doubt {
        // It was at least half a TTL old when the process was found silent.
        Some(doubt) if session.reason.as_deref() == Some(EXPIRY_REASON) => doubt.at.saturating_sub(session.ttl / 2),
        _ => {
            let since_end = session.ended_at.map_or(0, |at| clock.wall.saturating_sub(at));
            // A crash may have been noticed long after the session's next check was due.
            clock.now.saturating_sub(since_end).min(session.due)
        }
    }
}

pub(super) fn describe_agent(
    rows: AgentRows,
    mut held: Holdings,
    snoozed_until: Option<LeaseMs>,
    state: &State,
) -> Agent {
    held.locks.sort_by_cached_key(|lock| std::cmp::Reverse(lock.since));
    let is_live = rows.is_live(state);
    let AgentRows {
        key,
        agent,
        session,
        heartbeat,
    } = rows;

    let clock = &state.clock;
    let now = clock.now;
    let (beat, progress) = match heartbeat {
        Some(pulse) => (pulse.beat, pulse.progress),
        None => {
            let beat = latest_possible_beat(&session, clock);
            (beat, beat)
        }
    };
    // The lease clock stops while the backend is down, which makes older times seem more recent.
    let to_wall = |at| clock.wall_at(at).min(session.ended_at.unwrap_or(u64::MAX));

    // A worker is judged by its quietest handler, whatever the others are doing, unless it's busy as a whole.
    let all_busy_until = session.busy_until.max(snoozed_until).filter(|until| *until > now);
    let quietest = match all_busy_until {
        Some(_) => None,
        None => held.list_active_handlers(now).first().copied(),
    };
    let (progress, doing) = match quietest {
        Some(handler) => (handler.pulse.progress, Some(handler.title.clone())),
        None => (progress, held.describe_activity(session.working_on.as_ref())),
    };

    let announced = held.handlers.iter().filter_map(|handler| handler.pulse.busy_until);
    let busy_until = announced.max().max(all_busy_until);
    let busy_for = busy_until.filter(|until| *until > now).map(|until| until - now);
    let heartbeat_age = now.saturating_sub(beat);
    let progress_age = now.saturating_sub(progress);

    // A process sends a heartbeat every third of its TTL, so this means that it has missed one.
    let is_silent = session.kind == SessionKind::Process && heartbeat_age > session.ttl / 3 * 2;
    let waits = held.describe_waits(now);
    let is_waiting = !waits.is_empty() || held.handlers.iter().any(|handler| handler.pulse.is_waiting);
    let state = if !is_live {
        AgentState::Gone
    } else if is_silent {
        AgentState::Silent
    } else if is_waiting && quietest.is_none() {
        AgentState::Waiting
    } else if busy_for.is_some() && quietest.is_none() {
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
        doing,
        working_on: session.working_on,
        capabilities: agent.capabilities,
        session: agent.session,
        kind: session.kind,
        host: session.host,
        process: session.process,
        metadata: agent.metadata,
        heartbeat_age,
        progress_age,
        last_heartbeat: to_wall(beat),
        last_progress: to_wall(progress),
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

        let mut suspects = Vec::new();
        for agent in &agents {
            let Some(mut suspect) = Suspect::detect(agent, threshold) else {
                continue;
            };
            let tasks = self.hung_tasks(&suspect, threshold).await?;
            if let Some((quietest, others)) = tasks.split_first() {
                if let Some(step) = &quietest.step {
                    suspect.evidence += &format!(" in step `{step}`");
                }
                suspect.evidence = match others.len() {
                    0 => format!("{} on task {}", suspect.evidence, quietest.key),
                    more => format!("{} on task {}, and {more} more", suspect.evidence, quietest.key),
                };
            }
            suspects.push(suspect);
        }
        Ok(suspects)
    }
}
