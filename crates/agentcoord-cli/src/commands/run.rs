//! `run`: registers an agent that lives as long as a command.

use agentcoord::CoordinationClient;
use agentcoord::backend::Connection;
use agentcoord::core::ids::Id;
use agentcoord_caller::session_variables;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::operations::session::close_session;
use crate::process::{self, Signals};
use crate::terminal;

/// How the backend's reason begins when a person ends a session, as opposed to an expiry or a dead process.
const EVICTION_REASON_PREFIX: &str = "evicted by human:";

/// The agent, and the command to run.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The agent's role, such as "Engineer"
    #[arg(long, value_name = "ROLE", default_value = "agent")]
    role: String,
    /// The agent's name [default: the value of --as, or the command's name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A capability that tasks may require (can be repeated)
    #[arg(long = "capability", value_name = "WORD")]
    capabilities: Vec<String>,
    /// What the agent is working on, in one line
    #[arg(long, value_name = "TEXT")]
    working_on: Option<String>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// Registers the agent, runs the command as that agent, and returns the command's exit code.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // Catch signals before the session starts. Otherwise one could kill us with nothing left to close the session.
    let mut signals = Signals::catch_forwarded()?;
    let connection = context.long_lived_connection().await?;
    let client = open_session(context, connection, &args).await?;

    let settings = context.settings();
    let mut command = process::build_command(&args.command);
    command
        .current_dir(&settings.cwd)
        .envs(session_variables(settings, &client));
    let exit = process::supervise(command, &mut signals, wait_for_eviction(connection, &client)).await;

    if client.is_lost() {
        terminal::write_stderr(
            "warning: the agent's session ended before the command did; others may have taken its locks and tasks\n",
        );
    }
    close_session(&client, "its locks and claims are released when it expires").await;
    Ok(exit)
}

async fn open_session(context: &Context, connection: &Connection, args: &Args) -> Result<CoordinationClient, CliError> {
    let name = match args.name.as_deref().or(context.settings().agent()) {
        Some(name) => name.to_owned(),
        None => process::program_name(&args.command),
    };

    let mut session = CoordinationClient::session(name)
        .role(&args.role)
        .dir(&context.settings().cwd);
    for capability in &args.capabilities {
        session = session.capability(capability);
    }
    if let Some(work) = &args.working_on {
        session = session.working_on(work);
    }

    // Inside `locks run`, the agent may use the files that are locked for the enclosing command.
    if let Some(owner) = context.invocation().enclosing_owner().await? {
        session = session.parent(owner);
    }
    Ok(session.on(connection.clone()).await?)
}

/// Resolves if a person evicts the agent. A session can also be lost because the machine was asleep, in which case the
/// command keeps running.
async fn wait_for_eviction(connection: &Connection, client: &CoordinationClient) {
    client.lost().await;

    // If we can't tell why the session ended, the command gets the benefit of the doubt.
    if !was_evicted(connection, client.session_id()).await.unwrap_or(false) {
        std::future::pending::<()>().await;
    }
    terminal::write_stderr("a person evicted this agent; stopping its command\n");
}

async fn was_evicted(connection: &Connection, session: &Id) -> agentcoord::Result<bool> {
    let session = connection.store().await?.session(session).await?;
    let reason = session.and_then(|session| session.reason);
    Ok(reason.is_some_and(|reason| reason.starts_with(EVICTION_REASON_PREFIX)))
}
