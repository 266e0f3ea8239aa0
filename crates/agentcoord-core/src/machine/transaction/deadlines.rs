//! Finds the items that are due, and tracks when the next one will be.
//!
//! Three indexes are sorted by time: `due` has deadlines on the lease clock, `cal` has deadlines on the wall clock, and
//! `idle` has records that may be deleted from a lease time onward. So that most transactions needn't scan them, the
//! shared state keeps two *hints*. Nothing in `due` or `idle` is earlier than `next_due`, and nothing in `cal` is
//! earlier than `next_calendar`.

use super::{Transaction, TransactionResult};
use crate::engine::LEADER;
use crate::key_table::KeyKind;
use crate::record::KeyRecord;
use crate::table::{Entry, Range, index};
use crate::time::NEVER;

impl Transaction<'_> {
    /// Lists up to `limit` items to process: those that are due, followed by records that may be deleted.
    pub(crate) fn due_entries(&mut self, limit: usize) -> TransactionResult<Vec<Entry>> {
        let may_be_due = self.state.next_due <= self.now;
        let mut entries = Vec::new();

        if may_be_due {
            entries.extend(self.scan(&index::until("due", self.now), limit)?);
        }
        if self.state.next_calendar <= self.wall {
            entries.extend(self.scan(&index::until("cal", self.wall), limit - entries.len())?);
        }
        // Old idempotency keys and replay slots come last, so that they never delay a lock, claim or session.
        if may_be_due {
            entries.extend(self.scan(&index::until("idle", self.now), limit - entries.len())?);
        }
        Ok(entries)
    }

    /// Returns whether an entry found in the index is still there. Processing one item may resolve or move another, as
    /// ending a session does with its holdings' deadlines. If both were processed, one lost worker would count as two
    /// crashes.
    pub(crate) fn is_indexed(&self, entry: &Entry) -> bool {
        self.index_delta.get(entry).is_none_or(|sign| *sign >= 0)
    }

    /// Has the waits in this part of the `due` index [corrected](crate::machine::calendar) as soon as possible.
    pub(crate) fn catch_up_from(&mut self, rest: &Range) -> TransactionResult<()> {
        let position = KeyRecord {
            key: String::from_utf8_lossy(&rest.from).into_owned(),
            digest: String::new(),
            expires: 0,
        };
        self.state.next_due = 0;
        self.wake(LEADER);
        self.put(KeyKind::CatchUp.prefix(), &position)
    }

    /// Returns whether some waits may still be due later than they should be.
    pub(crate) fn is_catching_up(&mut self) -> TransactionResult<bool> {
        Ok(self.get::<KeyRecord>(KeyKind::CatchUp.prefix())?.is_some())
    }

    /// Returns the earliest time in an index such as `due`, or [`NEVER`] if it's empty.
    pub(crate) fn earliest_time(&mut self, index: &str) -> TransactionResult<u64> {
        Ok(self.scan(&Range::under(&[index]), 1)?.first().map_or(NEVER, entry_time))
    }

    /// Keeps `next_due` and `next_calendar` at or below the first entries of their indexes.
    pub(super) fn update_deadline_hints(&mut self) -> TransactionResult<()> {
        let next_due = self.updated_hint("due", self.state.next_due, self.now)?;
        let next_idle = self.updated_hint("idle", self.state.next_due, self.now)?;

        self.state.next_due = next_due.min(next_idle);
        self.state.next_calendar = self.updated_hint("cal", self.state.next_calendar, self.wall)?;
        Ok(())
    }

    /// Returns a time that's no later than the first entry of an index, given the hint from before this transaction.
    fn updated_hint(&mut self, index: &str, hint: u64, now: u64) -> TransactionResult<u64> {
        // The hinted time has passed, so this transaction may have processed the first entries. Read the index to find
        // out.
        if hint <= now {
            return self.earliest_time(index);
        }

        let range = Range::under(&[index]);
        // Otherwise, only the earliest entry that this transaction added can change the hint. Removals are ignored,
        // because a hint that's too early costs one scan, but never misses anything.
        let added = self
            .index_delta
            .range(Entry(range.from)..Entry(range.to))
            .find(|(_, sign)| **sign > 0);
        Ok(added.map_or(hint, |(entry, _)| hint.min(entry_time(entry))))
    }
}

/// Reads the time from an entry, which consists of the index's name, the time, a table and a key. An unreadable time
/// counts as 0, which at worst makes a hint too early.
fn entry_time(entry: &Entry) -> u64 {
    entry.parts().get(1).and_then(|time| time.parse().ok()).unwrap_or(0)
}
