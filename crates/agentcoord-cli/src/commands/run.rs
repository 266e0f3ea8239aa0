//! `run`: an agent that lives as long as a command.

use agentcoord::core::ids::Id;
use agentcoord::core::owner::Owner;
use agentcoord::settings::keys::{BACKEND, REDIS_URL};
use agentcoord::{Connection, CoordinationClient, SessionBuilder};
use agentcoord_caller::variables::OWNER;
use agentcoord_caller::{IfUnknown, LockOwner};

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::{self, Signals};

/// The agent, and the command to run.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Role, such as "Engineer"
    #[arg(long, value_name = "ROLE", default_value = "agent")]
    role: String,
    /// Name of the agent [default: the value of --as, or the command's name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A capability, which tasks may require; repeat for several
    #[arg(long = "capability", value_name = "WORD")]
    capabilities: Vec<String>,
    /// Current work, in one line
    #[arg(long, value_name = "TEXT")]
    working_on: Option<String>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// Runs the command.
///
/// # Errors
/// When the agent cannot be registered; the command is not started then.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // Caught before the session begins: a signal in between would end this process, and nothing would close the
    // session.
    let mut signals = Signals::of_forwarding()?;
    let connection = context.long_lived_connection().await?;
    let named = args.name.or_else(|| context.settings().agent().map(ToOwned::to_owned));
    let name = named.unwrap_or_else(|| process::name_of(&args.command));
    let mut session = CoordinationClient::session(name)
        .role(args.role)
        .dir(&context.settings().cwd);
    for capability in args.capabilities {
        session = session.capability(capability);
    }
    if let Some(what) = args.working_on {
        session = session.working_on(what);
    }
    // Below `locks run`, the agent can use the files that are locked for the command around it.
    if let Some(owner) = context.invocation().enclosing_owner().await? {
        session = session.parent(owner);
    }
    let client = session.on(connection.clone()).await?;
    let mut command = process::command(&args.command);
    command
        .current_dir(&context.settings().cwd)
        .envs(surroundings(context, &client));
    // The session also ends when this machine was asleep; the command then goes on.
    let evicted = async {
        client.lost().await;
        if !was_evicted(connection, client.session_id()).await {
            std::future::pending::<()>().await;
        }
        output::complain("a person has ended this agent; its command is stopped\n");
    };
    let exit = process::supervise(command, &mut signals, evicted).await;
    if client.is_lost() {
        output::complain(
            "warning: the agent's session ended before the command; other agents may have its locks and tasks\n",
        );
    }
    close(&client, "its locks and claims end when it expires").await;
    Ok(exit)
}

async fn was_evicted(connection: &Connection, session: &Id) -> bool {
    let Ok(store) = connection.store().await else {
        return false;
    };
    let reason = store
        .session(session)
        .await
        .ok()
        .flatten()
        .and_then(|session| session.reason);
    // The rules of the store write this reason. A session that has expired or lost its process has another one.
    reason.is_some_and(|reason| reason.starts_with("evicted by human:"))
}

/// Prepares a session of this process: a child of the calling agent's, or that of an anonymous agent named after the command.
///
/// # Errors
/// As [`owner::maybe`].
pub(crate) async fn below(
    context: &Context,
    role: &str,
    command: &[String],
) -> Result<(SessionBuilder, Option<LockOwner>), CliError> {
    let above = context.invocation().find_lock_owner(IfUnknown::Register).await?;
    let name = above
        .as_ref()
        .map_or_else(|| process::name_of(command), |above| above.name.clone());
    let session = CoordinationClient::session(name)
        .role(role)
        .dir(&context.settings().cwd);
    Ok(match above {
        Some(above) => (session.parent(above.owner.clone()), Some(above)),
        None => (session, None),
    })
}

/// Ends a session, or says what becomes of it.
pub(crate) async fn close(client: &CoordinationClient, fate: &str) {
    if let Err(error) = client.close().await {
        output::complain(&format!("warning: the session was not closed ({error}); {fate}\n"));
    }
}

/// Returns the environment in which a command acts as this session.
pub(crate) fn surroundings(context: &Context, client: &CoordinationClient) -> Vec<(&'static str, String)> {
    let mut variables = vec![
        ("AGENTCOORD_AGENT", client.name().to_owned()),
        ("AGENTCOORD_SESSION", client.session_id().to_string()),
        (OWNER, Owner::from(client.session_id().clone()).to_string()),
    ];
    variables.extend(workspace(context, client.connection().namespace()));
    variables
}

/// Returns the environment in which a command uses this workspace, wherever it runs.
pub(crate) fn workspace(context: &Context, namespace: &str) -> Vec<(&'static str, String)> {
    let settings = context.settings();
    let mut variables = vec![
        ("AGENTCOORD_NAMESPACE", namespace.to_owned()),
        ("AGENTCOORD_STATE_DIR", settings.state_dir.display().to_string()),
    ];
    // Settings for the engine also apply to the command.
    for (key, name) in [(REDIS_URL, "AGENTCOORD_REDIS_URL"), (BACKEND, "AGENTCOORD_BACKEND")] {
        variables.extend(settings.value(key).map(|value| (name, value.to_owned())));
    }
    variables
}
