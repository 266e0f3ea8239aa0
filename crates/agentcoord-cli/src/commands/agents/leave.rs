//! `agents leave`: snoozes the "stuck" alerts for an agent, when a person knows why it isn't making progress.

use std::time::Duration;

use agentcoord_util::duration;
use agentcoord_views::agents::detail::AgentDetail;
use agentcoord_views::agents::snooze::snooze_alerts;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Arguments for `agents leave`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Agent name, ID or unique ID prefix
    agent: String,
    /// How long to snooze the alerts
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    time: Duration,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    snooze_alerts(context, &args.agent, args.time).await
}
