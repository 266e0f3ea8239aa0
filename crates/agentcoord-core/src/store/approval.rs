//! Approval workflows, for any backend.

use async_trait::async_trait;

use super::{Store, keys_of};
use crate::approval::{Approval, ApprovalDetail, ApprovalStatus, ApprovalWorkflow};
use crate::error::{Noun, Result};
use crate::ids::IdPrefix;
use crate::record::ApprovalRecord;
use crate::table::Range;

#[async_trait]
impl ApprovalWorkflow for Store {
    async fn list(&self, status: Option<ApprovalStatus>) -> Result<Vec<Approval>> {
        let parts: Vec<&str> = ["approval"]
            .into_iter()
            .chain(status.map(ApprovalStatus::word))
            .collect();
        let entries = self.scan_all(Range::under(&parts)).await?;
        let mut list: Vec<Approval> = self.keyed(keys_of(&entries)).await?;
        list.sort_by_key(|a| a.requested_at);
        Ok(list)
    }

    async fn find(&self, id: &IdPrefix) -> Result<Approval> {
        self.resolve::<ApprovalRecord>(Noun::Approval, id, |a| &a.id).await
    }

    async fn show(&self, id: &IdPrefix) -> Result<ApprovalDetail> {
        let approval = ApprovalWorkflow::find(self, id).await?;
        let [payload, diff] = self.texts("approval", &approval.id, ["payload", "diff"]).await?;
        Ok(ApprovalDetail {
            approval,
            payload,
            diff,
        })
    }
}
