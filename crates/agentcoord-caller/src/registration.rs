//! Registers shell agents, whose session lasts from one command to the next.

use std::process::{Command, Stdio};

use agentcoord::core::agent::{Identity, Register, SessionKind};
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord::core::{boxed, limits};
use agentcoord::monitoring::location::AgentLocation;
use agentcoord_system::files::has_dot_git;
use agentcoord_util::environment::Environment;

use crate::ancestry::nearest_coding_agent;
use crate::error::CallerError;
use crate::invocation::Invocation;

/// The role of an agent that doesn't choose one.
pub(crate) const DEFAULT_ROLE: &str = "agent";

/// The role under which hooks register a subagent.
pub const SUBAGENT_ROLE: &str = "subagent";

/// The agent that a command acts for, and its session.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The session, in the form that requests take.
    pub actor: Actor,
    /// The session's id.
    pub session: Id,
    /// The agent's short id.
    pub agent: String,
    /// The agent's name.
    pub name: String,
}

impl Caller {
    pub(crate) fn new(session: Id, agent: String, name: String) -> Self {
        Self {
            actor: Actor::Session(session.clone()),
            session,
            agent,
            name,
        }
    }
}

impl From<Identity> for Caller {
    fn from(agent: Identity) -> Self {
        Self::new(agent.session, agent.key, agent.name)
    }
}

impl Invocation {
    /// Prepares the registration of a shell agent in this conversation, checkout and terminal.
    pub fn new_registration(&self, name: &str, role: &str) -> Register {
        // Only a hook can be sure that the coding agent among its ancestors is the one being registered.
        let coding_agent = if self.is_hook() { nearest_coding_agent() } else { None };

        Register {
            agent: Id::random(),
            session: Id::random(),
            name: name.to_owned(),
            key: self.host_key(),
            role: role.to_owned(),
            working_on: None,
            capabilities: Vec::new(),
            host: agentcoord::internal::machine_name(),
            process: coding_agent.map(|agent| agent.process),
            kind: SessionKind::Shell,
            ttl: limits::SHELL_SESSION_TTL,
            parent: None,
            resume: true,
            metadata: detect_location(self.environment()).and_then(|location| location.to_metadata()),
            is_generated: false,
            former_name: None,
        }
    }

    /// Builds the request for an agent of this conversation, if there is one.
    pub fn to_request(&self, register: Register) -> Register {
        match self.conversation() {
            Some(conversation) => conversation.registration(register),
            None => register,
        }
    }

    /// Registers an agent, or resumes the session that it already has.
    #[boxed]
    pub async fn register(&self, registration: Register) -> Result<Caller, CallerError> {
        let connection = self.connection().await?.waiting_until(self.backend_deadline());
        let registered = connection.run(&Actor::System, registration).await?;
        tracing::debug!(name = registered.name, session = %registered.session, "registered an agent");

        Ok(Caller::new(registered.session, registered.agent, registered.name))
    }
}

fn detect_location(environment: &Environment) -> Option<AgentLocation> {
    let cwd = environment.working_dir().ok()?;
    let checkout = cwd.ancestors().find(|dir| has_dot_git(dir)).unwrap_or(&cwd);

    Some(AgentLocation {
        directory: checkout.to_owned(),
        tty: detect_tty(),
        tmux: environment
            .variable("TMUX_PANE")
            .filter(|_| !nearest_coding_agent().is_some_and(|agent| agent.is_daemon)),
        branch: None,
    })
}

/// Hooks have no terminal of their own, so this prefers the coding agent's.
fn detect_tty() -> Option<String> {
    let pid = nearest_coding_agent().map_or_else(std::process::id, |agent| agent.process.pid);
    let output = Command::new("ps")
        .args(["-o", "tty=", "-p", &pid.to_string()])
        .stderr(Stdio::null())
        .output()
        .ok()?;

    let tty = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    Some(tty).filter(|tty| !tty.is_empty() && !tty.starts_with('?'))
}
