//! `store share`: other hosts may use the workspace, which then has no fallback.

use agentcoord::core::engine::EngineKind;
use agentcoord::{Config, Connection, Style};
use agentcoord_caller::{require_person, shell_principal};

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Fact;

/// Which workspace.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Agents keep their locks and tasks. Afterwards, commands fail while Redis is away, on all hosts. Run \
     this on the host that uses the workspace. When that host is gone for good, run it here with --owner-is-gone: if \
     it still runs on its files, two agents could hold the same lock."
)]
pub(crate) struct Args {
    /// Open and join the workspace of a host that is gone for good
    #[arg(long)]
    owner_is_gone: bool,
}

/// Opens the workspace for other hosts.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` while files serve; `UNAVAILABLE` when Redis does not answer.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store share")?;
    let config = context.settings().connection_config()?;
    let here = Connection::unopened(config.clone(), Style::OneShot)?;
    let by = shell_principal(context.environment());
    if !args.owner_is_gone {
        here.share(&by).await?;
        return Ok(shared(here.namespace()));
    }
    let is_served = here
        .condition()
        .await?
        .is_some_and(|now| now.engine == EngineKind::Redis.word());
    let Some((namespace, _)) = here.of_clones().await?.filter(|_| !is_served) else {
        let message = "this host uses the workspace itself; run it without --owner-is-gone";
        return Err(CliError::new(Exit::Refused, "REFUSED", message));
    };
    let there = Connection::unopened(
        Config {
            namespace: Some(namespace.clone()),
            ..config
        },
        Style::OneShot,
    )?;
    // Joined last, so that this clone stays where it is if the workspace cannot be opened.
    there.share(&by).await?;
    here.join(&namespace).await?;
    Ok(shared(&namespace))
}

fn shared(namespace: &str) -> Fact {
    let line = format!("other hosts can now use namespace {namespace}: agentcoord store join");
    Fact::new(line, namespace, [("namespace", namespace.into())])
}
