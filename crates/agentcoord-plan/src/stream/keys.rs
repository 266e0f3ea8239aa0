//! Finds idempotency keys that are repeated within a file, or that already belong to a different task.
//!
//! A file can have millions of keys, so only a hash and a line number stay in memory for each, and two digests for a line
//! that repeats a task with its payload in another order.

use std::collections::BTreeMap;
use std::mem;

use agentcoord::backend::Store;
use agentcoord::core::op::sha256;
use agentcoord::core::record::KeyRecord;
use agentcoord::core::task::NewTask;
use agentcoord::core::{boxed, limits};

use crate::error::PlanError;
use crate::formats::json_lines::ParsedLine;
use crate::invalid_entries::InvalidEntries;
use crate::source::Line;

/// The number of keys in one lookup.
pub(super) const LOOKUP_BATCH_KEYS: usize = 1_000;

/// A lookup is also made once its lines add up to this size.
const LOOKUP_BATCH_BYTES: usize = 4 * limits::BLOB_BYTES;

/// Half of a key's SHA-256. It's an array because a `u128` would pad each [`KeyUse`] from 20 bytes to 32.
type KeyHash = [u8; 16];

/// A line that has a key. These sort by key, and then by line.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct KeyUse {
    hash: KeyHash,
    line: u32,
}

/// A key that hasn't been looked up in the store yet.
#[derive(Debug)]
struct UncheckedKey {
    key: String,
    line: usize,
    task_digest: String,
    is_rerun: bool,
}

/// The lines that repeat a stored task, apart from the order in their payload.
#[derive(Debug, Default)]
pub(super) struct ReorderedLines {
    /// The digest of each line, and the digest that its key was stored with.
    digests: BTreeMap<usize, (String, String)>,
}

impl ReorderedLines {
    /// Gives such a line's task the stored digest, so that it counts as a duplicate from here on.
    pub(super) fn align(&self, line: usize, task: &mut NewTask) {
        // The file may have changed since the first pass.
        if let Some((own, stored)) = self.digests.get(&line)
            && *own == task.digest
        {
            task.digest.clone_from(stored);
        }
    }
}

/// Collects the keys while the lines are read.
#[derive(Debug, Default)]
pub(super) struct KeyCollector {
    uses: Vec<KeyUse>,
    unchecked: Vec<UncheckedKey>,
    /// The task for each of those keys, with its references as written, since that's what its digest covers.
    unchecked_tasks: Vec<NewTask>,
    unchecked_bytes: usize,
    reordered: ReorderedLines,
}

impl KeyCollector {
    pub(super) fn add(&mut self, line: Line<'_>, parsed: &ParsedLine) {
        // A generated key contains its line number, so it can't be repeated.
        let Some(key) = parsed.task.key.as_ref().filter(|_| parsed.has_own_key) else {
            return;
        };

        self.uses.push(KeyUse {
            hash: hash_key(key),
            line: u32::try_from(line.number).unwrap_or(u32::MAX),
        });
        // A queued rerun may differ from its key's task in any way.
        if parsed.task.options().queue_rerun {
            return;
        }
        self.unchecked.push(UncheckedKey {
            key: key.clone(),
            line: line.number,
            task_digest: parsed.task.digest.clone(),
            is_rerun: parsed.task.options().rerun,
        });

        let mut task = parsed.task.clone();
        task.depends_on = parsed.references.clone();
        self.unchecked_tasks.push(task);
        self.unchecked_bytes += line.bytes.len();
    }

    pub(super) fn has_full_batch(&self) -> bool {
        self.unchecked.len() >= LOOKUP_BATCH_KEYS || self.unchecked_bytes >= LOOKUP_BATCH_BYTES
    }

    pub(super) fn has_unchecked_keys(&self) -> bool {
        !self.unchecked.is_empty()
    }

    /// Looks up the keys that were added since the last check, and reports those whose task has different content.
    #[boxed]
    pub(super) async fn check_against_store(
        &mut self,
        store: &Store,
        invalid: &mut InvalidEntries,
    ) -> Result<(), PlanError> {
        let unchecked = mem::take(&mut self.unchecked);
        let mut tasks = mem::take(&mut self.unchecked_tasks);
        self.unchecked_bytes = 0;
        if tasks.iter().any(NewTask::has_keyed_payload) {
            store.align_repeated_tasks(&mut tasks).await?;
        }

        let keys: Vec<&str> = unchecked.iter().map(|entry| entry.key.as_str()).collect();
        let mut records = store.task_keys(&keys).await?;
        free_finished_keys(store, &mut records, |index| unchecked[index].is_rerun).await?;

        for ((entry, task), record) in unchecked.into_iter().zip(tasks).zip(records) {
            if record.is_some_and(|record| record.digest != task.digest) {
                invalid.add(entry.line, "key: a different task with this key already exists");
            } else if task.digest != entry.task_digest {
                self.reordered
                    .digests
                    .insert(entry.line, (entry.task_digest, task.digest));
            }
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> (KeyIndex, ReorderedLines) {
        self.uses.sort_unstable();
        (KeyIndex { sorted: self.uses }, self.reordered)
    }
}

/// Drops the uses of the keys that a rerun would free, because their tasks have finished or are stuck.
pub(super) async fn free_finished_keys(
    store: &Store,
    uses: &mut [Option<KeyRecord>],
    is_rerun: impl Fn(usize) -> bool,
) -> agentcoord::Result<()> {
    let mut positions = Vec::new();
    let mut task_ids = Vec::new();
    for (position, used) in uses.iter().enumerate() {
        if let Some(used) = used
            && is_rerun(position)
        {
            positions.push(position);
            task_ids.push(used.key.clone());
        }
    }

    for (position, task) in positions.into_iter().zip(store.task_records(&task_ids).await?) {
        if task.is_none_or(|task| task.status.is_final() || task.lost.is_some()) {
            uses[position] = None;
        }
    }
    Ok(())
}

/// The keys of a whole file.
#[derive(Debug)]
pub(super) struct KeyIndex {
    sorted: Vec<KeyUse>,
}

impl KeyIndex {
    /// Reports each line that has the same key as an earlier one.
    pub(super) fn check_for_repeats(&self, invalid: &mut InvalidEntries) {
        for uses in self.sorted.chunk_by(|a, b| a.hash == b.hash) {
            let first_line = uses[0].line;
            for repeat in &uses[1..] {
                invalid.add(
                    repeat.line as usize,
                    format_args!("key: already used on line {first_line}"),
                );
            }
        }
    }

    /// Finds the first line that has this key.
    pub(super) fn find_line(&self, key: &str) -> Option<usize> {
        let hash = hash_key(key);
        let position = self.sorted.partition_point(|key_use| key_use.hash < hash);

        let found = self.sorted.get(position)?;
        (found.hash == hash).then_some(found.line as usize)
    }
}

fn hash_key(key: &str) -> KeyHash {
    // Any 32 hex digits fit in a `u128`.
    u128::from_str_radix(&sha256(key.as_bytes())[..32], 16)
        .unwrap_or_default()
        .to_be_bytes()
}
