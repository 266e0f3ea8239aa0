//! Finds the agent behind an MCP tool call.
//!
//! Some coding agents send the server no session id, and others a stale one: in Claude Code, the server outlives
//! `/clear`. But their hooks register the agent with the coding agent's process, which is also the server's ancestor.

use std::cmp::Reverse;

use agentcoord::core::agent::{ProcessIdentity, Register};
use agentcoord::core::boxed;
use agentcoord::internal::process;
use tokio::sync::Mutex;

use crate::ancestry::nearest_coding_agent;
use crate::conversation::Conversation;
use crate::error::CallerError;
use crate::invocation::Invocation;
use crate::registration::DEFAULT_ROLE;
use crate::variables::{AGENT, CONVERSATION};

/// The program that started this MCP server.
#[derive(Debug)]
pub struct McpClient {
    /// The coding agent's process. Other programs have none here, since they may start a server for each of their agents.
    coding_agent: Option<ProcessIdentity>,
    /// The process whose exit ends the agent's session.
    process: Option<ProcessIdentity>,
    /// The agent of the last call. It stays locked during a lookup, because a client's first calls can be concurrent.
    last_agent: Mutex<Option<McpAgent>>,
}

/// The agent that an MCP tool call acts for.
#[derive(Clone, Debug)]
pub struct McpAgent {
    /// The agent's name.
    pub name: String,
    /// The key of its conversation.
    pub conversation_key: String,
    is_registered_by_server: bool,
}

impl McpAgent {
    /// Finds the agent that an HTTP client names, registering it on its first call.
    #[boxed]
    pub async fn for_http_client(invocation: &Invocation, name: String) -> Result<Self, CallerError> {
        let key = format!("http:{name}");

        if invocation.store().await?.agent_known_as(&name, &key).await?.is_none() {
            // The client may be on another machine, so our location doesn't apply to it.
            let local = invocation.new_registration(&name, DEFAULT_ROLE);
            let registration = Register {
                key: key.clone(),
                metadata: None,
                ..local
            };
            invocation.register(registration).await?;
        }
        Ok(Self {
            name,
            conversation_key: key,
            is_registered_by_server: false,
        })
    }

    /// The variables that make a command act as this agent.
    #[must_use]
    pub fn variables(&self) -> [(&'static str, &str); 2] {
        [(AGENT, &self.name), (CONVERSATION, &self.conversation_key)]
    }
}

impl McpClient {
    /// Identifies the client from this process's ancestors.
    #[must_use]
    pub fn detect() -> Self {
        let coding_agent = nearest_coding_agent().map(|agent| agent.process);
        let parent = || process::ancestors().next().and_then(|(pid, _)| process::identify(pid));

        Self {
            process: coding_agent.clone().or_else(parent),
            coding_agent,
            last_agent: Mutex::default(),
        }
    }

    /// The agent of the last call, if the server registered it rather than a hook.
    pub async fn own_agent(&self) -> Option<McpAgent> {
        self.last_agent
            .lock()
            .await
            .clone()
            .filter(|agent| agent.is_registered_by_server)
    }

    /// Finds the agent for a call, registering it if no hook has. `session_id` is the one that the client sent.
    #[boxed]
    pub async fn agent_for_call(
        &self,
        invocation: &Invocation,
        session_id: Option<&str>,
    ) -> Result<McpAgent, CallerError> {
        let mut last_agent = self.last_agent.lock().await;

        let agent = match (self.find_by_process(invocation, session_id).await?, last_agent.take()) {
            (Some(found), Some(last)) if found.name == last.name => last,
            (Some(found), _) => found,
            // Its session has ended. The next command will say why, and start a new one.
            (None, Some(last)) => last,
            (None, None) => self.register(invocation, session_id).await?,
        };

        *last_agent = Some(agent.clone());
        Ok(agent)
    }

    /// Among the agents of the coding agent's process, finds the one with `session_id`, or else the newest.
    async fn find_by_process(
        &self,
        invocation: &Invocation,
        session_id: Option<&str>,
    ) -> Result<Option<McpAgent>, CallerError> {
        let Some(process) = &self.coding_agent else {
            return Ok(None);
        };
        let store = invocation.store().await?;
        let named = invocation.settings().agent();

        let mut agents = store.agents().list(false).await?;
        agents.retain(|agent| agent.process.as_ref() == Some(process) && named.is_none_or(|name| agent.name == name));
        agents.sort_by_key(|agent| Reverse(agent.started_at));

        let mut newest = None;
        for agent in agents {
            // Subagents share their parent's process, and only the hooks know which calls are theirs.
            let is_subagent = store
                .session(&agent.session)
                .await?
                .is_none_or(|session| session.parent.is_some());
            if is_subagent {
                continue;
            }

            let conversation_key = store.agent(&agent.name).await?.host_key;
            let found = McpAgent {
                name: agent.name,
                conversation_key,
                is_registered_by_server: false,
            };
            if session_id.is_none_or(|id| found.conversation_key.contains(id)) {
                return Ok(Some(found));
            }
            newest.get_or_insert(found);
        }
        Ok(newest)
    }

    async fn register(&self, invocation: &Invocation, session_id: Option<&str>) -> Result<McpAgent, CallerError> {
        let conversation = Conversation::from_mcp_client(session_id, invocation.environment());
        let name = invocation.settings().agent().unwrap_or(&conversation.name);

        let registration = Register {
            key: conversation.key.clone(),
            process: self.process.clone(),
            ..invocation.new_registration(name, DEFAULT_ROLE)
        };
        let caller = invocation.register(conversation.registration(registration)).await?;

        Ok(McpAgent {
            name: caller.name,
            conversation_key: conversation.key,
            is_registered_by_server: true,
        })
    }
}
