//! The rules for agents and sessions.

use crate::agent::{
    Beat, Deregister, Deregistered, EvictAgent, Evicted, Heartbeat, LeaveAgent, Register, RegisterAgent, Registered,
    SessionKind, Tick, Ticked, UpdateAgent,
};
use crate::engine::LEADER;
use crate::error::{Noun, Policy, Refusal};
use crate::limits;
use crate::machine::lock;
use crate::machine::reap::reap;
use crate::machine::session::{close, finish, settle};
use crate::machine::step::{Ruled, Step, stale_session};
use crate::op::Actor;
use crate::owner::{Owner, lineage};
use crate::record::{AgentRecord, InboxRecord, KeyRecord, SessionRecord};
use crate::table::{Range, index};
use crate::time::NEVER;

pub(super) fn register(step: &mut Step<'_>, request: RegisterAgent) -> Ruled<Registered> {
    let RegisterAgent {
        register: body,
        is_generated,
    } = request;

    if step.get::<SessionRecord>(body.session.as_str())?.is_some() {
        return Err(Policy::IdTaken.into());
    }
    let above = body
        .parent
        .as_ref()
        .map(|parent| parent_agent(step, parent))
        .transpose()?;
    let (parent, above) = above.map(|(key, agent, owner)| ((key, agent), owner)).unzip();
    // A command that runs under its agent's name acts for that agent, instead of becoming a second one with that name.
    let (key, agent) = match parent.filter(|(_, agent)| agent.name == body.name) {
        Some(parent) => parent,
        None => match known_agent(step, &body, is_generated)? {
            Known::Live(key, mut agent) => {
                let session = agent.session.clone();
                step.pulse(&session, true)?;
                if let Some(mut record) = step.get::<SessionRecord>(session.as_str())? {
                    record.working_on = body.working_on.or(record.working_on);
                    // The conversation may have moved to another terminal, and therefore to another process.
                    if body.process.is_some() {
                        record.process = body.process;
                        step.wake(LEADER);
                    }
                    step.put(session.as_str(), &record)?;
                }
                if body.metadata.is_some() && body.metadata != agent.metadata {
                    agent.metadata = body.metadata;
                    step.put(&key, &agent)?;
                }
                return Ok(Registered {
                    agent: key,
                    session,
                    name: agent.name,
                    resumed: true,
                });
            }
            Known::Ended(key, mut agent) => {
                agent.session = body.session.clone();
                // A conversation finds its agent by the configured name, so that has to survive a return as `name-2`.
                if !is_same_conversation(&agent, &body) {
                    agent.base.clone_from(&body.name);
                }
                agent.key.clone_from(&body.key);
                agent.role.clone_from(&body.role);
                agent.capabilities.clone_from(&body.capabilities);
                agent.metadata.clone_from(&body.metadata);
                step.put(&key, &agent)?;
                (key, agent)
            }
            Known::New => new_agent(step, &body, is_generated)?,
        },
    };
    let session = SessionRecord {
        agent: key.clone(),
        name: agent.name.clone(),
        client: (body.kind == SessionKind::Process).then(|| step.call.client.clone()),
        kind: body.kind,
        host: body.host,
        ttl: body.ttl,
        // If this check finds a process silent, it still has the other half of its TTL to send a heartbeat.
        due: step.now + body.ttl / 2,
        started_at: step.wall,
        parent: above,
        process: body.process,
        status: None,
        working_on: body.working_on,
        busy_until: None,
        ended_at: None,
        reason: None,
        news: None,
        doubt: None,
        evicted: None,
        settling: None,
        capabilities: sorted(&agent.capabilities),
        role: Some(agent.role.clone()),
    };
    step.put(body.session.as_str(), &session)?;
    step.pulse(&body.session, true)?;
    step.wake(LEADER);
    Ok(Registered {
        agent: key,
        session: body.session,
        name: agent.name,
        resumed: false,
    })
}

fn sorted(capabilities: &[String]) -> Option<Vec<String>> {
    let mut sorted = capabilities.to_vec();
    sorted.sort();
    (!sorted.is_empty()).then_some(sorted)
}

enum Known {
    Live(String, AgentRecord),
    Ended(String, AgentRecord),
    New,
}

/// Finds the agent that a registration continues.
///
/// That's the caller's own agent if its session has ended or the caller resumes it. Failing that, a chosen name takes
/// over from whichever agent last had it.
fn known_agent(step: &mut Step<'_>, body: &Register, is_generated: bool) -> Ruled<Known> {
    let mut known = step.scan(
        &Range::under(&["configured", &body.name, &body.key]),
        limits::WORK_PER_STEP,
    )?;
    let configured = known.len();
    known.extend(step.scan(&Range::under(&["name", &body.name]), 1)?);

    for (at, entry) in known.iter().enumerate() {
        let key = entry.key().to_owned();
        let Some(agent) = step.get::<AgentRecord>(&key)? else {
            continue;
        };
        let is_own = at < configured || is_same_conversation(&agent, body);
        let is_live = step.live_session(&agent.session)?.is_some();

        if is_live && is_own && body.resume {
            return Ok(Known::Live(key, agent));
        }
        if !is_live && (is_own || !is_generated) {
            return Ok(Known::Ended(key, agent));
        }
    }
    Ok(Known::New)
}

/// Processes and plain shells have an empty key, which identifies nobody.
fn is_same_conversation(agent: &AgentRecord, body: &Register) -> bool {
    !body.key.is_empty() && agent.key == body.key
}

/// Finds the agent that an owner acts for, and the owner's path.
fn parent_agent(step: &mut Step<'_>, parent: &Owner) -> Ruled<(String, AgentRecord, String)> {
    let id = &parent.session;
    let session = step.live_session(id)?.ok_or_else(|| stale_session(id))?;
    let owner = lock::owner(step, id, &session, &parent.lane)?;
    // The new session adds one part to this path.
    if lineage(&owner).count() == limits::OWNER_DEPTH {
        return Err(Policy::TooDeep.into());
    }
    let agent = step
        .get::<AgentRecord>(&session.agent)?
        .ok_or_else(|| stale_session(id))?;
    Ok((session.agent, agent, owner))
}

fn new_agent(step: &mut Step<'_>, body: &Register, is_generated: bool) -> Ruled<(String, AgentRecord)> {
    let key = step.free_key::<AgentRecord>(&body.agent, |a| &a.id)?;
    let name = free_name(step, &body.name, &key, is_generated)?;
    let agent = AgentRecord {
        id: body.agent.clone(),
        base: body.name.clone(),
        key: body.key.clone(),
        name,
        role: body.role.clone(),
        capabilities: body.capabilities.clone(),
        session: body.session.clone(),
        created_at: step.wall,
        metadata: body.metadata.clone(),
    };
    step.put(&key, &agent)?;
    let inbox = format!("agent:{}", agent.name);
    // A chosen name continues its inbox. In a new inbox, earlier messages to the agent's role don't count as unread.
    if is_generated || step.get::<InboxRecord>(&inbox)?.is_none() {
        let read = step.state.seq;
        step.put(&inbox, &InboxRecord { read })?;
    }
    Ok((key, agent))
}

/// Finds the first free name among `name`, `name-2`, `name-3` and so on. After too many tries, appends the short ID
/// instead.
fn free_name(step: &mut Step<'_>, base: &str, key: &str, is_generated: bool) -> Ruled<String> {
    for number in 1..=limits::WORK_PER_STEP {
        let name = if number == 1 {
            base.to_owned()
        } else {
            format!("{base}-{number}")
        };
        let is_taken = !step.scan(&Range::under(&["name", &name]), 1)?.is_empty();
        if is_taken || (is_generated && has_mail(step, &name)?) {
            continue;
        }
        return Ok(name);
    }
    Ok(format!("{base}-{key}"))
}

/// Messages can outlive the agent that they were for, and their threads still address it by name.
pub(super) fn has_mail(step: &mut Step<'_>, name: &str) -> Ruled<bool> {
    let address = format!("agent:{name}");
    Ok(!step.scan(&Range::under(&["inbox", &address]), 1)?.is_empty())
}

pub(super) fn heartbeat(step: &mut Step<'_>, body: Heartbeat) -> Ruled<Beat> {
    let acting = step.live_actor()?;
    // A heartbeat alone isn't progress, because the thread that sends it keeps running while the agent is hung.
    step.pulse_actor(&acting, body.progress)?;
    Ok(Beat {
        ttl: acting.session.ttl,
    })
}

pub(super) fn update(step: &mut Step<'_>, body: UpdateAgent) -> Ruled<Beat> {
    let acting = step.acting()?;
    let mut session = acting.session;
    let heard = usize::try_from(body.heard.unwrap_or(0)).unwrap_or(usize::MAX);
    // More notices may have arrived since the caller read them, so only drop the ones that were delivered.
    let news: Vec<String> = session
        .news
        .take()
        .unwrap_or_default()
        .into_iter()
        .skip(heard)
        .collect();
    session.news = (!news.is_empty()).then_some(news);
    session.status = body.status.or(session.status);
    session.working_on = body.working_on.or(session.working_on);
    if let Some(busy) = body.busy_for {
        session.busy_until = (busy > 0).then_some(step.now + busy);
    }
    step.put(acting.id.as_str(), &session)?;
    Ok(Beat { ttl: session.ttl })
}

pub(super) fn deregister(step: &mut Step<'_>, body: Deregister) -> Ruled<Deregistered> {
    let acting = step.acting()?;
    let settled = close(
        step,
        acting.id.as_str(),
        acting.session,
        body.reason.as_deref().unwrap_or("deregistered"),
    )?;
    Ok(Deregistered { settled })
}

pub(super) fn evict(step: &mut Step<'_>, body: EvictAgent) -> Ruled<Evicted> {
    let (reason, evicted) = match &step.call.actor {
        Actor::Session(_) => return Err(Policy::HumansOnly.into()),
        Actor::Human(name) => (format!("evicted by human:{name}: {}", body.reason), Some(true)),
        Actor::System => (body.reason.clone(), None),
    };
    let gone = |noun, id: &str| Refusal::WrongState {
        noun,
        id: id.to_owned(),
        actual: "gone".into(),
        expected: "live".into(),
    };
    let (agent, sessions) = match (&body.session, &body.agent) {
        (Some(id), _) => {
            let missing = || Refusal::NotFound {
                noun: Noun::Session,
                id: id.as_str().to_owned(),
            };
            let session = step.get::<SessionRecord>(id.as_str())?.ok_or_else(missing)?;
            if session.ended_at.is_some() {
                return Err(gone(Noun::Session, id.as_str()).into());
            }
            (session.agent, vec![id.as_str().to_owned()])
        }
        (None, typed) => {
            let typed = typed.as_deref().unwrap_or_default();
            let (key, _) = step.resolve::<AgentRecord>(Noun::Agent, typed, |a| &a.id)?;
            let sessions = sessions_below(step, &key)?;
            if sessions.is_empty() {
                return Err(gone(Noun::Agent, &key).into());
            }
            (key, sessions)
        }
    };
    let mut settled = 0;
    for key in &sessions {
        let Some(session) = step.get::<SessionRecord>(key)? else {
            continue;
        };
        let session = finish(step, key, SessionRecord { evicted, ..session }, &reason)?;
        // Clean up the first sessions now, up to a step's worth of holdings. The rest become due immediately.
        if settled < limits::WORK_PER_STEP as u64 {
            settled += settle(step, key, session)?;
        }
    }
    super::audit::record(step, body.audit)?;
    Ok(Evicted {
        agent,
        sessions: sessions.len() as u64,
        settled,
    })
}

/// Finds an agent's live sessions and the sessions below them.
fn sessions_below(step: &mut Step<'_>, agent: &str) -> Ruled<Vec<String>> {
    let mut sessions = Vec::new();
    for entry in step.scan(&Range::under(&["live", agent]), limits::WORK_PER_STEP)? {
        let id = entry.key().to_owned();
        let Some(record) = step.get::<SessionRecord>(&id)? else {
            continue;
        };
        let left = limits::WORK_PER_STEP - sessions.len();
        for below in step.scan(&index::below("tree", &record.owner(&id)), left)? {
            // A session below may act for the same agent, in which case it's found twice.
            if !sessions.iter().any(|known| known == below.key()) {
                sessions.push(below.key().to_owned());
            }
        }
    }
    Ok(sessions)
}

pub(super) fn leave(step: &mut Step<'_>, body: LeaveAgent) -> Ruled<Beat> {
    if !matches!(step.call.actor, Actor::Human(_)) {
        return Err(Policy::HumansOnly.into());
    }
    let (key, agent) = step.resolve::<AgentRecord>(Noun::Agent, &body.agent, |a| &a.id)?;
    let Some(mut session) = step.live_session(&agent.session)? else {
        let (actual, expected) = ("gone".to_owned(), "live".to_owned());
        return Err(Refusal::WrongState {
            noun: Noun::Agent,
            id: key,
            actual,
            expected,
        }
        .into());
    };

    // The snooze gets its own record, because the agent resets `busy_until` and may start another session.
    step.remember_key(Some(KeyRecord::of_leave(&key)), key, String::new(), body.time)?;

    // This is the only field that earlier releases read.
    session.busy_until = Some(step.now + body.time);
    step.put(agent.session.as_str(), &session)?;
    Ok(Beat { ttl: session.ttl })
}

pub(super) fn tick(step: &mut Step<'_>, body: Tick) -> Ruled<Ticked> {
    let most = usize::try_from(body.most).unwrap_or(limits::WORK_PER_STEP);
    // The step's frame already processed the first few items before this rule ran.
    reap(step, most.saturating_sub(limits::REAP_PER_STEP))?;
    // The hints in the state may be too early, which would make the caller tick for nothing.
    let next = step.first_time("due")?.min(step.first_time("idle")?);
    let next_in = (next != NEVER).then(|| next.saturating_sub(step.now));
    Ok(Ticked {
        settled: step.settled,
        next_in,
    })
}
