//! `tasks assign`: lets a person assign a task to an agent.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::assign::reassign_task;
use agentcoord_views::tasks::view::OneTask;

/// Arguments for `tasks assign`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    id: String,
    /// The agent's name
    agent: String,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    reassign_task(context, &args.id, &args.agent).await
}
