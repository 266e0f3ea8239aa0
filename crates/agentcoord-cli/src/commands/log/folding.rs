//! Folds repeats of a refusal into one entry, whatever has happened between them.
//!
//! A refusal's event says how many times in a row that refusal had happened by then. For example, an agent that's
//! refused three times, tries something else, and is refused twice more leaves events with the counts 1, 2, 3, 1, 2.
//! The log reads them backward, as 2, 1, 3, 2, 1. A falling count is part of a series that has already been counted,
//! and any other count belongs to an earlier series. If both series ran into the same lock, they become one entry with
//! a count of 5.

use std::collections::HashMap;

use agentcoord::core::record::Event;
use agentcoord::monitoring::outcome::{Outcome, Record, Refusal};
use agentcoord_history::narration::Repeats;

use super::entry::Entry;

/// Collects entries, newest first.
#[derive(Debug, Default)]
pub(super) struct FoldedEntries {
    /// Each entry, and if it's about a refusal, how many refusals it stands for.
    entries: Vec<(Entry, Option<Repeats>)>,
    /// The entry that older repeats are folded into, for each agent and refusal.
    folds: HashMap<(String, Refusal), Fold>,
}

#[derive(Debug)]
struct Fold {
    /// The position of the entry that stands for the repeats.
    index: usize,
    /// The count in the oldest event so far.
    oldest_count: u32,
}

impl FoldedEntries {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds the entry for an event that's older than all the previous ones.
    pub(super) fn push_older(&mut self, event: &Event, entry: Entry) {
        let Some(Record {
            who,
            outcome: Outcome::Refused(refusal),
        }) = Record::from_event(event)
        else {
            self.entries.push((entry, None));
            return;
        };
        let repeats = Repeats::from_event(event);
        let is_by_lock = refusal.lock.is_some();
        let key = (who, refusal);

        match self.folds.get_mut(&key) {
            // The count is falling, so a newer event in the same series has already counted this one.
            Some(fold) if repeats.count < fold.oldest_count => fold.oldest_count = repeats.count,
            // This is an earlier series. The agent tried something else in between, but the same lock was in its way.
            Some(fold) if is_by_lock => {
                fold.oldest_count = repeats.count;
                if let Some((_, Some(total))) = self.entries.get_mut(fold.index) {
                    total.add(repeats);
                }
            }
            // This refusal is new, or nothing ties it to the later series, so it gets an entry of its own.
            _ => {
                let fold = Fold {
                    index: self.entries.len(),
                    oldest_count: repeats.count,
                };
                self.folds.insert(key, fold);
                self.entries.push((entry, Some(repeats)));
            }
        }
    }

    pub(super) fn into_entries(self) -> Vec<Entry> {
        let with_count = |(entry, repeats): (Entry, Option<Repeats>)| match repeats {
            Some(repeats) => Entry {
                what: format!("{}{repeats}", entry.what),
                times: Some(repeats.count),
                ..entry
            },
            None => entry,
        };
        self.entries.into_iter().map(with_count).collect()
    }
}
