//! Finds the pending approvals, and the tasks that they hold up.

use std::collections::HashMap;

use agentcoord_core::approval::Approval;
use agentcoord_core::{Result, Store};

use super::need::{BlockedTask, Need};

/// Lists the pending approvals, oldest first. A request never changes, so the `known` ones aren't read again.
///
/// Also counts the ones that are beyond `limit`.
pub(super) async fn find_needs(store: &Store, known: Vec<Need>, limit: Option<usize>) -> Result<(Vec<Need>, usize)> {
    let by_id = |need: Need| (need.id.clone(), need);
    let mut known: HashMap<String, Need> = known.into_iter().map(by_id).collect();

    let (keys, unread) = match limit {
        Some(limit) => store.oldest_pending_approval_keys(limit).await?,
        None => (store.pending_approval_keys().await?, 0),
    };
    let new_keys = keys.iter().filter(|key| !known.contains_key(*key)).cloned().collect();
    known.extend(read_needs(store, new_keys).await?.into_iter().map(by_id));

    let mut needs: Vec<Need> = keys.iter().filter_map(|key| known.remove(key)).collect();
    needs.sort_by_cached_key(|need| need.since);
    Ok((needs, unread))
}

async fn read_needs(store: &Store, keys: Vec<String>) -> Result<Vec<Need>> {
    let pending = store.approvals_by_key(keys).await?;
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
    approval.origin().map(|origin| origin.task.to_owned())
}
