//! `locks release`: releases files.

use std::collections::BTreeSet;

use agentcoord::core::lock::ReleaseLock;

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
    let outcomes = args.selector.for_each_lock(context, "released", release).await?;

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
