//! `approvals list`.

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::principal::Principal;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::listing::ApprovalList;
use crate::operations::agent_filter::AgentFilter;

/// Which approvals to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only list approvals in this state
    #[arg(long, value_name = "STATE", value_parser = parse_status, default_value = "pending")]
    status: ApprovalStatus,
    /// List approvals in any state
    #[arg(long, conflicts_with = "status")]
    all: bool,
    #[command(flatten)]
    filter: AgentFilter,
    /// Show at most this many approvals
    #[arg(long, value_name = "N", default_value = "50")]
    limit: usize,
}

fn parse_status(word: &str) -> Result<ApprovalStatus, String> {
    ApprovalStatus::ALL
        .into_iter()
        .find(|status| status.word() == word)
        .ok_or_else(|| {
            let known: Vec<&str> = ApprovalStatus::ALL.iter().map(|status| status.word()).collect();
            format!("expected one of {}", known.join(", "))
        })
}

/// Lists approvals.
///
/// # Errors
/// Fails if the backend is unreachable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<ApprovalList, CliError> {
    let status = if args.all { None } else { Some(args.status) };
    let requester = args
        .filter
        .agent(context)
        .await?
        .map(|name| Principal::Agent(&name).to_string());
    ApprovalList::read(context, status, requester.as_deref(), args.limit).await
}
