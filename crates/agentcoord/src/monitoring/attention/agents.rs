//! Finds the agents that need a person, because they're hung or waiting in their terminal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentcoord_core::agent::{Agent, AgentState, HungTask, SessionKind, Suspect, Suspicion};
use agentcoord_core::lock::{LockPath, PathState};
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store};
use agentcoord_fs::process::Liveness;
use agentcoord_util::duration;

use super::need::{HungAgent, Need, Reason};
use crate::monitoring::activity::WaitingFor;
use crate::monitoring::location::AgentLocation;
use crate::session::expired::ExpiredProcess;

/// The holders and waiters of each path.
type LockTable = BTreeMap<LockPath, PathState>;

/// Reports the agents that are waiting in their terminal or hung.
///
/// `requesters` names the agents with an open approval or question. They're waiting for a reply, so they aren't stuck.
pub(super) async fn find_needs(
    store: &Store,
    agents: &[Agent],
    requesters: &BTreeSet<&str>,
    stuck_after: Duration,
) -> Result<Vec<Need>> {
    let threshold = duration::millis(stuck_after);
    let mut needs = Vec::new();
    let mut suspects = Vec::new();
    for agent in agents {
        if let Some(waiting_for) = WaitingFor::from_agent(agent) {
            needs.push(terminal_need(agent, waiting_for));
        } else if let Some(suspect) = detect_hang(agent, threshold) {
            let tasks = store.hung_tasks(&suspect, threshold).await?;

            // A request explains neither missed heartbeats nor a handler that isn't waiting for it.
            let has_missed_heartbeats = matches!(agent.state, AgentState::Silent | AgentState::Gone);
            if !requesters.contains(agent.name.as_str()) || has_missed_heartbeats || !tasks.is_empty() {
                suspects.push((suspect, tasks));
            }
        }
    }

    // Reading the locks costs extra round trips, so skip it in the usual case where no hung agent holds any.
    let locks = if suspects.iter().any(|(suspect, _)| !suspect.agent.locks.is_empty()) {
        store.locks().list().await?.into_iter().collect()
    } else {
        LockTable::new()
    };

    needs.extend(
        suspects
            .iter()
            .map(|(suspect, tasks)| hung_need(suspect, tasks, agents, &locks)),
    );
    Ok(needs)
}

/// Like [`Suspect::detect`], except that a process between two heartbeats isn't silent, however short the threshold is.
#[must_use]
pub fn detect_hang(agent: &Agent, threshold: u64) -> Option<Suspect> {
    let mut agent = agent.clone();
    if agent.kind == SessionKind::Process && !matches!(agent.state, AgentState::Silent | AgentState::Gone) {
        agent.heartbeat_age = 0;
    }
    Suspect::detect(&agent, threshold)
}

/// Reports an expired process if a person can deal with it from here. If its name stands for another process, evicting
/// it would kill the wrong one.
pub(super) fn expired_need(process: &ExpiredProcess) -> Option<Need> {
    let can_be_evicted = process.liveness == Liveness::Alive && process.has_name;
    can_be_evicted.then(|| hung_need(&process.suspect, &[], &[], &LockTable::new()))
}

fn terminal_need(agent: &Agent, waiting_for: WaitingFor) -> Need {
    let location = AgentLocation::from_agent(agent);
    let reason = match waiting_for {
        WaitingFor::Answer(subject) => Reason::Prompt { subject, location },
        WaitingFor::NextPrompt => Reason::TurnOver {
            doing: agent.doing.clone(),
            location,
        },
    };

    agent_need(agent, agent.last_progress, reason)
}

fn hung_need(
    Suspect { agent, verdict, .. }: &Suspect,
    tasks: &[HungTask],
    agents: &[Agent],
    locks: &LockTable,
) -> Need {
    let hung = HungAgent {
        tasks: tasks.iter().map(|task| task.key.clone()).collect(),
        doing: agent.doing.clone(),
        locks: agent.locks.clone(),
        waiters: find_waiters(&agent.locks, agents, locks),
    };

    match verdict {
        Suspicion::Silent => agent_need(agent, agent.last_heartbeat, Reason::Silent(hung)),
        Suspicion::Stuck => agent_need(agent, agent.last_progress, Reason::Stuck(hung)),
    }
}

/// Returns the names of the agents that are waiting for any of `paths`, in the same order as `agents`.
fn find_waiters(paths: &[LockPath], agents: &[Agent], locks: &LockTable) -> Vec<String> {
    let waiter_ids: BTreeSet<&str> = paths
        .iter()
        .filter_map(|path| locks.get(path))
        .flat_map(|state| &state.waiters)
        .map(|waiter| waiter.agent.as_str())
        .collect();

    agents
        .iter()
        .filter(|agent| waiter_ids.contains(agent.key.as_str()))
        .map(|agent| agent.name.clone())
        .collect()
}

fn agent_need(agent: &Agent, since: WallMs, reason: Reason) -> Need {
    Need {
        id: agent.name.clone(),
        agent: Some(agent.name.clone()),
        since,
        reason,
    }
}
