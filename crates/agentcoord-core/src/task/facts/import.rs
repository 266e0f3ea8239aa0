//! What an import records on a task, for later imports of the same plan.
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

use super::{TaskFacts, is_id};
use crate::ids::Id;
use crate::task::TaskReason;

/// What the idempotency keys that imports generate start with.
pub const KEY_PREFIX: &str = "import/";
/// Ends the reason of a cancellation that a later import may undo.
pub const SUSPENDED_MARK: &str = "[an import may requeue it]";

/// The length of each half of a fingerprint, in hex digits.
pub const HASH_DIGITS: usize = 16;
/// The prefix of the name under which an import stores an updated description.
const DESCRIPTION_NAME_PREFIX: &str = "plan-";

/// Hashes of an item as an import saw it. They show whether the item has changed since, even if someone has edited
/// its task in the meantime.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Fingerprint {
    /// The hash of the headings and items that enclose it.
    pub context_hash: String,
    /// The hash of its title and description.
    pub text_hash: String,
    /// This is empty if the item had no tags.
    pub tags_hash: String,
    /// Its priority, if it had one.
    pub priority: Option<u8>,
}

impl Fingerprint {
    /// Stores the fingerprint in a new task's idempotency key. Earlier releases only read the last segment.
    #[must_use]
    pub fn to_key(&self, id: &Id) -> String {
        let fields = self.encode_fields().map(|fields| fields + "/").unwrap_or_default();
        format!("{KEY_PREFIX}{id}/{fields}{}{}", self.context_hash, self.text_hash)
    }

    /// Stores the fingerprint in the name of an updated description.
    #[must_use]
    pub fn to_description_name(&self) -> String {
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

/// Returns the key to use in place of a generated one that a pruned task has left behind.
#[must_use]
pub fn replacement_key(key: &str, attempt: u32) -> String {
    format!("{KEY_PREFIX}retry-{attempt}/{}", key.replacen(KEY_PREFIX, "", 1))
}

#[doc(hidden)]
impl TaskFacts<'_> {
    /// Returns whether an import created the task for an item of a plan.
    #[must_use]
    pub fn is_from_plan(self) -> bool {
        let Some(key) = self.task.key.as_ref().and_then(|key| key.strip_prefix(KEY_PREFIX)) else {
            return false;
        };
        // The ID comes second in a replacement key. It comes last in a checkpoint's, which has no item.
        key.rsplit('/').skip(1).any(|segment| segment == self.task.id.as_str())
    }

    /// Returns whether an import has generated the task's key. A user's key may start the same way, as in
    /// `import/2026-01`.
    pub(super) fn has_generated_key(self) -> bool {
        let Some(key) = self.task.key.as_ref().and_then(|key| key.strip_prefix(KEY_PREFIX)) else {
            return false;
        };
        // All but an issue's have a full ID or a hash of the same length.
        self.task.issue.is_some()
            || key
                .split('/')
                .any(|segment| segment.len() == self.task.id.as_str().len() && is_id(segment))
    }

    /// Returns whether an import has cancelled the task, in which case a later one may requeue it.
    #[must_use]
    pub fn is_suspended(self) -> bool {
        self.reason() == TaskReason::Suspended
    }

    /// Returns whether the description was last changed by something other than an import.
    #[must_use]
    pub fn has_edited_description(self) -> bool {
        let name = self.task.text.as_deref();
        name.is_some_and(|name| !name.starts_with(DESCRIPTION_NAME_PREFIX))
    }

    /// Recovers the fingerprint from the last import that updated the task, or else from the one that created it. If
    /// there is none, the result is empty and matches no item.
    #[must_use]
    pub fn fingerprint(self) -> Fingerprint {
        let from_update = self
            .task
            .text
            .as_ref()
            .and_then(|name| name.strip_prefix(DESCRIPTION_NAME_PREFIX))
            .map(|hashes| hashes.split_once('-').unwrap_or((hashes, "")));
        // In a key without fields, the segment before the hashes is the task's id. That never starts with `p`, so it's
        // read as no priority and no tags.
        let from_creation = self.task.key.as_ref().and_then(|key| {
            let mut segments = key.rsplit('/');
            Some((segments.next()?, segments.next()?))
        });
        let (hashes, fields) = from_update.or(from_creation).unwrap_or_default();

        let (context_hash, text_hash) = hashes.split_at_checked(HASH_DIGITS).unwrap_or_default();
        let (priority, tags_hash) = fields
            .strip_prefix('p')
            .and_then(|fields| fields.split_once('t'))
            .unwrap_or_default();
        Fingerprint {
            context_hash: context_hash.to_owned(),
            text_hash: text_hash.to_owned(),
            tags_hash: tags_hash.to_owned(),
            // It's empty if the item had no priority.
            priority: priority.parse().ok(),
        }
    }
}
