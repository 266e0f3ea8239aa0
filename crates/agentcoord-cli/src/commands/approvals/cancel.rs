//! `approvals cancel`.

use agentcoord::core::approval::CancelApproval;
use agentcoord_caller::IfUnknown;
use agentcoord_views::approvals::lookup::{find_approval, view_approval};
use agentcoord_views::approvals::view::OneApproval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Arguments for `approvals cancel`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Approval ID or unique prefix
    id: String,
}

/// Cancels one of the caller's requests.
///
/// # Errors
/// `STALE` if someone else made the request, or `WRONG_STATE` if it has already been decided.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    let key = find_approval(context, &args.id).await?.approval.key;
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;

    let body = CancelApproval { approval: key.clone() };
    context.connection().await?.run(&actor, body).await?;

    view_approval(context, &key).await
}
