//! `tasks pause`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;
use agentcoord_views::tasks::pause::pause_tasks;

use crate::operations::tasks::scope::ScopeArgs;

/// Arguments for `tasks pause`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    scope: ScopeArgs,
    /// Why you're pausing the tasks, for `status` and the dashboard to show
    #[arg(short = 'm', long, value_name = "REASON")]
    reason: Option<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    pause_tasks(context, args.scope.into(), args.reason).await
}
