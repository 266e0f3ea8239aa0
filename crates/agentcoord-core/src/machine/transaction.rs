//! A transaction: the frame that every verb runs in. It mirrors `lua/prelude.lua`, `lua/frame.lua` and
//! `lua/sessions.lua`.
//!
//! A transaction first advances the clock, checks the replay slot and reaps due items. The verb then reads and changes
//! records in memory, and the commit writes everything at once. A refusal at any point before the commit writes
//! nothing. Index entries and counters are updated by comparing what the touched records derive before and after.

mod commit;
mod deadlines;
mod keys;
mod replay;
mod sessions;
mod typed;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet, btree_map};

pub(crate) use self::commit::EncodeAnswer;
pub use self::commit::StepOutput;
pub(crate) use self::sessions::{SessionActor, stale_session};
use crate::error::{Error, Policy, Refusal, Result};
use crate::ids::{Id, Token};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::rows::Rows;
use crate::machine::work::PendingWork;
use crate::op::{Blob, Call, decode};
use crate::record::{State, TaskRecord};
use crate::table::{Entry, Range, Record, Table};
use crate::time::{LeaseMs, Reading, WallMs};

/// Why a transaction stopped: a rule refused the request, or storage failed.
#[derive(Debug)]
pub(crate) enum TransactionError {
    Refused(Refusal),
    Failed(Error),
}

impl TransactionError {
    /// Returns whether a search gave up because it exceeded the transaction's budget.
    pub(crate) fn is_too_complex(&self) -> bool {
        matches!(
            self,
            Self::Refused(Refusal::Policy {
                policy: Policy::TooComplex,
                ..
            })
        )
    }
}

impl From<Error> for TransactionError {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Refusal> for TransactionError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Policy> for TransactionError {
    fn from(policy: Policy) -> Self {
        Self::Refused(Refusal::Policy { policy, about: None })
    }
}

pub(crate) type TransactionResult<T> = std::result::Result<T, TransactionError>;

struct CachedRecord {
    /// Whether it was stored before the transaction.
    existed: bool,
    /// Its current encoded form.
    bytes: Option<Vec<u8>>,
    /// The same record, once it has been decoded.
    decoded: Option<Box<dyn Any>>,
    /// Whether it was written or deleted.
    dirty: bool,
}

impl CachedRecord {
    fn is_changed(&self) -> bool {
        self.dirty && (self.existed || self.bytes.is_some())
    }

    fn record<T: Record>(&mut self) -> Result<Option<&T>> {
        let Some(bytes) = &self.bytes else { return Ok(None) };
        if self.decoded.is_none() {
            self.decoded = Some(Box::new(decode::<T>(bytes, T::TABLE.name())?));
        }
        Ok(self.decoded.as_ref().and_then(|record| record.downcast_ref()))
    }
}

pub(crate) struct Transaction<'a> {
    rows: &'a mut dyn Rows,
    pub(crate) state: State,
    pub(crate) now: LeaseMs,
    pub(crate) wall: WallMs,
    pub(crate) call: &'a Call,
    cache: BTreeMap<(Table, String), CachedRecord>,
    /// Index entries added (+1) and removed (-1).
    index_delta: BTreeMap<Entry, i8>,
    wakes: Vec<String>,
    /// The blobs of the records that this transaction deletes.
    deleted_blobs: Vec<String>,
    /// The names of the blobs that it copies, each with its copy's.
    pub(crate) copied_blobs: Vec<(String, String)>,
    /// How many due items this transaction has processed.
    pub(crate) reaped: u64,
    /// How many records were written or deleted.
    changed: usize,
    pub(crate) work: PendingWork,
    /// The tasks that this transaction assigned to its caller. They're returned with the reply.
    pub(crate) claimed_tasks: Vec<String>,
    /// The tokens of those that have no history.
    pub(crate) new_claims: Vec<Token>,
    /// The positions of the call's blobs that won't be stored, because they belong to parts of it that were refused.
    pub(crate) refused_blobs: BTreeSet<usize>,
}

impl<'a> Transaction<'a> {
    pub(crate) fn begin(rows: &'a mut dyn Rows, call: &'a Call, reading: &'a Reading) -> TransactionResult<Self> {
        let mut state = rows.state()?;
        let is_new_epoch = state.clock.epoch != call.epoch;
        state.advance(reading, call.epoch);

        let mut txn = Self {
            rows,
            now: state.clock.now,
            state,
            wall: reading.wall,
            call,
            cache: BTreeMap::new(),
            index_delta: BTreeMap::new(),
            wakes: Vec::new(),
            deleted_blobs: Vec::new(),
            copied_blobs: Vec::new(),
            reaped: 0,
            changed: 0,
            work: PendingWork::default(),
            claimed_tasks: Vec::new(),
            new_claims: Vec::new(),
            refused_blobs: BTreeSet::new(),
        };
        if is_new_epoch && txn.state.counts.approvals + txn.state.counts.scheduled > 0 {
            txn.catch_up_from(&Range::under(&["due"]))?;
        }
        Ok(txn)
    }

    /// Returns a new deadline for an expired offer while clients may still be reconnecting. `None` means that the offer
    /// should go to the next waiter.
    pub(crate) fn extend_offer(&self, offer: Option<LeaseMs>) -> Option<LeaseMs> {
        let until = self.state.clock.reconnect_until;
        (offer.is_some() && until > self.now).then_some(until)
    }

    pub(crate) fn get<T: Record>(&mut self, key: &str) -> TransactionResult<Option<T>> {
        Ok(load_record(&mut self.cache, self.rows, T::TABLE, key)?
            .record()?
            .cloned())
    }

    /// Returns whether a task has finished or has been deleted.
    pub(crate) fn has_finished(&mut self, task: &str) -> TransactionResult<bool> {
        Ok(self.get::<TaskRecord>(task)?.is_none_or(|task| task.status.is_final()))
    }

    pub(crate) fn put<T: Record>(&mut self, key: &str, record: &T) -> TransactionResult<()> {
        debug_assert!(
            T::TABLE != Table::Key || KeyKind::from_key(key).is_some(),
            "{key} needs a `KeyKind`"
        );
        self.write_record(key, Some(record))
    }

    pub(crate) fn delete<T: Record>(&mut self, key: &str) -> TransactionResult<()> {
        self.write_record::<T>(key, None)
    }

    /// Deletes a record if it exists, and returns whether it did. A plain `delete` uses up the transaction's budget
    /// either way.
    pub(crate) fn delete_if_stored<T: Record>(&mut self, key: &str) -> TransactionResult<bool> {
        let is_stored = load_record(&mut self.cache, self.rows, T::TABLE, key)?.bytes.is_some();
        if is_stored {
            self.delete::<T>(key)?;
        }
        Ok(is_stored)
    }

    fn write_record<T: Record>(&mut self, key: &str, record: Option<&T>) -> TransactionResult<()> {
        let cached = load_record(&mut self.cache, self.rows, T::TABLE, key)?;

        let [mut removed, mut added] = [Vec::new(), Vec::new()];
        if let Some(old) = cached.record::<T>()? {
            old.entries(key, &mut removed);
            old.count(&mut self.state.counts, -1);
        }
        if let Some(record) = record {
            record.entries(key, &mut added);
            record.count(&mut self.state.counts, 1);
        }
        for (entries, sign) in [(removed, -1), (added, 1)] {
            for entry in entries {
                // An entry that the record has both before and after nets out to 0, and isn't written.
                *self.index_delta.entry(entry).or_default() += sign;
            }
        }

        cached.bytes = record.map(|record| record.stored()).transpose()?;
        cached.decoded = None;
        self.changed += usize::from(!cached.dirty);
        cached.dirty = true;
        Ok(())
    }

    /// Lists the keys of the first records that are indexed under these parts.
    pub(crate) fn list_keys(&mut self, parts: &[&str], limit: usize) -> TransactionResult<Vec<String>> {
        let entries = self.scan(&Range::under(parts), limit)?;
        Ok(entries.iter().map(|entry| entry.key().to_owned()).collect())
    }

    /// Scans the index, including this transaction's uncommitted changes.
    pub(crate) fn scan(&mut self, range: &Range, limit: usize) -> TransactionResult<Vec<Entry>> {
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for (entry, sign) in self
            .index_delta
            .range(Entry(range.from.clone())..Entry(range.to.clone()))
        {
            match sign {
                1.. => added.push(entry.clone()),
                ..0 => removed.push(entry),
                0 => {}
            }
        }

        // Storage still has the entries that this transaction removes, and they must not count toward the limit.
        let mut entries = self.rows.scan(range, limit + removed.len())?;
        entries.retain(|entry| !removed.contains(&entry));
        entries.extend(added);

        entries.sort();
        entries.truncate(limit);
        Ok(entries)
    }

    pub(crate) fn next_seq(&mut self) -> u64 {
        self.state.seq += 1;
        self.state.seq
    }

    pub(crate) fn next_token(&mut self) -> TransactionResult<Token> {
        self.state.token = self.state.token.next(self.call.epoch).ok_or(Policy::Exhausted)?;
        Ok(self.state.token)
    }

    /// Deletes a blob when the transaction commits, after the new ones are stored.
    pub(crate) fn delete_blob(&mut self, noun: &str, id: &Id, field: &str) {
        self.delete_named_blob(Blob::name(noun, id, field));
    }

    pub(crate) fn delete_named_blob(&mut self, name: String) {
        self.deleted_blobs.push(name);
    }

    /// Changes a task if it exists. A caller that holds a copy of that task must not store it afterwards.
    pub(crate) fn update_task(&mut self, key: &str, change: impl FnOnce(&mut TaskRecord)) -> TransactionResult<()> {
        let Some(mut task) = self.get::<TaskRecord>(key)? else {
            return Ok(());
        };
        change(&mut task);
        self.put(key, &task)
    }

    /// Records a topic, such as a ticket or an approval, that waiters should check again.
    pub(crate) fn wake(&mut self, topic: impl Into<String>) {
        let topic = topic.into();
        if self.wakes.last() != Some(&topic) {
            self.wakes.push(topic);
        }
    }

    /// Returns whether this transaction has changed as many records as it's allowed to. Any remaining work is left to
    /// later ones.
    pub(crate) fn is_full(&self) -> bool {
        self.changed >= limits::WORK_PER_STEP
    }
}

/// Loads a record on first use. This borrows two fields instead of the whole transaction, so that the caller can change
/// the others while it holds the record.
fn load_record<'t>(
    cache: &'t mut BTreeMap<(Table, String), CachedRecord>,
    rows: &mut dyn Rows,
    table: Table,
    key: &str,
) -> Result<&'t mut CachedRecord> {
    Ok(match cache.entry((table, key.to_owned())) {
        btree_map::Entry::Occupied(entry) => entry.into_mut(),
        btree_map::Entry::Vacant(entry) => {
            let bytes = rows.get(table, key)?;
            entry.insert(CachedRecord {
                existed: bytes.is_some(),
                bytes,
                decoded: None,
                dirty: false,
            })
        }
    })
}
