//! `approvals cancel`.

use agentcoord::core::approval::CancelApproval;
use agentcoord_caller::IfUnknown;

use super::lookup::{find_approval, view_approval};
use super::view::OneApproval;
use crate::context::Context;
use crate::error::CliError;

/// Which approval.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
}

/// Cancels a request of the caller.
///
/// # Errors
/// `STALE` when another principal made the request, `WRONG_STATE` when it is decided.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    let key = find_approval(context, &args.id).await?.approval.key;
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    context
        .connection()
        .await?
        .run(&actor, CancelApproval { approval: key.clone() })
        .await?;
    view_approval(context, &key).await
}
