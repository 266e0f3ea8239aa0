//! `approvals show`.

use super::lookup::view_approval;
use super::view::OneApproval;
use crate::context::Context;
use crate::error::CliError;

/// Which approval.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
}

/// Shows an approval.
///
/// # Errors
/// `NOT_FOUND`, `AMBIGUOUS`.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    view_approval(context, &args.id).await
}
