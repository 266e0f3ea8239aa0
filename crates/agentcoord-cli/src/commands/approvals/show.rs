//! `approvals show`.

use agentcoord_views::approvals::lookup::view_approval;
use agentcoord_views::approvals::view::OneApproval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Arguments for `approvals show`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Approval ID or unique prefix
    id: String,
}

/// Shows an approval.
///
/// # Errors
/// `NOT_FOUND` if no approval matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    view_approval(context, &args.id).await
}
