//! `store recover`: starts a new workspace after its database was lost.

use agentcoord::{Connection, Style};
use agentcoord_caller::{require_person, shell_principal};

use crate::context::Context;
use crate::error::CliError;
use crate::output::Fact;

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    after_help = "Works only if the database is missing or empty although an earlier epoch is on record. Afterwards \
     the workspace is empty, except for the data in Redis if Redis was in use last. New tokens are higher than all \
     earlier ones, so an agent with an old lock cannot overwrite newer work. To keep the old data, restore \
     agentcoord.db from a backup instead."
)]
pub(crate) struct Args;

/// Starts the new workspace.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` when nothing is lost; `UNAVAILABLE` when Redis served last and is away.
pub(crate) async fn run(context: &Context, _: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store recover")?;
    // Not opened, because without its database the workspace cannot be.
    let connection = Connection::unopened(context.settings().connection_config()?, Style::OneShot)?;
    connection.recover(&shell_principal(context.environment())).await?;
    let serving = &connection.opened().await?.serving;
    let (engine, epoch) = (serving.engine.word(), serving.epoch.0);
    let line = format!("the workspace now uses {engine}, in epoch {epoch}");
    Ok(Fact::new(
        line,
        epoch.to_string(),
        [("engine", engine.into()), ("epoch", epoch.into())],
    ))
}
