//! `approvals wait`: waits for a person's decision.

use std::time::Duration;

use agentcoord::internal::Asked;
use agentcoord_caller::IfUnknown;
use agentcoord_util::duration;
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::approvals::view::OneApproval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use super::lookup::wait_for_verdict;

/// Arguments for `approvals wait`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exit codes: 0 approved, 5 rejected (or already used), 6 not decided in time, 11 expired or cancelled."
)]
pub(crate) struct Args {
    /// Approval ID or unique prefix
    id: String,
    /// Wait up to this long [default: until the request is decided or expires]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
}

/// Waits for the decision.
///
/// # Errors
/// `NOT_FOUND` or `AMBIGUOUS` for a bad ID, or `NOT_YOURS` if someone else made the request.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    context.allow_backend_wait(args.wait.unwrap_or(Duration::MAX));
    let approval = find_approval(context, &args.id).await?.approval;
    let principal = context.invocation().principal(IfUnknown::Register).await?;

    // Waiting consumes an approval, so only the requester may wait.
    if principal.name != approval.requested_by {
        let message = format!(
            "only the requester ({}) can wait for this approval, because it can only be used once",
            approval.requested_by
        );
        let error = CliError::new(Exit::Refused, "NOT_YOURS", message);
        return Err(error.next(
            "show the approval",
            format!("agentcoord approvals show {}", approval.key),
        ));
    }

    wait_for_verdict(context, &principal.actor, &Asked::known_as(approval.key), args.wait).await
}
