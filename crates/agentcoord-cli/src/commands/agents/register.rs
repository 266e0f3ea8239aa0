//! `agents register`: registers a shell agent, or continues one of the same name and host session.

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
    /// Name of the agent [default: the value of --as, or a generated name]
    name: Option<String>,
    /// What the agent does, as in "Engineer" [default: agent]
    #[arg(long, value_name = "ROLE")]
    role: Option<String>,
    /// A capability, which tasks may require; repeat for several
    #[arg(long = "capability", value_name = "WORD")]
    capabilities: Vec<String>,
    /// Current work, in one line
    #[arg(long, value_name = "TEXT")]
    working_on: Option<String>,
    /// End the session when this process ends, such as $PPID
    #[arg(long, value_name = "PID")]
    watch_pid: Option<u32>,
}

/// Registers the agent.
///
/// # Errors
/// `INVALID` for invalid names; `REFUSED` when the agent is live with another role or other capabilities.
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
        // A name and a key are one agent. With them, this call continues the session and registers no second agent.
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

/// Returns the error for a changed role or changed capabilities: both are fixed until the session ends.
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
            "end it, with its locks and claims",
            format!("agentcoord --as {key} agents deregister"),
        )
}

/// Returns the identity of a running process. An ended one is refused: it would end the session at once.
fn watched(pid: u32) -> Result<ProcessIdentity, CliError> {
    let found = process::of(pid).filter(|found| process::is_alive(found) == Liveness::Alive);
    Ok(found.ok_or_else(|| Error::invalid("watch-pid", pid.to_string(), "the id of a running process"))?)
}
