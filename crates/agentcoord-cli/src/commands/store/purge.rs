//! `store purge`: deletes a namespace with everything in it.

use agentcoord::Error;
use agentcoord::core::record::Counts;
use agentcoord::core::task::TaskStatus;
use agentcoord::internal::{Extent, Purge, Purged};
use agentcoord::settings::keys::NAMESPACE;
use agentcoord::settings::{Origin, Settings};
use agentcoord_caller::require_person;
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::Fact;
use agentcoord_views::output::text::count;
use serde_json::json;

/// The flag that must name the namespace.
const NAMESPACE_FLAG: &str = "--namespace";

/// Whether the deletion is confirmed.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "You must pass --namespace; a namespace in the environment or a config file is ignored. The \
        command deletes the namespace's Redis keys and its folder in this machine's state directory. Other keys aren't \
        touched. A purge can't be undone, so make a backup first if you want a copy. It's refused while any agent has \
        a live session. If a purge is interrupted, run the command again. The namespace is unusable until you do."
)]
pub(crate) struct Args {
    /// Confirm the deletion; without this flag, the command only lists what would be deleted
    #[arg(long)]
    yes: bool,
}

/// Deletes the namespace given with `--namespace`.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `UNCONFIRMED` without `--yes`; `REFUSED` if there's a live session.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store purge")?;
    let name = require_namespace_flag(context.settings())?;

    // Don't open a connection, because that would fail after an interrupted purge, which this one has to finish.
    let purge = Purge::of(context.settings().connection_config()?)?;
    if !args.yes {
        return Err(unconfirmed_error(&name, &purge.extent().await?));
    }

    let Purged {
        namespace,
        keys,
        redis,
        directory,
    } = purge.run().await.map_err(|error| match error {
        Error::Refused { .. } => {
            let command = format!("agentcoord status {NAMESPACE_FLAG} {}", shell_quote(&name));
            CliError::from(error).next("list the agents", command)
        }
        _ => error.into(),
    })?;

    let directory = directory.display().to_string();
    let line = match &redis {
        Some(url) => format!("deleted: namespace {namespace}, {keys} keys in {url}, and {directory}"),
        None => format!("deleted: namespace {namespace}, and {directory}"),
    };
    let data = [
        ("namespace", namespace.as_str().into()),
        ("keys", keys.into()),
        ("redis", redis.into()),
        ("directory", directory.into()),
    ];
    Ok(Fact::new(line, &namespace, data))
}

/// Returns the namespace given with `--namespace`.
fn require_namespace_flag(settings: &Settings) -> Result<String, CliError> {
    let setting = settings.setting(NAMESPACE);
    match setting.and_then(|setting| Some((setting.value.as_deref()?, &setting.origin))) {
        // Only accept the flag, because the user may have forgotten about a name in the environment or a config file.
        Some((name, Origin::Argument(_))) => Ok(name.to_owned()),
        found => {
            let message = format!("`store purge` requires {NAMESPACE_FLAG} to say which namespace to delete");
            let name = found.map_or("NAME", |(name, _)| name);
            let command = format!("agentcoord store purge {NAMESPACE_FLAG} {} --yes", shell_quote(name));
            Err(CliError::invalid(message).next("delete a namespace", command))
        }
    }
}

/// Builds the error that lists what would be deleted.
fn unconfirmed_error(name: &str, extent: &Extent) -> CliError {
    let mut counts = extent.counts.clone();
    let tasks: i64 = TaskStatus::ALL.iter().map(|status| *status.counter(&mut counts)).sum();
    let Counts {
        threads,
        approvals,
        sessions,
        ..
    } = counts;

    let dir = extent.directory.display().to_string();
    let location = match &extent.redis {
        Some(url) => format!("all its keys in {url}, and {dir}"),
        None => dir.clone(),
    };
    let message = format!(
        "this would permanently delete namespace {name}, with {}, {}, {}, its audit log and its event history: \
         {location}",
        count(tasks, "task"),
        count(threads, "thread"),
        count(approvals, "approval"),
    );

    let details = json!({
        "namespace": name, "engine": extent.engine.word(), "redis": extent.redis, "directory": dir,
        "tasks": tasks, "threads": threads, "approvals": approvals, "sessions": sessions,
    });
    let command = format!("agentcoord store purge {NAMESPACE_FLAG} {} --yes", shell_quote(name));
    CliError::new(Exit::Refused, "UNCONFIRMED", message)
        .details(details)
        .next("delete the namespace", command)
}
