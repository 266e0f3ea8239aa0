//! Finds the agent that an event belongs to: the conversation's main agent, or one of its subagents.

use std::path::Path;

use agentcoord::Error;
use agentcoord::backend::{Connection, Store};
use agentcoord::core::agent::Register;
use agentcoord::core::boxed;
use agentcoord::core::lock::Lock;
use agentcoord::core::op::{Actor, sha256};
use agentcoord::core::owner::{Lane, Owner};
use agentcoord::core::principal::Principal;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord_caller::variables::{OWNER, SESSION, TEAM};
use agentcoord_caller::{CallerError, Conversation, IfUnknown, Invocation, SUBAGENT_ROLE};
use agentcoord_util::environment::Environment;

use super::audience::Audience;
use super::error::Result;
use super::wakeable::{allows_waking, has_waiter_hook};
use crate::event::{Event, Subagent};
use crate::integrations::EventKind;
use crate::state::conversation::{ConversationState, StateFile};
use crate::state::presence::Presence;
use crate::state::session::{SessionFile, session_file};

const MAX_SUBAGENT_KIND_CHARS: usize = 40;

const MAX_LISTED_TASKS: usize = 100;
const MAX_TASK_PAGES: usize = 10;

/// The agent that a hook acts for.
#[derive(Clone, Debug)]
pub(crate) struct Agent {
    /// The session and lane that own the locks that hooks take for it.
    pub(crate) owner: Owner,
    pub(crate) name: String,
    /// The name and lane of the agent at the top, which is this one unless it's a subagent.
    pub(crate) lead: (String, String),
    /// The key of its conversation.
    pub(crate) conversation: String,
    /// Whether the coding agent reports it as a subagent.
    pub(crate) is_subagent: bool,
    /// The owner and the name of its main agent, if it's a subagent.
    parent: Option<(Owner, String)>,
    /// Which advice it can follow.
    pub(crate) audience: Audience,
    /// Whether a waiter will start when it ends its turn.
    pub(crate) is_wakeable: bool,
    pub(crate) file: SessionFile,
    /// The connection through which it was identified.
    pub(crate) connection: Connection,
}

impl Agent {
    pub(crate) fn actor(&self) -> Actor {
        Actor::Session(self.owner.session.clone())
    }

    /// Whether it works for `agentcoord team`, which briefs it, and looks after its task and its landings.
    pub(crate) fn is_in_team(&self) -> bool {
        self.audience == Audience::Team
    }

    /// Returns its main agent, if it's a subagent.
    pub(crate) fn to_parent(&self, state_dir: &Path) -> Option<Self> {
        let (owner, name) = self.parent.clone()?;
        Some(Self {
            file: session_file(state_dir, &owner.session),
            owner,
            name,
            is_subagent: false,
            parent: None,
            ..self.clone()
        })
    }

    pub(crate) fn board_address(&self) -> String {
        Principal::Agent(&self.name).to_string()
    }

    pub(crate) async fn store(&self) -> Result<Store> {
        Ok(self.connection.store().await?)
    }

    /// Ends the sessions of processes that have died, which frees their locks.
    pub(crate) async fn evict_dead_agents(&self) -> Result<()> {
        let agents = self.store().await?.agents().list(false).await?;
        self.connection.evict_ended(&agents).await;
        Ok(())
    }

    /// Stores the main agent's session in the conversation's state, so that pruning can tell when it has ended.
    pub(crate) fn record_session(&self, state: &mut ConversationState) {
        if !self.is_subagent {
            state.session = Some(self.owner.session.clone());
        }
    }

    /// Reads the path that its locks have as their owner. The paths of its ancestors are prefixes of it.
    pub(crate) async fn owner_path(&self, store: &Store) -> Result<String> {
        let Owner { session, lane } = &self.owner;

        let record = store.session(session).await?;
        let path = record.map(|record| record.owner(session.as_str()) + lane.as_str());
        Ok(path.unwrap_or_default())
    }

    /// Lists its locks, not counting its session's other lanes.
    pub(crate) async fn held_locks(&self, store: &Store) -> Result<Vec<Lock>> {
        let mut locks = store.locks().of_session(&self.owner.session).await?;

        if self.owner.lane != Lane::default() {
            locks.retain(|lock| lock.owner.ends_with(self.owner.lane.as_str()));
        }
        Ok(locks)
    }

    /// Lists the tasks that it has claimed and not yet finished.
    #[boxed]
    pub(crate) async fn list_claimed_tasks(&self, store: &Store, except: &[String]) -> Result<Vec<Task>> {
        let mut filter = TaskFilter {
            statuses: vec![TaskStatus::Claimed, TaskStatus::InProgress],
            claimed_by: Some(self.name.clone()),
            limit: MAX_LISTED_TASKS,
            ..TaskFilter::default()
        };
        let mut tasks = Vec::new();

        // The backend returns short pages when few tasks match.
        for _ in 0..MAX_TASK_PAGES {
            let page = store.tasks().list(&filter).await?;
            filter.limit -= page.items.len();
            filter.cursor = page.cursor;
            tasks.extend(page.items.into_iter().filter(|task| !except.contains(&task.key)));

            if filter.limit == 0 || filter.cursor.is_none() {
                break;
            }
        }
        Ok(tasks)
    }
}

/// Finds the event's agent, and registers it if this is its first event.
#[boxed]
pub(crate) async fn identify_agent(
    event: &Event,
    conversation: &Conversation,
    invocation: &Invocation,
    state: &StateFile,
) -> Result<Agent> {
    let (mut owner, mut name) = identify_main_agent(invocation, &conversation.name).await?;
    let lead = (name.clone(), owner.lane.as_str().to_owned());

    // A command such as `agentcoord run` may start several coding agents, whose locks have to exclude each other, so
    // each becomes a subagent. `agentcoord team` already gives each one a session of its own.
    let environment = invocation.environment();
    if is_inside_agentcoord_command(environment) && environment.variable(TEAM).is_none() {
        let coding_agent = Subagent {
            id: event.session_id.clone(),
            kind: event.sender.to_owned(),
        };
        (owner, name) = identify_subagent(invocation, state, owner, &coding_agent).await?;
    }

    let parent = event.subagent.is_some().then(|| (owner.clone(), name.clone()));
    if let Some(subagent) = &event.subagent {
        (owner, name) = identify_subagent(invocation, state, owner, subagent).await?;
    }

    tracing::debug!(agent = name, "identified the event's agent");
    let agent = Agent {
        file: session_file(&invocation.settings().state_dir, &owner.session),
        owner,
        name,
        lead,
        parent,
        conversation: conversation.key.clone(),
        is_subagent: event.subagent.is_some(),
        is_wakeable: allows_waking(event, invocation) && has_waiter_hook(event, invocation),
        audience: Audience::new(event, invocation),
        connection: invocation.connection().await?.clone(),
    };

    let has_moved = record_whereabouts(&agent, event, state, &invocation.settings().state_dir);
    if has_moved && !agent.is_subagent {
        refresh_registration(invocation, conversation).await?;
    }
    Ok(agent)
}

/// Records where the agent is, how to reach it, and any MCP call that it's making. Returns whether it has changed
/// checkouts.
fn record_whereabouts(agent: &Agent, event: &Event, state: &StateFile, state_dir: &Path) -> bool {
    let root = event.home_root.clone().unwrap_or_default();
    let previous_root = agent.file.update(|session| {
        session.subagent = agent.is_subagent.then(|| agent.name.clone());
        session.hears_after_tools = event.integration.accepts_context(EventKind::PostToolUse);
        session.is_wakeable = agent.is_wakeable;
        if let Some(id) = event.upcoming_mcp_call() {
            session.record_mcp_call(id);
        }
        session.has_worked_elsewhere &= session.root == root;
        std::mem::replace(&mut session.root, root.clone())
    });

    let is_first_event = previous_root.as_os_str().is_empty();
    if is_first_event {
        state.update(|state| agent.record_session(state));
    }
    if !agent.is_subagent && (is_first_event || event.kind == EventKind::SessionStart) {
        Presence::record(
            state_dir,
            event.sender,
            &agent.conversation,
            &agent.name,
            &agent.owner.session,
        );
    }
    !is_first_event && previous_root != root
}

/// Ties a conversation's session, if it has one, to the process and the checkout that it's now running in.
#[boxed]
pub(crate) async fn refresh_registration(invocation: &Invocation, conversation: &Conversation) -> Result<()> {
    let name = invocation.settings().agent().unwrap_or(&conversation.name);

    if let Some(agent) = invocation.find_live_agent(name, &invocation.host_key()).await? {
        let registration = invocation.new_registration(name, &agent.role);
        invocation.register(conversation.registration(registration)).await?;
    }
    Ok(())
}

/// Whether the coding agent was started by `agentcoord run` or a similar command.
pub(crate) fn is_inside_agentcoord_command(environment: &Environment) -> bool {
    environment.variable(SESSION).is_some() || environment.variable(OWNER).is_some()
}

/// Returns the main agent's lock owner and name.
async fn identify_main_agent(invocation: &Invocation, generated_name: &str) -> Result<(Owner, String)> {
    match invocation.lock_owner(IfUnknown::Register).await {
        Ok(found) => Ok((found.owner, found.name)),
        // An environment variable names another conversation's agent, or a session that has ended.
        Err(
            CallerError::NameTaken { .. }
            | CallerError::SessionEnded(_)
            | CallerError::OwnerSessionEnded(_)
            | CallerError::Backend(Error::Stale { .. }),
        ) => identify_by_generated_name(invocation, generated_name).await,
        Err(error) => Err(error.into()),
    }
}

/// Uses the conversation's generated name, whatever the environment says.
async fn identify_by_generated_name(invocation: &Invocation, name: &str) -> Result<(Owner, String)> {
    if let Some(agent) = invocation.find_live_agent(name, &invocation.host_key()).await? {
        return Ok((agent.session.into(), agent.name));
    }

    let registration = Register {
        is_generated: true,
        ..invocation.new_registration(name, "agent")
    };
    let caller = invocation.register(registration).await?;
    Ok((caller.session.into(), caller.name))
}

/// Each subagent gets a child session, so that subagents exclude each other.
#[boxed]
async fn identify_subagent(
    invocation: &Invocation,
    state: &StateFile,
    parent: Owner,
    subagent: &Subagent,
) -> Result<(Owner, String)> {
    let name = subagent_name(subagent);
    if let Some(agent) = invocation.find_live_agent(&name, &invocation.host_key()).await? {
        return Ok((agent.session.into(), agent.name));
    }

    let registration = Register {
        parent: Some(parent),
        is_generated: true,
        ..invocation.new_registration(&name, SUBAGENT_ROLE)
    };
    let caller = invocation.register(registration).await?;

    state.update(|state| state.subagents.insert(caller.session.clone()));
    Ok((caller.session.into(), caller.name))
}

/// Derives a name that's the same for each of a subagent's events.
fn subagent_name(subagent: &Subagent) -> String {
    // The coding agent chooses this text, and people will have to type it.
    let kind: String = subagent
        .kind
        .chars()
        .map(|c| if c.is_alphanumeric() { c } else { '-' })
        .take(MAX_SUBAGENT_KIND_CHARS)
        .collect();

    format!("{kind}-{}", &sha256(subagent.id.as_bytes())[..4])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subagent_name_is_stable_and_easy_to_type() {
        let subagent = Subagent {
            id: "abc".to_owned(),
            kind: "code review/v2".to_owned(),
        };

        assert_eq!(subagent_name(&subagent), "code-review-v2-ba78");
    }
}
