//! `locks revoke`: lets a person take a lock away from its holder.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::locks::revoke::{View, revoke_lock};

/// Arguments for `locks revoke`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A path as listed by `locks`, or an @name
    path: String,
    /// Why you're revoking the lock; recorded in the audit log
    #[arg(short = 'm', long, value_name = "TEXT")]
    reason: String,
    /// Your name [default: your login name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    revoke_lock(context, &args.path, None, args.reason, args.by).await
}
