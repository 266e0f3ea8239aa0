//! The ids, keys and hashes by which later imports recognise a task.
//!
//! All of these are stored, so they must never change.

use std::collections::BTreeSet;

use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::core::task::NewTask;
use agentcoord::core::task::facts::import::Fingerprint;

use crate::generated_key::set_generated_key;
use crate::item::Item;

/// The length of each of a fingerprint's hashes, in hex digits.
const HASH_DIGITS: usize = 16;

pub(super) fn fingerprint_item(item: &Item) -> Fingerprint {
    Fingerprint {
        context_hash: hash_context(item),
        text_hash: hash_text(item),
        tags_hash: hash_tags(item),
        priority: item.priority,
    }
}

fn hash_tags(item: &Item) -> String {
    let tags: BTreeSet<_> = item.tags.iter().map(String::as_str).collect();
    if tags.is_empty() {
        return String::new();
    }
    short_hash(&Vec::from_iter(tags).join("\n"))
}

/// Hashes the headings and items that enclose an item.
pub(super) fn hash_context(item: &Item) -> String {
    short_hash(&item.context)
}

/// Hashes an item's title and description.
pub(super) fn hash_text(item: &Item) -> String {
    let description = item.description.as_deref().unwrap_or_default();
    short_hash(&format!("{}\n{description}", item.title))
}

fn short_hash(text: &str) -> String {
    sha256(text.as_bytes())[..HASH_DIGITS].to_owned()
}

/// Derives the task id for an item that has its own id.
pub(crate) fn derive_task_id(plan_key: &str, item_id: &str) -> Id {
    let hash = sha256(format!("import/{plan_key}/{item_id}").as_bytes());
    // Any 32 hex digits are a valid id.
    hash[..32].parse().unwrap_or_default()
}

/// Derives the task id for an item that only has a sequence number.
pub(super) fn derive_numbered_task_id(plan_key: &str, number: usize) -> Id {
    derive_task_id(plan_key, &format!("#{number}"))
}

/// Derives the id of a checkpoint from the ids of the tasks that it waits for.
pub(crate) fn derive_checkpoint_id(depends_on: &[String]) -> Id {
    derive_task_id("checkpoint", &depends_on.join(","))
}

/// Hands out the ids of a plan's new tasks.
#[derive(Debug)]
pub(crate) struct IdAllocator {
    plan_key: String,
    /// The first sequence number that no earlier task has used.
    next_number: usize,
}

impl IdAllocator {
    pub(super) fn new(plan_key: &str, next_number: usize) -> Self {
        Self {
            plan_key: plan_key.to_owned(),
            next_number,
        }
    }

    /// Gives the task for an item its id, its key and its fingerprint.
    pub(crate) fn identify(&mut self, item: &Item, mut task: NewTask) -> NewTask {
        task.id = match &item.id {
            Some(item_id) => derive_task_id(&self.plan_key, item_id),
            None => {
                let number = self.next_number;
                self.next_number += 1;
                derive_numbered_task_id(&self.plan_key, number)
            }
        };

        let fingerprint = fingerprint_item(item);
        let name = format!("{}/{}{}", task.id, fingerprint.context_hash, fingerprint.text_hash);
        set_generated_key(&mut task, name);
        task.options_mut().fingerprint = Some(Box::new(fingerprint));
        task
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_keys_match_those_of_released_versions() {
        let mut ids = IdAllocator::new("PLAN.md", 0);
        let mut identify = |item: &Item| ids.identify(item, NewTask::titled("Fix it"));
        let item = Item {
            context: "Shop".to_owned(),
            description: Some("Details".to_owned()),
            ..Item::titled("Fix it")
        };
        let item_with_id = Item {
            id: Some("bd-7".to_owned()),
            ..item.clone()
        };

        assert_eq!(
            identify(&item).key.expect("a key"),
            "import/d9844fc5973eef340997d1b22446a9ad/d00aae6b7fbf77a4b6f3b08a922fbdf9"
        );
        assert_eq!(identify(&item_with_id).id.as_str(), "94e22c9cb679592784de4752669ebe56");
        assert_eq!(identify(&item).id.as_str(), "413be53a3d71d889cc658aff742430f6");
    }
}
