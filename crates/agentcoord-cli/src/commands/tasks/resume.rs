//! `tasks resume`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::resume::{View, resume_tasks};

use crate::operations::tasks::scope::ScopeArgs;

/// Arguments for `tasks resume`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    scope: ScopeArgs,
    /// End this rate limiter's pause instead, and clear its debt
    #[arg(long, value_name = "NAME", conflicts_with_all = ["tag", "group"])]
    limiter: Option<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    resume_tasks(context, args.scope.into(), args.limiter).await
}
