//! `agents evict`: lets a person end a hung agent's session.

use agentcoord_views::agents::detail::AgentDetail;
use agentcoord_views::agents::evict::evict_agent;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Arguments for `agents evict`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Agent name, ID or unique ID prefix
    agent: String,
    /// Why you're evicting the agent; shown to the agent and recorded in the audit log
    #[arg(short = 'm', long, value_name = "TEXT")]
    reason: String,
    /// Also kill the agent's process, if it's running on this machine
    #[arg(long)]
    kill: bool,
    /// Your name [default: your login name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    evict_agent(context, &args.agent, args.reason, args.kill, args.by).await
}
