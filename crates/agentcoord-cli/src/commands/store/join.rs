//! `store join`: joins the workspace that other clones of this repository use.

use std::collections::BTreeSet;

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::agent::AgentRegistry;
use agentcoord_caller::require_person;
use agentcoord_util::escape::escape_line;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::Fact;
use serde_json::json;

/// Whether to join.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The workspace is identified by the repository's first commit. Anyone can copy that commit, so check \
        the list of hosts before you join. This clone's existing tasks and messages stay behind in its old namespace."
)]
pub(crate) struct Args {
    /// Join the workspace. Without this flag, the command only lists the hosts that use the workspace
    #[arg(long)]
    yes: bool,
}

/// Joins the workspace of the other clones.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `UNCONFIRMED` without `--yes`; `REFUSED` if this clone has a live session.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store join")?;
    let config = context.settings().connection_config()?;

    // The current workspace may be on SQLite.
    let local_config = Config {
        backend: BackendChoice::Fallback,
        ..config.clone()
    };
    let local = Connection::unopened(local_config, ProcessLifetime::OneShot)?;
    let Some((namespace, founder)) = local.of_clones().await? else {
        let message = format!("no clone of this repository has used {}", local.shown_redis_url());
        return Err(CliError::new(Exit::NotFound, "NOT_FOUND", message));
    };

    let config = Config {
        namespace: Some(namespace.clone()),
        backend: BackendChoice::Redis,
        ..config
    };
    let shared = Connection::open(config, ProcessLifetime::OneShot).await?;
    let agents = shared.store().await?.list(false).await?;

    // Include the host that created the workspace, even if it has no agents right now.
    let hosts: BTreeSet<String> = agents.into_iter().map(|agent| agent.host).chain([founder]).collect();
    let hosts: Vec<String> = hosts.iter().map(|host| escape_line(host)).collect();

    if !args.yes {
        let message = format!(
            "this clone would join namespace {namespace}, used by {}",
            hosts.join(", ")
        );
        return Err(CliError::new(Exit::Refused, "UNCONFIRMED", message)
            .details(json!({ "namespace": namespace, "hosts": hosts }))
            .next("join the workspace", "agentcoord store join --yes"));
    }

    // If this clone has already joined, joining again would be refused because of its live sessions.
    if local.namespace() != namespace {
        local.join(&namespace).await?;
    }
    shared.begin_writing().await?;

    let line = format!(
        "this clone now uses namespace {namespace}, along with {}",
        hosts.join(", ")
    );
    let data = [("namespace", namespace.as_str().into()), ("hosts", hosts.into())];
    Ok(Fact::new(line, &namespace, data))
}
