//! Finds the pending approvals, and the tasks that they hold up.

use std::collections::HashMap;

use agentcoord_core::approval::{Approval, ApprovalStatus};
use agentcoord_core::workflow::Origin;
use agentcoord_core::{Result, Store};

use super::need::{BlockedTask, Need};

/// Lists the pending approvals, oldest first.
pub(super) async fn find_needs(store: &Store) -> Result<Vec<Need>> {
    let mut pending = store.approvals().list(Some(ApprovalStatus::Pending)).await?;
    pending.sort_by_key(|approval| approval.requested_at);

    let keys: Vec<String> = pending.iter().filter_map(find_task_key).collect();
    let mut titles = HashMap::new();
    if !keys.is_empty() {
        for (key, task) in keys.iter().zip(store.task_records(&keys).await?) {
            titles.extend(task.map(|task| (key, task.title)));
        }
    }

    let to_need = |approval: Approval| {
        let task = find_task_key(&approval).map(|id| BlockedTask {
            title: titles.get(&id).cloned().unwrap_or_default(),
            id,
        });
        Need::for_approval(approval, task)
    };
    Ok(pending.into_iter().map(to_need).collect())
}

fn find_task_key(approval: &Approval) -> Option<String> {
    Origin::from_key(approval.record.key.as_deref()).map(|origin| origin.task.to_owned())
}
