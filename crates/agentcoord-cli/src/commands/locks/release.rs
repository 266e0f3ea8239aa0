//! `locks release`: releases files.

use std::collections::BTreeSet;

use agentcoord::core::lock::ReleaseLock;
use agentcoord_caller::is_agent;
use agentcoord_system::quote::shell_quote;

use super::selection::{LockSelector, SelectedLock};
use crate::context::Context;
use crate::error::CliError;
use crate::output::Fact;

/// What to release.
#[derive(Debug, clap::Args)]
#[command(after_help = "Shorthand: `agentcoord unlock PATH`.")]
pub(crate) struct Args {
    #[command(flatten)]
    selector: LockSelector,
}

/// Releases the files.
///
/// # Errors
/// `STALE` if the caller doesn't hold one of the paths.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let connection = context.connection().await?;
    let release = async |selected: &SelectedLock| {
        let body = ReleaseLock {
            number: selected.number,
            paths: selected.paths.clone(),
        };
        connection.run(&selected.actor, body).await
    };
    let outcomes = match args.selector.for_each_lock(context, "released", release).await {
        Err(error) if !is_agent(context.settings()) => return Err(suggest_revoking(context, &args, error).await),
        outcomes => outcomes?,
    };

    let released: BTreeSet<_> = outcomes
        .iter()
        .flat_map(|released| &released.paths)
        .map(ToString::to_string)
        .collect();
    let answer = Fact::from_files("released", released.into_iter().collect(), |path| {
        format!("released {path}")
    });
    Ok(answer.or_line("nothing to release"))
}

/// A person who names an agent's lock wants to take it away.
async fn suggest_revoking(context: &Context, args: &Args, mut error: CliError) -> CliError {
    for typed in &args.selector.paths {
        if let (Ok(path), Ok(store)) = (context.lock_path(typed), context.store().await)
            && let Ok(state) = store.locks().at(&path).await
            && let Some(lock) = state.holders.first()
        {
            let command = format!("agentcoord locks revoke {} -m WHY", shell_quote(typed));
            error = error.next(format!("to take it from {}", lock.name), command);
            error.next.rotate_right(1);
        }
    }
    error
}
