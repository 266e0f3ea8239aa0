//! `tasks limiters`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::limiters::{View, read_limiters};

/// Arguments for `tasks limiters`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) async fn run(context: &Context, _: Args) -> Result<View, CliError> {
    read_limiters(context).await
}
