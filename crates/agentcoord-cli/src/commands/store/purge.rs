//! `store purge`: deletes a namespace with everything in it.

use agentcoord::Error;
use agentcoord::core::record::Counts;
use agentcoord::core::task::TaskStatus;
use agentcoord::purge::{Extent, Purge, Purged};
use agentcoord::settings::keys::NAMESPACE;
use agentcoord::settings::{Origin, Settings};
use agentcoord_caller::require_person;
use agentcoord_system::quote::shell_quote;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Fact;
use crate::output::text::count;

/// The flag that must name the namespace.
const NAMED_BY: &str = "--namespace";

/// Whether the deletion is confirmed.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Deletes only the namespace given with the flag --namespace, never one from the environment or a \
     file. In Redis it deletes all keys of the namespace and no others; on this host, the directory of the namespace \
     in the state directory. This cannot be undone: to keep a copy, make a backup first. Refused while an \
     agent has a live session. An interrupted purge is finished by the next one; until then the namespace cannot be \
     used."
)]
pub(crate) struct Args {
    /// Delete; without this flag nothing is deleted, and the error lists what would be
    #[arg(long)]
    yes: bool,
}

/// Deletes the namespace that the flag names.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `UNCONFIRMED` without `--yes`; `REFUSED` while a session lives.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store purge")?;
    let name = named(context.settings())?;
    // An interrupted purge leaves a namespace that no connection can open, and that the next one must finish.
    let purge = Purge::of(context.settings().connection_config()?)?;
    if !args.yes {
        return Err(unconfirmed(&name, &purge.extent().await?));
    }
    let Purged {
        namespace,
        keys,
        redis,
        directory,
    } = purge.run().await.map_err(|error| match error {
        Error::Refused { .. } => {
            let command = format!("agentcoord status {NAMED_BY} {}", shell_quote(&name));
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

/// Returns the namespace that the flag names.
fn named(settings: &Settings) -> Result<String, CliError> {
    let setting = settings.setting(NAMESPACE);
    match setting.and_then(|setting| Some((setting.value.as_deref()?, &setting.origin))) {
        // Only from the flag: the person may not think of a name that is in the environment or in a file.
        Some((name, Origin::Argument(_))) => Ok(name.to_owned()),
        found => {
            let message = format!("`store purge` needs the flag {NAMED_BY}, and deletes only that namespace");
            let name = found.map_or("NAME", |(name, _)| name);
            let command = format!("agentcoord store purge {NAMED_BY} {} --yes", shell_quote(name));
            Err(CliError::invalid(message).next("to delete one", command))
        }
    }
}

/// Returns the error that lists what would be deleted.
fn unconfirmed(name: &str, extent: &Extent) -> CliError {
    let mut counts = extent.counts.clone();
    let tasks: i64 = TaskStatus::ALL.iter().map(|status| *status.counter(&mut counts)).sum();
    let Counts {
        threads,
        approvals,
        sessions,
        ..
    } = counts;
    let dir = extent.directory.display().to_string();
    let place = match &extent.redis {
        Some(url) => format!("all its keys in {url}, and {dir}"),
        None => dir.clone(),
    };
    let message = format!(
        "this would permanently delete namespace {name}, with {}, {}, {}, its audit log and its event history: {place}",
        count(tasks, "task"),
        count(threads, "thread"),
        count(approvals, "approval"),
    );
    let details = json!({
        "namespace": name, "engine": extent.engine.word(), "redis": extent.redis, "directory": dir,
        "tasks": tasks, "threads": threads, "approvals": approvals, "sessions": sessions,
    });
    let command = format!("agentcoord store purge {NAMED_BY} {} --yes", shell_quote(name));
    CliError::new(Exit::Refused, "UNCONFIRMED", message)
        .details(details)
        .next("to delete it", command)
}
