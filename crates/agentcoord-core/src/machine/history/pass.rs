//! A pass over one table's finished records, which can take several transactions.
//!
//! The records that are kept stay at the front of the index, and there may be more of them than one transaction can
//! read. So each one continues where the last one stopped.
//!
//! Failed tasks can stay there for days. Once a pass has spared one, it would spare all the younger ones too, so it
//! skips as far as an earlier pass has come.

use super::cutoff::Cutoff;
use crate::history::SparedTasks;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::table::{Entry, Range, Table, index};
use crate::task::TaskStatus;
use crate::workflow::Origin;

/// How far a pass has come.
///
/// Between transactions, it's saved in a [`KeyRecord`]. The record's `key` holds `last_kept`, and its `digest` holds
/// the next two fields: `12/1` means that 12 records were kept and that the pass must be repeated.
pub(super) struct Pass {
    table: Table,
    /// The key of that record. It includes the limits, because they determine what has been skipped.
    key: String,
    /// The last record that was kept, as `time/key`. Every earlier one has been kept or deleted.
    last_kept: Option<String>,
    /// How many records were kept. They don't count towards the limit, or they'd push out younger ones.
    kept: u64,
    /// Whether a deleted task may have been the last one to need a record that was kept.
    must_repeat: bool,
}

/// What became of a record that's old enough to be deleted.
pub(super) enum Visit {
    Deleted,
    /// A task still needs it.
    Kept,
    /// It stays, but counts towards the limit, so a newer record goes instead.
    Spared,
    /// It has to wait for a later transaction, for example because this one is full.
    Postponed,
}

/// Why a pass has stopped going through a scan's records.
#[derive(PartialEq, Eq)]
enum Progress {
    Complete,
    /// The rest has to wait for a later transaction.
    Interrupted,
    /// It has skipped ahead, and has to scan again from there.
    Skipped,
}

/// Tries to delete the record with a key, and adds the number of other records that it read to a counter.
type Visitor<'a> = &'a mut dyn FnMut(&mut Transaction<'_>, &str, &mut usize) -> TransactionResult<Visit>;

impl Pass {
    /// Continues the current pass over the tasks or the approvals, or starts one.
    pub(super) fn load(txn: &mut Transaction<'_>, table: Table, cutoff: &Cutoff) -> TransactionResult<Self> {
        let mut pass = Self {
            table,
            key: KeyKind::PrunePass.key(format_args!("{}/{}", table.name(), cutoff.name())),
            last_kept: None,
            kept: 0,
            must_repeat: false,
        };

        if let Some(saved) = txn.get::<KeyRecord>(&pass.key)? {
            let (kept, must_repeat) = saved.digest.split_once('/').unwrap_or_default();
            pass.kept = kept.parse().unwrap_or(0);
            pass.must_repeat = must_repeat == "1";
            pass.last_kept = Some(saved.key);
        }
        Ok(pass)
    }

    /// Visits the old records, and counts the ones that are deleted. Returns whether it got to the end.
    pub(super) fn advance(
        &mut self,
        txn: &mut Transaction<'_>,
        cutoff: &Cutoff,
        deleted: &mut u64,
        visit: Visitor<'_>,
    ) -> TransactionResult<bool> {
        let mut reads = 0;
        let mut spared = None;
        let progress = loop {
            match self.visit_page(txn, cutoff, deleted, &mut reads, &mut spared, visit)? {
                Progress::Skipped => {}
                progress => break progress,
            }
        };

        if let Some(spared) = spared {
            txn.put_typed(&cutoff.name(), &spared, spared.expires)?;
        }
        Ok(progress == Progress::Complete)
    }

    /// Visits the records that one scan finds. Sets `spared` if it gets further than any earlier pass.
    fn visit_page(
        &mut self,
        txn: &mut Transaction<'_>,
        cutoff: &Cutoff,
        deleted: &mut u64,
        reads: &mut usize,
        spared: &mut Option<SparedTasks>,
        visit: Visitor<'_>,
    ) -> TransactionResult<Progress> {
        // Scan one more than a transaction can read, to find out whether anything is left.
        for entry in txn.scan(&self.remaining(), limits::PRUNE_READS + 1)? {
            let [_, _, finished_at, key] = entry.parts()[..] else {
                continue;
            };

            let finished_count = txn.state.counts.finals(self.table).saturating_sub(self.kept);
            if cutoff.keeps(finished_at, finished_count) {
                break;
            }
            if txn.is_full() || *reads >= limits::PRUNE_READS {
                return Ok(Progress::Interrupted);
            }

            *reads += 1;
            match visit(txn, key, reads)? {
                Visit::Deleted => *deleted += 1,
                Visit::Kept => {
                    self.last_kept = Some(format!("{finished_at}/{key}"));
                    self.kept += 1;
                }
                Visit::Spared => {
                    let position = format!("{finished_at}/{key}");
                    let earlier = txn.get_typed::<SparedTasks>(&cutoff.name())?;
                    let expires = earlier
                        .as_ref()
                        .map_or(txn.now + limits::SPARED_TTL, |earlier| earlier.expires);

                    if let Some(earlier) = earlier.filter(|earlier| position <= earlier.last) {
                        self.last_kept = Some(earlier.last);
                        self.kept = self.kept.max(earlier.kept);
                        return Ok(Progress::Skipped);
                    }
                    self.last_kept = Some(position.clone());
                    *spared = Some(SparedTasks {
                        last: position,
                        kept: self.kept,
                        expires,
                    });
                }
                Visit::Postponed => return Ok(Progress::Interrupted),
            }
        }
        Ok(Progress::Complete)
    }

    /// Returns the part of the index that the pass hasn't covered yet.
    fn remaining(&self) -> Range {
        let all = index::finals(self.table);
        match self.last_kept.as_ref().and_then(|position| position.split_once('/')) {
            Some((finished_at, key)) => all.after(&Entry::of(&["final", self.table.name(), finished_at, key])),
            None => all,
        }
    }

    /// Saves the pass for the next transaction or, if `is_complete`, lets the next one start from the beginning.
    /// Returns whether there's more to do.
    ///
    /// `has_freed` says whether this transaction deleted a task that needed other records.
    pub(super) fn close(
        self,
        txn: &mut Transaction<'_>,
        is_complete: bool,
        has_freed: bool,
    ) -> TransactionResult<bool> {
        let key = self.key;
        let must_repeat = self.must_repeat || (has_freed && self.kept > 0);
        if is_complete {
            txn.delete_if_stored::<KeyRecord>(&key)?;
            return Ok(must_repeat);
        }

        // If it hasn't kept anything, the next transaction can simply start over.
        if let Some(last_kept) = self.last_kept {
            let digest = format!("{}/{}", self.kept, u8::from(must_repeat));
            txn.put_key_record(Some(key), last_kept, digest, limits::KEY_TTL)?;
        }
        Ok(true)
    }
}

/// Returns whether a task may still run. That includes a failed or cancelled one, which can be retried.
pub(super) fn may_run_again(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<bool> {
    let task = txn.get::<TaskRecord>(key)?;
    Ok(task.is_some_and(|task| task.status != TaskStatus::Completed))
}

/// Returns whether a subtask or an approval belongs to a task that may still replay it.
pub(super) fn may_be_replayed(txn: &mut Transaction<'_>, origin: Option<Origin<'_>>) -> TransactionResult<bool> {
    match origin {
        Some(origin) => may_run_again(txn, origin.task),
        None => Ok(false),
    }
}
