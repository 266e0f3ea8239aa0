//! Finds the items that are due, and tracks when the next one will be.

use super::{Ruled, Step};
use crate::table::{Entry, Range, index};
use crate::time::NEVER;

impl Step<'_> {
    /// Lists up to `limit` items to process: those that are due, followed by records that may be deleted.
    pub(crate) fn due(&mut self, limit: usize) -> Ruled<Vec<Entry>> {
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
        self.delta.get(entry).is_none_or(|sign| *sign >= 0)
    }

    /// Returns the earliest time in an index such as `due`, or [`NEVER`] if it's empty.
    pub(crate) fn first_time(&mut self, index: &str) -> Ruled<u64> {
        Ok(self.scan(&Range::under(&[index]), 1)?.first().map_or(NEVER, time_of))
    }

    /// Keeps `next_due` and `next_calendar` at or below the first entries of their indexes.
    pub(super) fn move_hints(&mut self) -> Ruled<()> {
        let due = self.state.next_due;
        self.state.next_due = self
            .moved("due", due, self.now)?
            .min(self.moved("idle", due, self.now)?);
        self.state.next_calendar = self.moved("cal", self.state.next_calendar, self.wall)?;
        Ok(())
    }

    fn moved(&mut self, index: &str, hint: u64, now: u64) -> Ruled<u64> {
        // The first entries may have been processed, so read the index.
        if hint <= now {
            return self.first_time(index);
        }
        let range = Range::under(&[index]);
        // Until then, only a new entry matters. A hint that's too early costs one scan, but never misses anything.
        let added = self
            .delta
            .range(Entry(range.from)..Entry(range.to))
            .find(|(_, sign)| **sign > 0);
        Ok(added.map_or(hint, |(entry, _)| hint.min(time_of(entry))))
    }
}

fn time_of(entry: &Entry) -> u64 {
    entry.parts().get(1).and_then(|time| time.parse().ok()).unwrap_or(0)
}
