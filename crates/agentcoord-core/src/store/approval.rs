//! Approval workflows, for any backend.

use async_trait::async_trait;

use super::{Store, record_keys};
use crate::approval::{Approval, ApprovalDetail, ApprovalStatus, ApprovalWorkflow};
use crate::boxed;
use crate::error::{Noun, Result};
use crate::ids::IdPrefix;
use crate::record::ApprovalRecord;
use crate::table::Range;

#[doc(hidden)]
impl Store {
    /// Lists the short IDs of the pending approvals, oldest first, without reading them.
    pub async fn pending_approval_keys(&self) -> Result<Vec<String>> {
        let pending = Range::under(&["approval", ApprovalStatus::Pending.word()]);
        Ok(record_keys(&self.scan_all(pending).await?))
    }

    /// Like [`Store::pending_approval_keys`], but stops after `limit`, and counts the rest.
    #[boxed]
    pub async fn oldest_pending_approval_keys(&self, limit: usize) -> Result<(Vec<String>, usize)> {
        let pending = Range::under(&["approval", ApprovalStatus::Pending.word()]);
        let keys = record_keys(&self.engine.scan(&pending, limit).await?);
        if keys.len() < limit {
            return Ok((keys, 0));
        }

        let total = usize::try_from(self.state().await?.counts.approvals).unwrap_or(0);
        Ok((keys, total.saturating_sub(limit)))
    }

    /// Reads approvals by their short IDs, skipping any that don't exist.
    pub async fn approvals_by_key(&self, keys: Vec<String>) -> Result<Vec<Approval>> {
        self.get_keyed(keys).await
    }
}

#[async_trait]
impl ApprovalWorkflow for Store {
    async fn list(&self, status: Option<ApprovalStatus>) -> Result<Vec<Approval>> {
        let range = match status {
            Some(status) => Range::under(&["approval", status.word()]),
            None => Range::under(&["approval"]),
        };
        let entries = self.scan_all(range).await?;

        let mut approvals: Vec<Approval> = self.get_keyed(record_keys(&entries)).await?;
        approvals.sort_by_cached_key(|approval| approval.requested_at);
        Ok(approvals)
    }

    async fn find(&self, id: &IdPrefix) -> Result<Approval> {
        self.resolve::<ApprovalRecord>(Noun::Approval, id, |record| &record.id)
            .await
    }

    async fn show(&self, id: &IdPrefix) -> Result<ApprovalDetail> {
        let approval = ApprovalWorkflow::find(self, id).await?;
        let fields = ["payload", "diff", "schema", "reply"];
        let [payload, diff, schema, reply] = self.read_texts("approval", &approval.id, fields).await?;
        Ok(ApprovalDetail {
            approval,
            payload,
            diff,
            schema,
            reply,
        })
    }
}
