//! The rules for agents and sessions.

use crate::agent::{
    Beat, Deregister, Deregistered, EvictAgent, Evicted, HandlerPulse, Heartbeat, LeaveAgent, PulseRecord, Register,
    Registered, SessionKind, Tick, Ticked, UpdateAgent, WorkerPulse,
};
use crate::engine::Channel;
use crate::error::{Noun, Policy, Refusal};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::reap::reap;
use crate::machine::session::{end_session, mark_ended, release_holdings};
use crate::machine::transaction::{Transaction, TransactionResult, stale_session};
use crate::machine::workers;
use crate::machine::{audit, lock};
use crate::op::Actor;
use crate::owner::{Owner, ancestors_and_self};
use crate::principal::Principal;
use crate::record::{AgentRecord, InboxRecord, SessionRecord};
use crate::table::{Range, index};
use crate::time::NEVER;

pub(super) fn register(txn: &mut Transaction<'_>, request: Register) -> TransactionResult<Registered> {
    if txn.get::<SessionRecord>(request.session.as_str())?.is_some() {
        return Err(Policy::IdTaken.into());
    }

    let parent = match &request.parent {
        Some(owner) => Some(resolve_parent(txn, owner)?),
        None => None,
    };
    let parent_path = parent.as_ref().map(|parent| parent.path.clone());

    let (key, agent) = match parent {
        // A command that runs under its agent's name acts for that agent, instead of becoming a second one with that
        // name.
        Some(parent) if parent.agent.name == request.name => (parent.agent_key, parent.agent),
        _ => match find_existing_agent(txn, &request)? {
            ExistingAgent::Live(key, agent) => return resume_session(txn, key, agent, request),
            ExistingAgent::Ended(key, mut agent) => {
                reuse_agent(&mut agent, &request);
                txn.put(&key, &agent)?;
                (key, agent)
            }
            ExistingAgent::New(name) => create_agent(txn, &request, name)?,
        },
    };

    let session = SessionRecord {
        agent: key.clone(),
        name: agent.name.clone(),
        client: (request.kind == SessionKind::Process).then(|| txn.call.client.clone()),
        kind: request.kind,
        host: request.host,
        ttl: request.ttl,
        // If this check finds a process silent, it still has the other half of its TTL to send a heartbeat.
        due: txn.now + request.ttl / 2,
        started_at: txn.wall,
        parent: parent_path,
        process: request.process,
        status: None,
        working_on: request.working_on,
        busy_until: None,
        ended_at: None,
        reason: None,
        news: None,
        doubt: None,
        evicted: None,
        settling: None,
        capabilities: sorted_capabilities(&agent.capabilities),
        role: Some(agent.role.clone()),
    };

    txn.put(request.session.as_str(), &session)?;
    workers::register(txn, &session)?;
    txn.record_heartbeat(&request.session, true)?;
    announce_process(txn, &session);

    Ok(Registered {
        agent: key,
        session: request.session,
        name: agent.name,
        resumed: false,
    })
}

/// Wakes the leaders that can watch a session's process. The rest of a fleet doesn't hear of it.
fn announce_process(txn: &mut Transaction<'_>, session: &SessionRecord) {
    if let Some(process) = &session.process {
        txn.wake(Channel::Bound(process.scope()).name());
    }
}

/// Continues an agent's live session, instead of starting another one.
fn resume_session(
    txn: &mut Transaction<'_>,
    key: String,
    mut agent: AgentRecord,
    request: Register,
) -> TransactionResult<Registered> {
    let session = agent.session.clone();
    txn.record_heartbeat(&session, true)?;

    if let Some(mut record) = txn.get::<SessionRecord>(session.as_str())? {
        record.working_on = request.working_on.or(record.working_on);
        // The conversation may have moved to another terminal, and therefore to another process.
        if request.process.is_some() {
            record.process = request.process;
            announce_process(txn, &record);
        }
        txn.put(session.as_str(), &record)?;
    }

    if request.metadata.is_some() && request.metadata != agent.metadata {
        agent.metadata = request.metadata;
        txn.put(&key, &agent)?;
    }

    Ok(Registered {
        agent: key,
        session,
        name: agent.name,
        resumed: true,
    })
}

/// Updates an agent whose session has ended to match a new registration.
fn reuse_agent(agent: &mut AgentRecord, request: &Register) {
    // A conversation finds its agent by the configured name, so that has to survive a return as `name-2`.
    if !is_same_conversation(agent, request) {
        agent.base.clone_from(&request.name);
    }

    agent.session = request.session.clone();
    agent.key.clone_from(&request.key);
    agent.role.clone_from(&request.role);
    agent.capabilities.clone_from(&request.capabilities);
    agent.metadata.clone_from(&request.metadata);
}

fn sorted_capabilities(capabilities: &[String]) -> Option<Vec<String>> {
    let mut sorted = capabilities.to_vec();
    sorted.sort();
    (!sorted.is_empty()).then_some(sorted)
}

/// The agent that a registration continues, with its key.
enum ExistingAgent {
    /// The caller resumes this agent's live session.
    Live(String, AgentRecord),
    /// This agent's session has ended, and the caller starts a new one for it.
    Ended(String, AgentRecord),
    /// There is none. The new agent gets this name, or else the first free one.
    New(Option<String>),
}

/// Finds the agent that a registration continues.
///
/// That's the caller's own agent if its session has ended or the caller resumes it. Failing that, a chosen name takes
/// over from whichever agent last had it.
fn find_existing_agent(txn: &mut Transaction<'_>, request: &Register) -> TransactionResult<ExistingAgent> {
    // A caller whose session expired gets its former name back, unless a live agent has it.
    if let Some(name) = request.former_name.clone() {
        let Some(entry) = txn.scan(&Range::under(&["name", &name]), 1)?.pop() else {
            return Ok(ExistingAgent::New(Some(name)));
        };
        if let Some(agent) = txn.get::<AgentRecord>(entry.key())?
            && txn.live_session(&agent.session)?.is_none()
        {
            return Ok(ExistingAgent::Ended(entry.key().to_owned(), agent));
        }
    }

    // First come the caller's own agents, which have its configured name and key. Last comes the agent that currently
    // goes by the requested name, which may belong to someone else.
    let mut candidates = txn.scan(
        &Range::under(&["configured", &request.name, &request.key]),
        limits::WORK_PER_STEP,
    )?;
    let configured_count = candidates.len();
    candidates.extend(txn.scan(&Range::under(&["name", &request.name]), 1)?);

    for (position, entry) in candidates.iter().enumerate() {
        let key = entry.key().to_owned();
        let Some(agent) = txn.get::<AgentRecord>(&key)? else {
            continue;
        };
        let is_own = position < configured_count || is_same_conversation(&agent, request);
        let is_live = txn.live_session(&agent.session)?.is_some();

        let may_resume = is_own && request.resume;
        // Only a name that the caller chose can take over someone else's agent.
        let may_reuse = is_own || !request.is_generated;
        if is_live && may_resume {
            return Ok(ExistingAgent::Live(key, agent));
        }
        if !is_live && may_reuse {
            return Ok(ExistingAgent::Ended(key, agent));
        }
    }

    Ok(ExistingAgent::New(None))
}

/// Processes and plain shells have an empty key, which identifies nobody.
fn is_same_conversation(agent: &AgentRecord, request: &Register) -> bool {
    !request.key.is_empty() && agent.key == request.key
}

/// The owner that a new session runs under.
struct Parent {
    /// The owner's path.
    path: String,
    /// The agent that the owner acts for.
    agent: AgentRecord,
    agent_key: String,
}

/// Looks up the owner that a new session runs under. Refuses if it has ended, or is already nested too deeply.
fn resolve_parent(txn: &mut Transaction<'_>, parent: &Owner) -> TransactionResult<Parent> {
    let id = &parent.session;
    let session = txn.require_session(id)?;
    let owner = lock::resolve_owner(txn, id, &session, &parent.lane)?;

    // The new session adds one part to this path.
    if ancestors_and_self(&owner).count() == limits::OWNER_DEPTH {
        return Err(Policy::TooDeep.into());
    }

    let agent = txn
        .get::<AgentRecord>(&session.agent)?
        .ok_or_else(|| stale_session(id))?;
    Ok(Parent {
        path: owner,
        agent,
        agent_key: session.agent,
    })
}

fn create_agent(
    txn: &mut Transaction<'_>,
    request: &Register,
    name: Option<String>,
) -> TransactionResult<(String, AgentRecord)> {
    let key = txn.allocate_key::<AgentRecord>(&request.agent, |record| &record.id)?;
    let name = match name {
        Some(name) => name,
        None => allocate_name(txn, &request.name, &key, request.is_generated)?,
    };
    let agent = AgentRecord {
        id: request.agent.clone(),
        base: request.name.clone(),
        key: request.key.clone(),
        name,
        role: request.role.clone(),
        capabilities: request.capabilities.clone(),
        session: request.session.clone(),
        created_at: txn.wall,
        metadata: request.metadata.clone(),
    };
    txn.put(&key, &agent)?;

    let inbox = Principal::Agent(&agent.name).to_string();
    // A chosen name continues its inbox. In a new inbox, earlier messages to the agent's role don't count as unread.
    if request.is_generated || txn.get::<InboxRecord>(&inbox)?.is_none() {
        let read = txn.state.seq;
        txn.put(&inbox, &InboxRecord { read })?;
    }

    Ok((key, agent))
}

/// Finds the first free name among `name`, `name-2`, `name-3` and so on. After too many tries, appends the short ID
/// instead.
fn allocate_name(txn: &mut Transaction<'_>, base: &str, key: &str, is_generated: bool) -> TransactionResult<String> {
    for number in 1..=limits::WORK_PER_STEP {
        let name = if number == 1 {
            base.to_owned()
        } else {
            format!("{base}-{number}")
        };

        let is_taken = !txn.scan(&Range::under(&["name", &name]), 1)?.is_empty();
        let is_unavailable = is_taken || (is_generated && has_mail(txn, &name)?);
        if !is_unavailable {
            return Ok(name);
        }
    }
    Ok(format!("{base}-{key}"))
}

/// Messages can outlive the agent that they were for, and their threads still address it by name.
pub(super) fn has_mail(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<bool> {
    let address = Principal::Agent(name).to_string();
    Ok(!txn.scan(&Range::under(&["inbox", &address]), 1)?.is_empty())
}

pub(super) fn heartbeat(txn: &mut Transaction<'_>, request: Heartbeat) -> TransactionResult<Beat> {
    let actor = txn.require_actor_without_heartbeat()?;
    // A heartbeat alone isn't progress, because the thread that sends it keeps running while the agent is hung.
    txn.record_actor_heartbeat(&actor, request.progress)?;
    record_handlers(txn, actor.id.as_str(), &request)?;
    workers::enlist(txn, actor.id.as_str(), &actor.session, &request)?;
    workers::record_runs(txn, actor.id.as_str(), request.runs)?;
    if request.worker.is_some() {
        workers::sample_backlog(txn)?;
    }
    postpone_check(txn, actor.id.as_str(), &actor.session)?;
    Ok(Beat { ttl: actor.session.ttl })
}

/// Postpones a process's liveness check if it would come before the next heartbeat. So nothing is ever due while all
/// processes are healthy, and no machine wakes up for another one's sessions.
fn postpone_check(txn: &mut Transaction<'_>, key: &str, session: &SessionRecord) -> TransactionResult<()> {
    if session.kind == SessionKind::Process
        && session.due < txn.now + session.ttl / 3
        && let Some(session) = session.clone().check_heartbeat(txn.now, &txn.state.clock)
    {
        txn.put(key, &session)?;
        // The hint may be the old time. This makes the commit look it up again.
        txn.state.next_due = 0;
    }
    Ok(())
}

fn record_handlers(txn: &mut Transaction<'_>, session: &str, request: &Heartbeat) -> TransactionResult<()> {
    let Some(mut pulse) = txn.get::<PulseRecord>(session)? else {
        return Ok(());
    };
    let mut earlier = pulse.handlers.take().unwrap_or_default();

    let mut handlers = Vec::new();
    for report in &request.handlers {
        let mut handler = HandlerPulse {
            token: report.token,
            progress: txn.now.saturating_sub(report.quiet_for),
            busy_until: report.busy_for.map(|left| txn.now + left),
            is_waiting: report.is_waiting,
            step: report.step.clone(),
            step_since: report.step_for.map(|lasted| txn.now.saturating_sub(lasted)),
            limiter: report.limiter.clone(),
            limited_since: report
                .limiter
                .as_ref()
                .map(|_| txn.now.saturating_sub(report.limited_for)),
        };
        // A worker doesn't know what its commands have reported themselves.
        if let Some(position) = earlier.iter().position(|known| known.token == report.token) {
            let known = earlier.remove(position);
            handler.progress = handler.progress.max(known.progress);
            handler.busy_until = handler.busy_until.or(known.busy_until);
            if !request.is_complete {
                handler.step = known.step;
                handler.step_since = known.step_since;
            }
        }
        handlers.push(handler);
    }

    if !request.is_complete {
        // The worker has put its quietest handlers first, so those are the last to be cut off.
        earlier.append(&mut handlers);
        handlers = earlier;
    }
    handlers.truncate(limits::WORK_PER_STEP);

    if let Some(report) = request.worker.clone() {
        pulse.worker = Some(WorkerPulse { at: txn.now, report });
    }
    pulse.handlers = (!handlers.is_empty()).then_some(handlers);
    txn.put(session, &pulse)
}

pub(super) fn update(txn: &mut Transaction<'_>, request: UpdateAgent) -> TransactionResult<Beat> {
    let actor = txn.require_actor()?;
    let mut session = actor.session;

    // More notices may have arrived since the caller read them, so only drop the ones that were delivered.
    let delivered = usize::try_from(request.heard.unwrap_or(0)).unwrap_or(usize::MAX);
    let notices = session.news.take().unwrap_or_default();
    let undelivered: Vec<String> = notices.into_iter().skip(delivered).collect();
    session.news = (!undelivered.is_empty()).then_some(undelivered);

    session.status = request.status.or(session.status);
    session.working_on = request.working_on.or(session.working_on);
    if let Some(busy) = request.busy_for {
        session.busy_until = (busy > 0).then_some(txn.now + busy);
    }

    txn.put(actor.id.as_str(), &session)?;
    Ok(Beat { ttl: session.ttl })
}

pub(super) fn deregister(txn: &mut Transaction<'_>, request: Deregister) -> TransactionResult<Deregistered> {
    let actor = txn.require_actor()?;
    let reason = request.reason.as_deref().unwrap_or("deregistered");
    if request.reason.is_none() {
        workers::retire(txn, actor.id.as_str(), &actor.session)?;
    }
    let settled = end_session(txn, actor.id.as_str(), actor.session, reason)?;
    Ok(Deregistered { settled })
}

pub(super) fn evict(txn: &mut Transaction<'_>, request: EvictAgent) -> TransactionResult<Evicted> {
    let (reason, evicted) = match &txn.call.actor {
        Actor::Session(_) => return Err(Policy::HumansOnly.into()),
        Actor::Human(name) => (
            format!("evicted by {}: {}", Principal::Person(name), request.reason),
            Some(true),
        ),
        Actor::System => (request.reason.clone(), None),
    };

    let (agent, sessions) = match &request.session {
        Some(id) => resolve_session(txn, id.as_str())?,
        None => resolve_agent_sessions(txn, request.agent.as_deref().unwrap_or_default())?,
    };

    let mut settled = 0;
    for key in &sessions {
        let Some(session) = txn.get::<SessionRecord>(key)? else {
            continue;
        };
        let session = mark_ended(txn, key, SessionRecord { evicted, ..session }, &reason)?;
        // Clean up the first sessions now, up to a transaction's worth of holdings. The rest become due immediately.
        if settled < limits::WORK_PER_STEP as u64 {
            settled += release_holdings(txn, key, session)?;
        }
    }

    audit::append_entry(txn, request.audit)?;
    Ok(Evicted {
        agent,
        sessions: sessions.len() as u64,
        settled,
    })
}

/// Returns the key of a live session's agent, and a list with only that session.
fn resolve_session(txn: &mut Transaction<'_>, id: &str) -> TransactionResult<(String, Vec<String>)> {
    let session = txn.get::<SessionRecord>(id)?.ok_or_else(|| Refusal::NotFound {
        noun: Noun::Session,
        id: id.to_owned(),
    })?;

    if session.ended_at.is_some() {
        return Err(not_live(Noun::Session, id).into());
    }
    Ok((session.agent, vec![id.to_owned()]))
}

/// Returns an agent's key and all of its sessions. Refuses if it has none.
fn resolve_agent_sessions(txn: &mut Transaction<'_>, id: &str) -> TransactionResult<(String, Vec<String>)> {
    let (key, _) = txn.resolve::<AgentRecord>(Noun::Agent, id, |record| &record.id)?;
    let sessions = list_session_tree(txn, &key)?;

    if sessions.is_empty() {
        return Err(not_live(Noun::Agent, &key).into());
    }
    Ok((key, sessions))
}

fn not_live(noun: Noun, id: &str) -> Refusal {
    Refusal::WrongState {
        noun,
        id: id.to_owned(),
        actual: "gone".to_owned(),
        expected: "live".to_owned(),
    }
}

/// Finds an agent's live sessions and the sessions below them.
fn list_session_tree(txn: &mut Transaction<'_>, agent: &str) -> TransactionResult<Vec<String>> {
    let mut sessions = Vec::new();
    for entry in txn.scan(&Range::under(&["live", agent]), limits::WORK_PER_STEP)? {
        let id = entry.key().to_owned();
        let Some(record) = txn.get::<SessionRecord>(&id)? else {
            continue;
        };

        let limit = limits::WORK_PER_STEP - sessions.len();
        for descendant in txn.scan(&index::owner_and_descendants("tree", &record.owner(&id)), limit)? {
            // A session below may act for the same agent, in which case it's found twice.
            if !sessions.iter().any(|session| session == descendant.key()) {
                sessions.push(descendant.key().to_owned());
            }
        }
    }

    Ok(sessions)
}

pub(super) fn leave(txn: &mut Transaction<'_>, request: LeaveAgent) -> TransactionResult<Beat> {
    if !matches!(txn.call.actor, Actor::Human(_)) {
        return Err(Policy::HumansOnly.into());
    }

    let (key, agent) = txn.resolve::<AgentRecord>(Noun::Agent, &request.agent, |record| &record.id)?;
    let Some(session) = txn.live_session(&agent.session)? else {
        return Err(not_live(Noun::Agent, &key).into());
    };

    // The snooze gets its own record, because the agent resets `busy_until` and may start another session.
    txn.put_key_record(Some(KeyKind::AgentSnooze.key(&key)), key, String::new(), request.time)?;
    Ok(Beat { ttl: session.ttl })
}

pub(super) fn tick(txn: &mut Transaction<'_>, request: Tick) -> TransactionResult<Ticked> {
    let limit = usize::try_from(request.most).unwrap_or(limits::WORK_PER_STEP);
    // The transaction already processed the first few items before this rule ran.
    reap(txn, limit.saturating_sub(limits::REAP_PER_STEP))?;

    // The hints in the state may be too early, which would make the caller tick for nothing.
    let next_due = txn.earliest_time("due")?.min(txn.earliest_time("idle")?);
    let next_in = (next_due != NEVER).then(|| next_due.saturating_sub(txn.now));

    Ok(Ticked {
        settled: txn.reaped,
        next_in,
    })
}
