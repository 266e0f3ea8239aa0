//! `tasks start` and `tasks release`: changes that need nothing but the claim.

use agentcoord::core::task::{ReleaseTask, StartTask};

use super::assign;
use super::held::{Held, Which};
use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;

/// Which claim.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    which: Which,
}

/// What happens to the task.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    /// Work has begun.
    Start,
    /// The task returns to its place in the queue.
    Release,
}

/// Changes the task.
///
/// # Errors
/// `STALE` when the caller has not claimed the task.
pub(super) async fn run(context: &Context, args: Args, change: Change) -> Result<OneTask, CliError> {
    let (id, is_current) = (args.which.id.clone(), args.which.token.is_none());
    let held = match Held::find(context, args.which).await {
        // A person has claimed nothing, and decides about the claims of agents.
        Err(error)
            if matches!((change, error.code), (Change::Release, "NO_AGENT" | "STALE"))
                && is_current
                && !context.settings().is_agent() =>
        {
            return assign::give(context, &id, None).await;
        }
        held => held?,
    };
    let (key, token) = (held.key.clone(), held.token);
    match change {
        Change::Start => held.change(context, StartTask { key, token }).await,
        Change::Release => held.change(context, ReleaseTask { key, token }).await,
    }
}
