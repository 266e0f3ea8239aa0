//! The ids, keys and hashes by which later imports recognise a task.
//!
//! All of these are stored, and shared with other versions of AgentCoord, so they must never change.
//!
//! A task has no field for the [`Fingerprint`] of its item, so that's encoded in one of two names:
//!
//! ```text
//! import/<task id>/<fields>/<hashes>   the idempotency key of a new task
//! plan-<hashes>-<fields>               the name of a description that an import has updated
//! ```
//!
//! `<hashes>` is the context hash followed by the text hash. `<fields>` is `p<priority>t<tags hash>`, where either
//! value can be empty. If both are, `<fields>` is left out along with its separator.

use std::collections::BTreeSet;

use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::core::record::TaskRecord;

use crate::item::Item;

/// The length of each half of a fingerprint, in hex digits.
const HASH_DIGITS: usize = 16;
/// The prefix of the name under which an import stores an updated description.
const DESCRIPTION_NAME_PREFIX: &str = "plan-";

/// Hashes of an item as an import saw it. They show whether the item has changed since, even if someone has edited
/// its task in the meantime.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) context_hash: String,
    pub(super) text_hash: String,
    /// This is empty if the item had no tags.
    pub(super) tags_hash: String,
    pub(super) priority: Option<u8>,
}

impl Fingerprint {
    pub(super) fn from_item(item: &Item) -> Self {
        Self {
            context_hash: hash_context(item),
            text_hash: hash_text(item),
            tags_hash: hash_tags(item),
            priority: item.priority,
        }
    }

    /// Recovers the fingerprint from the last import that updated the task, or else from the one that created it. If
    /// there is none, the result is empty and matches no item.
    pub(super) fn from_task(task: &TaskRecord) -> Self {
        let from_update = task
            .text
            .as_ref()
            .and_then(|name| name.strip_prefix(DESCRIPTION_NAME_PREFIX))
            .map(|hashes| hashes.split_once('-').unwrap_or((hashes, "")));
        // In a key without fields, the segment before the hashes is the task's id. That never starts with `p`, so it's
        // read as no priority and no tags.
        let from_creation = task.key.as_ref().and_then(|key| {
            let mut segments = key.rsplit('/');
            Some((segments.next()?, segments.next()?))
        });
        let (hashes, fields) = from_update.or(from_creation).unwrap_or_default();

        let (context_hash, text_hash) = hashes.split_at_checked(HASH_DIGITS).unwrap_or_default();
        let (priority, tags_hash) = fields
            .strip_prefix('p')
            .and_then(|fields| fields.split_once('t'))
            .unwrap_or_default();
        Self {
            context_hash: context_hash.to_owned(),
            text_hash: text_hash.to_owned(),
            tags_hash: tags_hash.to_owned(),
            // It's empty if the item had no priority.
            priority: priority.parse().ok(),
        }
    }

    /// Stores the fingerprint in a new task's idempotency key. Earlier releases only read the last segment.
    fn to_key(&self, id: &Id) -> String {
        let fields = self.encode_fields().map(|fields| fields + "/").unwrap_or_default();
        format!("import/{id}/{fields}{}{}", self.context_hash, self.text_hash)
    }

    /// Stores the fingerprint in the name of an updated description.
    pub(super) fn to_description_name(&self) -> String {
        let fields = self
            .encode_fields()
            .map(|fields| format!("-{fields}"))
            .unwrap_or_default();
        format!(
            "{DESCRIPTION_NAME_PREFIX}{}{}{fields}",
            self.context_hash, self.text_hash
        )
    }

    fn encode_fields(&self) -> Option<String> {
        match self.priority {
            Some(priority) => Some(format!("p{priority}t{}", self.tags_hash)),
            None => (!self.tags_hash.is_empty()).then(|| format!("pt{}", self.tags_hash)),
        }
    }
}

/// Whether a task's description was last changed by something other than an import.
pub(super) fn has_edited_description(task: &TaskRecord) -> bool {
    task.text
        .as_ref()
        .is_some_and(|name| !name.starts_with(DESCRIPTION_NAME_PREFIX))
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
pub(super) fn derive_task_id(plan_key: &str, item_id: &str) -> Id {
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

/// What identifies a new task.
#[derive(Debug)]
pub(crate) struct TaskIdentity {
    pub(crate) id: Id,
    pub(crate) idempotency_key: String,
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

    pub(crate) fn allocate(&mut self, item: &Item) -> TaskIdentity {
        let id = match &item.id {
            Some(item_id) => derive_task_id(&self.plan_key, item_id),
            None => {
                let number = self.next_number;
                self.next_number += 1;
                derive_numbered_task_id(&self.plan_key, number)
            }
        };

        let idempotency_key = Fingerprint::from_item(item).to_key(&id);
        TaskIdentity { id, idempotency_key }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_keys_match_those_of_released_versions() {
        let mut ids = IdAllocator::new("PLAN.md", 0);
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
            ids.allocate(&item).idempotency_key,
            "import/d9844fc5973eef340997d1b22446a9ad/d00aae6b7fbf77a4b6f3b08a922fbdf9"
        );
        assert_eq!(
            ids.allocate(&item_with_id).id.as_str(),
            "94e22c9cb679592784de4752669ebe56"
        );
        assert_eq!(ids.allocate(&item).id.as_str(), "413be53a3d71d889cc658aff742430f6");
        assert_eq!(
            Fingerprint::from_item(&item).to_description_name(),
            "plan-d00aae6b7fbf77a4b6f3b08a922fbdf9"
        );
    }
}
