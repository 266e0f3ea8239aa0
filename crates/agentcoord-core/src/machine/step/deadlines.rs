//! Finds the items that are due, and tracks when the next one will be.

use super::{Step, StepResult};
use crate::table::{Entry, Range, index};
use crate::time::NEVER;

impl Step<'_> {
    /// Lists up to `limit` items to process: those that are due, followed by records that may be deleted.
    pub(crate) fn due_entries(&mut self, limit: usize) -> StepResult<Vec<Entry>> {
        let lease = (self.state.next_due <= self.now).then_some(self.now);
        let wall = (self.state.next_calendar <= self.wall).then_some(self.wall);

        let mut entries = Vec::new();
        // Old idempotency keys and replay slots come last, so that they never delay a lock, claim or session.
        for (name, time) in [("due", lease), ("cal", wall), ("idle", lease)] {
            if let Some(time) = time {
                entries.extend(self.scan(&index::until(name, time), limit - entries.len())?);
            }
        }
        Ok(entries)
    }

    /// Returns whether an entry found in the index is still there. Processing one item may resolve or move another, as
    /// ending a session does with its holdings' deadlines. If both were processed, one lost worker would count as two
    /// crashes.
    pub(crate) fn is_indexed(&self, entry: &Entry) -> bool {
        self.index_delta.get(entry).is_none_or(|sign| *sign >= 0)
    }

    /// Returns the earliest time in an index such as `due`, or [`NEVER`] if it's empty.
    pub(crate) fn earliest_time(&mut self, index: &str) -> StepResult<u64> {
        Ok(self.scan(&Range::under(&[index]), 1)?.first().map_or(NEVER, entry_time))
    }

    /// Keeps `next_due` and `next_calendar` at or below the first entries of their indexes.
    pub(super) fn update_deadline_hints(&mut self) -> StepResult<()> {
        let next_due = self.updated_hint("due", self.state.next_due, self.now)?;
        let next_idle = self.updated_hint("idle", self.state.next_due, self.now)?;

        self.state.next_due = next_due.min(next_idle);
        self.state.next_calendar = self.updated_hint("cal", self.state.next_calendar, self.wall)?;
        Ok(())
    }

    fn updated_hint(&mut self, index: &str, hint: u64, now: u64) -> StepResult<u64> {
        // The first entries may have been processed, so read the index.
        if hint <= now {
            return self.earliest_time(index);
        }

        let range = Range::under(&[index]);
        // Until then, only a new entry matters. A hint that's too early costs one scan, but never misses anything.
        let added = self
            .index_delta
            .range(Entry(range.from)..Entry(range.to))
            .find(|(_, sign)| **sign > 0);
        Ok(added.map_or(hint, |(entry, _)| hint.min(entry_time(entry))))
    }
}

fn entry_time(entry: &Entry) -> u64 {
    entry.parts().get(1).and_then(|time| time.parse().ok()).unwrap_or(0)
}
