//! `locks show`: shows the locks on the given paths, on their parent directories, and on anything inside them.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::locks::show::{View, read_locks};

/// Arguments for `locks show`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Files, directories, patterns or @names
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    read_locks(context, &args.paths).await
}
