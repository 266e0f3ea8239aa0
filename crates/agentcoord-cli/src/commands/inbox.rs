//! `inbox`: lists what needs a person.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::inbox::{View, read_inbox_view};

/// Whether to check or to show the inbox.
#[derive(Debug, clap::Args)]
#[command(after_help = "In JSON output, an item's `blocks` field lists any tasks that it's holding up.")]
pub(crate) struct Args {
    /// Exit with code 8 if anything needs your attention
    #[arg(long)]
    check: bool,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    read_inbox_view(context, args.check).await
}
