//! `store share`: lets other hosts use the workspace, which means giving up the SQLite fallback.

use agentcoord::backend::{Config, Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord_caller::{require_person, shell_principal};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::Fact;

/// Which workspace.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Agents keep their locks and tasks. Once the workspace is shared, commands fail on every machine \
        whenever Redis is down. Run this on the machine that currently owns the workspace. If that machine is \
        permanently offline, run it on another one with --owner-is-gone. Make sure that the old machine really is \
        gone: if it's still using SQLite, two agents could hold the same lock."
)]
pub(crate) struct Args {
    /// Take over the workspace from a machine that's permanently offline, and share it
    #[arg(long)]
    owner_is_gone: bool,
}

/// Shares the workspace with other hosts.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` if SQLite is the active backend; `UNAVAILABLE` if Redis doesn't
/// respond.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store share")?;

    let config = context.settings().connection_config()?;
    let local = Connection::unopened(config.clone(), ProcessLifetime::OneShot)?;
    let by = shell_principal(context.environment());

    if !args.owner_is_gone {
        local.share(&by).await?;
        return Ok(report_shared(local.namespace()));
    }

    let condition = local.condition().await?;
    let uses_redis = condition.is_some_and(|condition| condition.engine == EngineKind::Redis);
    if uses_redis {
        let message = "this host already uses the workspace; run the command without --owner-is-gone";
        return Err(CliError::new(Exit::Refused, "REFUSED", message));
    }
    let Some((namespace, _founder)) = local.of_clones().await? else {
        let message = "found no other clone's workspace on this Redis server, so there's nothing to take over; check \
            the server's URL, or run the command without --owner-is-gone";
        return Err(CliError::new(Exit::Refused, "REFUSED", message));
    };

    let shared_config = Config {
        namespace: Some(namespace.clone()),
        ..config
    };
    let shared = Connection::unopened(shared_config, ProcessLifetime::OneShot)?;

    // Join last, so that this clone is unaffected if the workspace can't be shared.
    shared.share(&by).await?;
    local.join(&namespace).await?;
    Ok(report_shared(&namespace))
}

fn report_shared(namespace: &str) -> Fact {
    let line = format!("other hosts can now use namespace {namespace}: agentcoord store join");
    Fact::new(line, namespace, [("namespace", namespace.into())])
}
