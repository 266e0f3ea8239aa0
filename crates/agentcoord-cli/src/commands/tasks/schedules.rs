//! `tasks schedules`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::schedules::{View, read_schedules};

/// Arguments for `tasks schedules`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) async fn run(context: &Context, _: Args) -> Result<View, CliError> {
    read_schedules(context).await
}
