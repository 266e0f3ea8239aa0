//! Recognizes a repeated request whose payload has its keys in another order, as a `HashMap` or a dict may give them.
//! So may a task's arguments. Both may also have gained fields that only have their defaults.
//!
//! An idempotency key's digest covers the payload's exact text, and releases have to agree on it. So a client rewrites
//! such a request with the text that was sent first, which gives it the same digest.

use std::collections::HashMap;

use super::Store;
use crate::approval::RequestApproval;
use crate::error::Result;
use crate::key_table::KeyKind;
use crate::record::ApprovalRecord;
use crate::request::KeyRecord;
use crate::task::{NewTask, TaskInput};
use crate::{boxed, json};

/// What an idempotency key was used for.
struct KeyUse {
    digest: String,
    input: TaskInput,
}

#[doc(hidden)]
impl Store {
    /// Rewrites each sealed task that repeats a stored task, or an earlier one in the list, apart from the order or
    /// the new defaults in its payload. Returns whether there were any.
    #[boxed]
    pub async fn align_repeated_tasks(&self, tasks: &mut [NewTask]) -> Result<bool> {
        let mut uses = self.read_conflicting_uses(tasks).await?;
        let mut has_changed = false;

        for task in tasks {
            // A queued rerun is never refused, and its own payload has to win.
            if task.options.queue_rerun {
                continue;
            }
            let Some(name) = task.key.clone() else { continue };
            if let Some(aligned) = uses.get(&name).and_then(|earlier| align_task(task, earlier)) {
                *task = aligned;
                has_changed = true;
            }

            let digest = task.digest.clone();
            let input = TaskInput::of(task);
            uses.insert(name, KeyUse { digest, input });
        }
        Ok(has_changed)
    }

    /// Like [`Store::align_repeated_tasks`], for a sealed request for approval.
    #[boxed]
    pub async fn align_repeated_approval(&self, request: &mut RequestApproval) -> Result<bool> {
        let (Some(name), Some(payload)) = (&request.key, &request.payload) else {
            return Ok(false);
        };
        let Some(used) = self.get::<KeyRecord>(&KeyKind::ApprovalKey.key(name)).await? else {
            return Ok(false);
        };
        let Some(approval) = self.get::<ApprovalRecord>(&used.key).await? else {
            return Ok(false);
        };
        let [stored] = self.read_texts("approval", &approval.id, ["payload"]).await?;
        if !stored.as_ref().is_some_and(|stored| json::is_same(stored, payload)) {
            return Ok(false);
        }

        let mut aligned = request.clone();
        aligned.payload = stored;
        let aligned = aligned.seal();
        if aligned.digest != used.digest {
            return Ok(false);
        }
        *request = aligned;
        Ok(true)
    }

    /// Reads the uses of the keys whose stored digest differs from their task's. A pruned task has no input left, so
    /// nothing matches it.
    async fn read_conflicting_uses(&self, tasks: &[NewTask]) -> Result<HashMap<String, KeyUse>> {
        let tasks = Vec::from_iter(tasks.iter().filter(|task| task.has_keyed_payload()));
        let names = Vec::from_iter(tasks.iter().filter_map(|task| task.key.as_deref()));

        let mut conflicts = Vec::new();
        for ((task, name), held) in tasks.iter().zip(&names).zip(self.held_task_keys(&names).await?) {
            if let Some(held) = held.filter(|held| held.digest != task.digest) {
                conflicts.push((*name, held));
            }
        }

        let keys = Vec::from_iter(conflicts.iter().map(|(_, held)| held.key.clone()));
        let inputs = self.task_inputs(&keys).await?;

        let mut uses = HashMap::new();
        for ((name, KeyRecord { digest, .. }), input) in conflicts.into_iter().zip(inputs) {
            uses.insert(name.to_owned(), KeyUse { digest, input });
        }
        Ok(uses)
    }
}

/// Returns the task with the earlier input, if they only differ in that input's order or new defaults.
fn align_task(task: &NewTask, earlier: &KeyUse) -> Option<NewTask> {
    if task.digest == earlier.digest || !earlier.input.is_repeated_by(task) {
        return None;
    }

    let mut aligned = task.clone();
    aligned.payload.clone_from(&earlier.input.payload);
    aligned.arguments.clone_from(&earlier.input.arguments);
    let aligned = aligned.seal();
    (aligned.digest == earlier.digest).then_some(aligned)
}
