//! `agents register`: registers a shell agent, or resumes the one with the same name and coding agent session.

use std::collections::BTreeSet;

use agentcoord::Error;
use agentcoord::core::agent::{Identity, ProcessIdentity};
use agentcoord::internal::process::{self, Liveness};
use agentcoord_caller::{Conversation, IfUnknown};
use agentcoord_views::agents::detail::AgentDetail;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use serde_json::json;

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
    let invocation = context.invocation();
    let name = match args.name.as_deref().or(context.settings().agent()) {
        Some(name) => name.to_owned(),
        None => invocation.conversation().unwrap_or_else(Conversation::random).name,
    };

    let existing = invocation.find_named_agent(&name, IfUnknown::Register).await?;
    let existing = existing.filter(|existing| existing.is_live);
    if let Some(existing) = &existing
        && args.conflicts_with(existing)
    {
        return Err(already_registered_error(existing));
    }

    let mut body = invocation.new_registration(&name, args.role.as_deref().unwrap_or("agent"));
    if let Some(existing) = existing {
        // The name and key together identify an agent, so reusing them resumes its session instead of registering a
        // second agent.
        body.name = existing.name;
        body.key = existing.host_key;
    }
    body.capabilities = args.capabilities;
    body.working_on = args.working_on;
    body.process = args.watch_pid.map(find_running_process).transpose()?;

    let caller = invocation.register(invocation.to_request(body)).await?;
    AgentDetail::find(context, &caller.agent).await
}

impl Args {
    fn conflicts_with(&self, existing: &Identity) -> bool {
        let to_set = |list: &[String]| list.iter().cloned().collect::<BTreeSet<_>>();

        let changes_role = self.role.as_ref().is_some_and(|role| *role != existing.role);
        let changes_capabilities =
            !self.capabilities.is_empty() && to_set(&self.capabilities) != to_set(&existing.capabilities);
        changes_role || changes_capabilities
    }
}

/// Builds the error for an attempt to change the role or capabilities, which are fixed until the session ends.
fn already_registered_error(existing: &Identity) -> CliError {
    let capabilities = if existing.capabilities.is_empty() {
        "none".to_owned()
    } else {
        existing.capabilities.join(", ")
    };
    let Identity { key, name, role, .. } = existing;
    let message = format!(
        "{name} is already registered with role {role}, capabilities {capabilities}; to change them, end its session \
         first"
    );

    CliError::new(Exit::Refused, "REFUSED", message)
        .details(json!({"agent": key, "role": role, "capabilities": existing.capabilities}))
        .next(
            "end the session and release its locks and claims",
            format!("agentcoord --as {key} agents deregister"),
        )
}

/// Returns the identity of a running process. One that has exited is refused, because it would end the session
/// immediately.
fn find_running_process(pid: u32) -> Result<ProcessIdentity, CliError> {
    let found = process::identify(pid).filter(|found| process::is_alive(found) == Liveness::Alive);
    Ok(found.ok_or_else(|| Error::invalid("watch-pid", pid.to_string(), "the ID of a running process"))?)
}
