//! The program that has started an MCP server, and its agent in the workspace.
//!
//! Some coding agents tell the server no session, and others an old one: the server outlives `/clear` in Claude Code.
//! Their hooks register the agent together with the program's process, and the server has the same process above it.

use agentcoord::core::agent::{ProcessIdentity, Register};
use agentcoord::core::boxed;
use agentcoord::core::store::Backend;
use agentcoord::process;
use tokio::sync::Mutex;

use super::conversation::{self, Conversation};
use super::identity;
use crate::context::Context;
use crate::error::CliError;

#[derive(Debug)]
pub(crate) struct Client {
    /// The process of the coding agent; none for other programs, which may start a server for each of their agents.
    coding_agent: Option<ProcessIdentity>,
    /// The process with which the agent ends.
    process: Option<ProcessIdentity>,
    /// Held while an agent is found or registered: the first calls of a client can come together.
    last: Mutex<Option<ClientAgent>>,
}

#[derive(Clone, Debug)]
pub(crate) struct ClientAgent {
    pub(crate) name: String,
    /// The key of its conversation.
    key: String,
    /// Whether the server has registered it, and not a hook.
    is_own: bool,
}

impl ClientAgent {
    /// Returns the agent that a client over HTTP names, and registers it on its first call.
    ///
    /// # Errors
    /// `INVALID` for an invalid name.
    #[boxed]
    pub(crate) async fn named(context: &Context, name: String) -> Result<Self, CliError> {
        let key = format!("http:{name}");
        let known = context.store().await?.agent_known_as(&name, &key).await?;
        if known.is_none() {
            // Its program may run on another machine.
            let body = Register {
                key: key.clone(),
                metadata: None,
                ..identity::shell_agent(&name, "agent")
            };
            identity::register(context.connection().await?, body).await?;
        }
        Ok(Self {
            name,
            key,
            is_own: false,
        })
    }

    /// Returns the variables with which a command acts as this agent.
    pub(crate) fn variables(&self) -> [(&'static str, &str); 2] {
        [("AGENTCOORD_AGENT", &self.name), (conversation::KEY, &self.key)]
    }
}

impl Client {
    pub(crate) fn above() -> Self {
        let parent = || process::ancestors().next().and_then(|(pid, _)| process::of(pid));
        let coding_agent = conversation::program_above().map(|(_, process)| process);
        Self {
            process: coding_agent.clone().or_else(parent),
            coding_agent,
            last: Mutex::default(),
        }
    }

    /// Returns the agent that the server has registered, if the last call was for one.
    pub(crate) async fn registered(&self) -> Option<ClientAgent> {
        self.last.lock().await.clone().filter(|agent| agent.is_own)
    }

    /// Returns the agent of a call, and registers it if no hook has. `session` is the conversation that calls, if the
    /// client names it.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    #[boxed]
    pub(crate) async fn agent(&self, context: &Context, session: Option<&str>) -> Result<ClientAgent, CliError> {
        let mut last = self.last.lock().await;
        let agent = match (self.of_hooks(context, session).await?, last.take()) {
            (Some(found), Some(last)) if found.name == last.name => last,
            (Some(found), _) => found,
            // Its session has ended. The next command says why, and begins a new one.
            (None, Some(last)) => last,
            (None, None) => self.register(context, session).await?,
        };
        *last = Some(agent.clone());
        Ok(agent)
    }

    /// Returns the newest agent of the coding agent's process. If one belongs to `session`, returns that one.
    async fn of_hooks(&self, context: &Context, session: Option<&str>) -> Result<Option<ClientAgent>, CliError> {
        let Some(process) = &self.coding_agent else {
            return Ok(None);
        };
        let (store, wanted) = (context.store().await?, context.settings().value("agent"));
        let mut agents = store.agents().list(false).await?;
        agents.retain(|agent| agent.process.as_ref() == Some(process) && wanted.is_none_or(|name| agent.name == name));
        agents.sort_by_key(|agent| std::cmp::Reverse(agent.started_at));
        let mut newest = None;
        for agent in agents {
            // Subagents have the process of their agent, and the calls of the server are not theirs.
            let is_subagent = store
                .session(&agent.session)
                .await?
                .is_none_or(|session| session.parent.is_some());
            if is_subagent {
                continue;
            }
            let key = store.agent(&agent.name).await?.host_key;
            let is_named = session.is_none_or(|session| key.contains(session));
            let found = ClientAgent {
                name: agent.name,
                key,
                is_own: false,
            };
            if is_named {
                return Ok(Some(found));
            }
            newest.get_or_insert(found);
        }
        Ok(newest)
    }

    async fn register(&self, context: &Context, session: Option<&str>) -> Result<ClientAgent, CliError> {
        let Conversation { name, key, .. } = Conversation::of_client(session);
        let name = context.settings().value("agent").unwrap_or(&name);
        let body = identity::shell_agent(name, "agent");
        let body = Register {
            key: key.clone(),
            process: self.process.clone(),
            ..body
        };
        let caller = identity::register(context.connection().await?, body).await?;
        Ok(ClientAgent {
            name: caller.name,
            key,
            is_own: true,
        })
    }
}
