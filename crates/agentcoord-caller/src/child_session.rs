//! Sessions that last as long as one command, and the variables through which that command's children act as them.

use agentcoord::CoordinationClient;
use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::core::owner::Owner;
use agentcoord::session::SessionBuilder;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::REDIS_URL;

use crate::agent::IfUnknown;
use crate::error::CallerError;
use crate::invocation::Invocation;
use crate::lock_owner::LockOwner;
use crate::variables::{AGENT, FENCING_TOKEN, LOCK, OWNER, SESSION};

/// A session for this process that hasn't been opened yet.
#[derive(Debug)]
pub struct ChildSession {
    /// Opens the session.
    pub builder: SessionBuilder,
    /// The owner that it will be a child of, or `None` if it belongs to an anonymous agent.
    pub parent: Option<LockOwner>,
}

impl Invocation {
    /// Prepares a session that ends with this process. It's a child of the calling agent's session if there is one,
    /// and otherwise belongs to a new agent called `anonymous_name`.
    #[boxed]
    pub async fn prepare_child_session(&self, role: &str, anonymous_name: &str) -> Result<ChildSession, CallerError> {
        let parent = self.find_lock_owner(IfUnknown::Register).await?;
        let name = parent.as_ref().map_or(anonymous_name, |parent| &parent.name);

        let mut builder = CoordinationClient::session(name)
            .role(role)
            .dir(&self.settings().cwd)
            .waiting_until(self.backend_deadline());
        if let Some(parent) = &parent {
            builder = builder.parent(parent.owner.clone());
        }
        Ok(ChildSession { builder, parent })
    }
}

/// Returns the variables that make a command act as the session of `client`.
pub fn session_variables(settings: &Settings, client: &CoordinationClient) -> Vec<(&'static str, String)> {
    let mut variables = vec![
        (AGENT, client.name().to_owned()),
        (SESSION, client.session_id().to_string()),
        (OWNER, format_owner(client)),
    ];
    variables.extend(workspace_variables(settings, client.connection().namespace()));
    variables
}

/// Returns the variables that make a command use this workspace and backend, whichever directory it runs in.
pub fn workspace_variables(settings: &Settings, namespace: &str) -> Vec<(&'static str, String)> {
    let mut variables = vec![
        ("AGENTCOORD_NAMESPACE", namespace.to_owned()),
        ("AGENTCOORD_STATE_DIR", settings.state_dir.display().to_string()),
    ];

    for (name, value) in [
        ("AGENTCOORD_REDIS_URL", settings.value(REDIS_URL)),
        ("AGENTCOORD_BACKEND", settings.backend_for_commands()),
    ] {
        if let Some(value) = value {
            variables.push((name, value.to_owned()));
        }
    }
    variables
}

/// Returns the variables that tell a command which of `client`'s locks it runs under.
pub fn lock_variables(client: &CoordinationClient, number: Token, fencing_token: Token) -> Vec<(String, String)> {
    let namespace = client.connection().namespace();
    let variables = [
        (LOCK, format!("{namespace}/{number}")),
        (OWNER, format_owner(client)),
        (FENCING_TOKEN, fencing_token.to_string()),
    ];
    variables.map(|(name, value)| (name.to_owned(), value)).into()
}

fn format_owner(client: &CoordinationClient) -> String {
    Owner::from(client.session_id().clone()).to_string()
}
