//! `store recover`: starts a new workspace after its database was lost.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord_caller::{require_person, shell_principal};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    after_help = "This only works if the workspace's database existed before and is now missing or empty. If Redis was \
        the last active backend, its data is kept. Otherwise the workspace starts out empty. New fencing tokens are \
        higher than all earlier ones, so an agent with an old lock can't overwrite newer work. To keep the old data, \
        restore agentcoord.db from a backup instead."
)]
pub(crate) struct Args;

/// Starts the new workspace.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` if nothing was lost; `UNAVAILABLE` if Redis was the last active backend
/// and is down.
pub(crate) async fn run(context: &Context, _: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store recover")?;

    // The workspace can't be opened without its database.
    let connection = Connection::unopened(context.settings().connection_config()?, ProcessLifetime::OneShot)?;
    connection.recover(&shell_principal(context.environment())).await?;

    let serving = &connection.opened().await?.serving;
    let engine = serving.engine.word();
    let epoch = serving.epoch.0;
    let line = format!("the workspace now uses {engine}, in epoch {epoch}");
    let data = [("engine", engine.into()), ("epoch", epoch.into())];
    Ok(Fact::new(line, epoch.to_string(), data))
}
