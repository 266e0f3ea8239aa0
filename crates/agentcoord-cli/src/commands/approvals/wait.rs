//! `approvals wait`: waits for a person's decision.

use std::time::Duration;

use agentcoord::{Asked, duration};
use agentcoord_caller::IfUnknown;

use super::lookup::{find_approval, wait_for_verdict};
use super::view::OneApproval;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// Which approval, and how long.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exit codes: 0 approved, 5 rejected (or used before), 6 not decided in time, 11 expired or cancelled."
)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// Wait up to this long [default: until it is decided or expires]
    #[arg(long, alias = "timeout", value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
}

/// Waits for the decision.
///
/// # Errors
/// `NOT_FOUND`, `AMBIGUOUS`; `NOT_YOURS` when another principal made the request.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    context.allow_backend_wait(args.wait.unwrap_or(Duration::MAX));
    let approval = find_approval(context, &args.id).await?.approval;
    let speaker = context.invocation().principal(IfUnknown::Register).await?;
    // Waiting consumes an approval, so only the requester may wait.
    if speaker.name != approval.requested_by {
        let message = format!(
            "only {}, the requester, can wait for this approval, because waiting uses it up",
            approval.requested_by
        );
        let error = CliError::new(Exit::Refused, "NOT_YOURS", message);
        return Err(error.next("to read it", format!("agentcoord approvals show {}", approval.key)));
    }
    wait_for_verdict(context, &speaker.actor, &Asked::known_as(approval.key), args.wait).await
}
