//! `audit log`: records a decision.

use agentcoord_views::audit::log::log_decision;
use agentcoord_views::audit::view::OneEntry;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// The decision.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The type of decision, such as "architecture"
    #[arg(value_name = "TYPE")]
    decision_type: String,
    /// What the decision is about
    context: String,
    /// Why the decision was made
    reason: String,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<OneEntry, CliError> {
    log_decision(context, args.decision_type, args.context, args.reason).await
}
