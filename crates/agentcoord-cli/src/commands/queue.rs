//! `queue`: lists the branches in the merge queue, and those that are waiting for a fix.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::merge_queue::view::{View, read_merge_queue};

/// `queue` has no arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args;

pub(crate) async fn run(context: &Context, _: Args) -> Result<View, CliError> {
    read_merge_queue(context).await
}
