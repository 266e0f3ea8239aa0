//! A list of approvals, as `approvals list` and `me` show it.

use agentcoord::core::approval::ApprovalStatus;
use agentcoord_views::approvals::view::{ApprovalView, build_grid};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::origin::load_titles;
use agentcoord_views::output::{Page, Render, Total, items};
use serde::Serialize;

/// A list of approvals. Pending ones come first, oldest to newest, followed by the rest, newest to oldest.
#[derive(Debug, Serialize)]
pub(crate) struct ApprovalList {
    items: Vec<ApprovalView>,
    #[serde(flatten)]
    total: Total,
    #[serde(skip)]
    is_pending_only: bool,
}

impl Render for ApprovalList {
    fn table(&self, page: &mut Page) {
        let none = if self.is_pending_only {
            "no pending approvals"
        } else {
            "no approvals"
        };
        page.list(
            build_grid(&self.items).or_line(none),
            self.total,
            "agentcoord approvals",
            None,
        );
    }

    items!(|approval| approval.id.clone());
}

impl ApprovalList {
    /// Reads approvals, optionally only those in one state or from one requester.
    pub(crate) async fn read(
        context: &Context,
        status: Option<ApprovalStatus>,
        requester: Option<&str>,
        limit: usize,
    ) -> Result<Self, CliError> {
        let mut approvals = context.store().await?.approvals().list(status).await?;
        approvals.retain(|approval| requester.is_none_or(|name| approval.requested_by == name));
        approvals.sort_by_key(|approval| match approval.status {
            ApprovalStatus::Pending => (0, approval.requested_at),
            _ => (1, u64::MAX - approval.requested_at),
        });

        let connection = context.connection().await?;
        let total = Total::exactly(approvals.len());
        let mut items = approvals
            .into_iter()
            .take(limit)
            .map(|approval| ApprovalView::new(connection, approval))
            .collect::<Result<Vec<_>, _>>()?;
        let tasks = items.iter_mut().filter_map(|item| item.task.as_mut()).collect();
        load_titles(connection, tasks).await?;

        Ok(Self {
            items,
            total,
            is_pending_only: status == Some(ApprovalStatus::Pending),
        })
    }
}
