//! `approvals list`.

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::store::Backend;
use serde::Serialize;

use super::view::{ApprovalView, grid};
use crate::context::Context;
use crate::context::agent_filter::AgentFilter;
use crate::error::CliError;
use crate::output::{Page, Render, Total, items};

/// Which approvals to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only this state
    #[arg(long, value_name = "STATE", value_parser = status, default_value = "pending")]
    status: ApprovalStatus,
    /// All states
    #[arg(long, conflicts_with = "status")]
    all: bool,
    #[command(flatten)]
    whose: AgentFilter,
    /// Maximum number of rows
    #[arg(long, value_name = "N", default_value = "50")]
    limit: usize,
}

fn status(word: &str) -> Result<ApprovalStatus, String> {
    ApprovalStatus::ALL
        .into_iter()
        .find(|status| status.word() == word)
        .ok_or_else(|| {
            let known: Vec<&str> = ApprovalStatus::ALL.iter().map(|status| status.word()).collect();
            format!("use one of {}", known.join(", "))
        })
}

/// Approvals: the pending ones, oldest first, then the others, newest first.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<ApprovalView>,
    #[serde(flatten)]
    total: Total,
    #[serde(skip)]
    waiting: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let none = if self.waiting {
            "no pending approvals"
        } else {
            "no approvals"
        };
        page.list(
            grid(&self.items).or_line(none),
            self.total,
            "agentcoord approvals",
            None,
        );
    }

    items!(|approval| approval.id.clone());
}

/// Lists approvals.
///
/// # Errors
/// When the engine cannot be reached.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let status = if args.all { None } else { Some(args.status) };
    let requester = args.whose.agent(context).await?.map(|name| format!("agent:{name}"));
    of(context, status, requester.as_deref(), args.limit).await
}

/// Returns the approvals in a state, or in any state; those of one requester, or all.
///
/// # Errors
/// When the engine cannot be reached.
pub(crate) async fn of(
    context: &Context,
    status: Option<ApprovalStatus>,
    requester: Option<&str>,
    limit: usize,
) -> Result<View, CliError> {
    let mut approvals = context.store().await?.approvals().list(status).await?;
    approvals.retain(|approval| requester.is_none_or(|name| approval.requested_by == name));
    approvals.sort_by_key(|approval| match approval.status {
        ApprovalStatus::Pending => (0, approval.requested_at),
        _ => (1, u64::MAX - approval.requested_at),
    });
    let (connection, total) = (context.connection().await?, Total::exactly(approvals.len()));
    let items = approvals
        .into_iter()
        .take(limit)
        .map(|approval| ApprovalView::of(connection, approval));
    Ok(View {
        items: items.collect::<Result<_, _>>()?,
        total,
        waiting: status == Some(ApprovalStatus::Pending),
    })
}
