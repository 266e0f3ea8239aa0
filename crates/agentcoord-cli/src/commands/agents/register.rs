//! `agents register`: registers a shell agent, or resumes the one with the same name and coding agent session.

use std::collections::BTreeSet;

use agentcoord::Error;
use agentcoord::core::agent::{Identity, ProcessIdentity};
use agentcoord::process::{self, Liveness};
use agentcoord_caller::{Conversation, IfUnknown};
use serde_json::json;

use super::detail::AgentDetail;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// What to register.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The agent's name [default: the value of --as, or a generated name]
    name: Option<String>,
    /// The agent's role, such as "Engineer" [default: agent]
    #[arg(long, value_name = "ROLE")]
    role: Option<String>,
    /// Declare a capability that tasks can require (repeatable)
    #[arg(long = "capability", value_name = "WORD")]
    capabilities: Vec<String>,
    /// What the agent is working on, in one line
    #[arg(long, value_name = "TEXT")]
    working_on: Option<String>,
    /// End the session when this process exits (for example, $PPID)
    #[arg(long, value_name = "PID")]
    watch_pid: Option<u32>,
}

/// Registers the agent.
///
/// # Errors
/// `INVALID` for an invalid name, or `REFUSED` if the agent is already live with a different role or capabilities.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    let named = args
        .name
        .clone()
        .or_else(|| context.settings().agent().map(ToOwned::to_owned));
    let name = named.unwrap_or_else(|| {
        context
            .invocation()
            .conversation()
            .unwrap_or_else(Conversation::random)
            .name
    });
    let here = context
        .invocation()
        .find_named_agent(&name, IfUnknown::Register)
        .await?;
    let here = here.filter(|here| here.is_live);
    if let Some(here) = here.as_ref().filter(|here| args.asks_for_another(here)) {
        return Err(unchangeable(here));
    }
    let mut body = context
        .invocation()
        .new_registration(&name, args.role.as_deref().unwrap_or("agent"));
    if let Some(here) = here {
        // The name and key together identify an agent, so reusing them resumes its session instead of registering a
        // second agent.
        (body.name, body.key) = (here.name, here.host_key);
    }
    body.capabilities = args.capabilities;
    body.working_on = args.working_on;
    body.process = args.watch_pid.map(watched).transpose()?;
    let caller = context
        .invocation()
        .register(context.invocation().to_request(body))
        .await?;
    AgentDetail::find(context, &caller.agent).await
}

impl Args {
    fn asks_for_another(&self, here: &Identity) -> bool {
        let words = |list: &[String]| list.iter().cloned().collect::<BTreeSet<_>>();
        let has_another_role = self.role.as_ref().is_some_and(|role| *role != here.role);
        has_another_role || !self.capabilities.is_empty() && words(&self.capabilities) != words(&here.capabilities)
    }
}

/// Builds the error for an attempt to change the role or capabilities, which are fixed until the session ends.
fn unchangeable(here: &Identity) -> CliError {
    let can = if here.capabilities.is_empty() {
        "none".to_owned()
    } else {
        here.capabilities.join(", ")
    };
    let Identity { key, name, role, .. } = here;
    let message = format!(
        "{name} is already registered with role {role}, capabilities {can}; to change them, end its session first"
    );
    CliError::new(Exit::Refused, "REFUSED", message)
        .details(json!({"agent": key, "role": role, "capabilities": here.capabilities}))
        .next(
            "end the session and release its locks and claims",
            format!("agentcoord --as {key} agents deregister"),
        )
}

/// Returns the identity of a running process. One that has exited is refused, because it would end the session
/// immediately.
fn watched(pid: u32) -> Result<ProcessIdentity, CliError> {
    let found = process::of(pid).filter(|found| process::is_alive(found) == Liveness::Alive);
    Ok(found.ok_or_else(|| Error::invalid("watch-pid", pid.to_string(), "the ID of a running process"))?)
}
