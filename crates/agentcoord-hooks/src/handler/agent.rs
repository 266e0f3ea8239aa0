//! Finds the agent that an event belongs to: the conversation's main agent, or one of its subagents.

use agentcoord::core::agent::{Register, RegisterAgent};
use agentcoord::core::boxed;
use agentcoord::core::lock::Lock;
use agentcoord::core::op::{Actor, sha256};
use agentcoord::core::owner::{Lane, Owner};
use agentcoord::core::store::Backend;
use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::escape::quote_excerpt;
use agentcoord::{Error, Store};
use agentcoord_caller::variables::{OWNER, SESSION, TEAM};
use agentcoord_caller::{CallerError, IfUnknown, Principal};

use super::error::Result;
use super::event_handler::EventHandler;
use crate::event::Subagent;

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
}

impl Agent {
    fn new(owner: impl Into<Owner>, name: String) -> Self {
        let owner: Owner = owner.into();
        let lead = (name.clone(), owner.lane.as_str().to_owned());
        Self { owner, name, lead }
    }

    pub(crate) fn actor(&self) -> Actor {
        Actor::Session(self.owner.session.clone())
    }

    pub(crate) fn board_address(&self) -> String {
        format!("agent:{}", self.name)
    }

    pub(crate) fn principal(&self) -> Principal {
        Principal {
            actor: self.actor(),
            name: self.board_address(),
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

    /// Lists the tasks that it has claimed and not yet finished, each as its ID and its quoted title.
    #[boxed]
    pub(crate) async fn describe_claimed_tasks(&self, store: &Store, except: &[String]) -> Result<Vec<String>> {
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
            tasks.extend(
                page.items
                    .iter()
                    .filter(|task| !except.contains(&task.key))
                    .map(|task| format!("{} {}", task.key, quote_excerpt(&task.title))),
            );

            if filter.limit == 0 || filter.cursor.is_none() {
                break;
            }
        }
        Ok(tasks)
    }
}

impl EventHandler {
    /// Finds the event's agent, and registers it if this is its first event.
    #[boxed]
    pub(crate) async fn identify_agent(&self) -> Result<Agent> {
        let mut agent = self.identify_main_agent().await?;
        let lead = agent.lead.clone();

        // That command may start several coding agents, which have to exclude each other too. `team` gives each a session.
        if self.is_inside_agentcoord_command() && !self.is_in_team() {
            let conversation = Subagent {
                id: self.event.session_id.clone(),
                kind: self.event.sender.to_owned(),
            };
            agent = self.identify_subagent(agent, &conversation).await?;
        }

        if let Some(subagent) = &self.event.subagent {
            agent = self.identify_subagent(agent, subagent).await?;
        }

        tracing::debug!(agent = agent.name, "identified the event's agent");
        Ok(Agent { lead, ..agent })
    }

    /// Whether the coding agent was started by `agentcoord run` or a similar command.
    pub(crate) fn is_inside_agentcoord_command(&self) -> bool {
        let environment = self.invocation.environment();
        environment.variable(SESSION).is_some() || environment.variable(OWNER).is_some()
    }

    /// Whether `agentcoord team` has started the coding agent. That briefs it, and looks after its task and its landings.
    pub(crate) fn is_in_team(&self) -> bool {
        self.invocation.environment().variable(TEAM).is_some()
    }

    async fn identify_main_agent(&self) -> Result<Agent> {
        match self.invocation.lock_owner(IfUnknown::Register).await {
            Ok(found) => Ok(Agent::new(found.owner, found.name)),
            // An environment variable names another conversation's agent, or a session that has ended.
            Err(
                CallerError::NameTaken { .. }
                | CallerError::SessionEnded(_)
                | CallerError::OwnerSessionEnded(_)
                | CallerError::Backend(Error::Stale { .. }),
            ) => self.identify_by_generated_name().await,
            Err(error) => Err(error.into()),
        }
    }

    /// Uses the conversation's generated name, whatever the environment says.
    async fn identify_by_generated_name(&self) -> Result<Agent> {
        let name = &self.conversation.name;
        if let Some(agent) = self.find_live_agent(name).await? {
            return Ok(agent);
        }

        let registration = self.invocation.new_registration(name, "agent");
        let caller = self.invocation.register(RegisterAgent::generated(registration)).await?;
        Ok(Agent::new(caller.session, caller.name))
    }

    /// Each subagent gets a child session, so that subagents exclude each other.
    #[boxed]
    async fn identify_subagent(&self, parent: Agent, subagent: &Subagent) -> Result<Agent> {
        let name = subagent_name(subagent);
        if let Some(agent) = self.find_live_agent(&name).await? {
            return Ok(agent);
        }

        let registration = Register {
            parent: Some(parent.owner),
            ..self.invocation.new_registration(&name, "subagent")
        };
        let caller = self.invocation.register(RegisterAgent::generated(registration)).await?;

        self.state
            .update(|state| state.subagents.insert(caller.session.clone()));
        Ok(Agent::new(caller.session, caller.name))
    }

    async fn find_live_agent(&self, name: &str) -> Result<Option<Agent>> {
        let host_key = self.invocation.host_key();
        let found = self.invocation.find_live_agent(name, &host_key).await?;
        Ok(found.map(|agent| Agent::new(agent.session, agent.name)))
    }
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
