//! The `--mine` and `--agent` options that listings share.

use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Filters a list by agent.
#[derive(Clone, Debug, Default, clap::Args)]
#[group(multiple = false)]
pub(crate) struct AgentFilter {
    /// Only show results for the current agent
    #[arg(long)]
    mine: bool,
    /// Only show results for this agent
    #[arg(long = "agent", value_name = "NAME")]
    name: Option<String>,
}

impl AgentFilter {
    /// The name of the agent to filter by, or `None` to show everything.
    pub(crate) async fn agent(&self, context: &Context) -> Result<Option<String>, CliError> {
        if self.mine {
            return Ok(Some(context.invocation().caller(IfUnknown::Fail).await?.name));
        }
        Ok(self.name.clone())
    }
}
