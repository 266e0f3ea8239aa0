//! Finds overlapping paths with range lookups on the index.
//!
//! A file overlaps itself, the subtrees above it and the subtree with the same name. A subtree also overlaps everything
//! below it. This needs no storage beyond the entries that holders and waiters already have.
//!
//! After a prefix that selects the index, each entry has a path, a kind, a number and a record's key. The kind is `h`
//! for an exclusive holder, `hs` for a shared one, `w` and `ws` for the corresponding waiters, and `f` for a request
//! that only waits for the path to become free. The number is a holder's lock ID, or a waiter's place in the queue.

use std::collections::{BTreeSet, VecDeque};

use crate::limits;
use crate::lock::{LockMode, LockPath};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::table::{Entry, Range, index, pad};

/// The number of entries read at a time.
pub(super) const PAGE_SIZE: usize = 16;

/// A part of the index that overlaps with a path.
pub(super) enum Region {
    /// One path.
    Exact(String),
    /// All paths with this prefix.
    Prefix(String),
}

impl Region {
    /// Lists the regions that overlap a path, in index order. If no subtrees are held or waited for, there's nothing
    /// above it to check.
    pub(super) fn overlapping(path: &LockPath, has_subtrees: bool) -> Vec<Self> {
        let text = path.as_str();
        if text.starts_with('@') {
            return vec![Self::Exact(text.to_owned())];
        }

        let file = text.trim_end_matches('/');
        if !has_subtrees && !path.is_subtree() {
            return vec![Self::Exact(file.to_owned())];
        }

        let mut regions: Vec<Self> = file
            .match_indices('/')
            .map(|(slash, _)| Self::Exact(file[..=slash].to_owned()))
            .collect();
        regions.push(Self::Exact(file.to_owned()));

        let subtree = format!("{file}/");
        regions.push(if path.is_subtree() {
            Self::Prefix(subtree)
        } else {
            Self::Exact(subtree)
        });
        regions
    }

    /// Returns this region's range in an index whose entries consist of `prefix` followed by a path.
    pub(super) fn range(&self, prefix: &[&str]) -> Range {
        match self {
            Self::Exact(path) => Range::under(&[prefix, &[path.as_str()]].concat()),
            Self::Prefix(directory) => {
                let from = Entry::of(&[prefix, &[directory.as_str()]].concat()).0;
                let mut to = from.clone();
                // The directory ends with a slash. All paths in it sort before the next character.
                if let Some(last) = to.last_mut() {
                    *last += 1;
                }
                Range { from, to }
            }
        }
    }
}

/// Lists the kinds of holder entries that conflict with a mode. A shared request doesn't conflict with shared locks.
pub(super) fn holder_kinds(mode: LockMode) -> &'static [&'static str] {
    match mode {
        LockMode::Exclusive => &["h", "hs"],
        LockMode::Shared => &["h"],
    }
}

pub(super) fn waiter_kinds(mode: LockMode) -> &'static [&'static str] {
    match mode {
        LockMode::Exclusive => &["w", "ws"],
        LockMode::Shared => &["w"],
    }
}

pub(super) fn conflicting_kinds(mode: LockMode) -> &'static [&'static str] {
    match mode {
        LockMode::Exclusive => &["h", "hs", "w", "ws"],
        LockMode::Shared => &["h", "w"],
    }
}

/// A scan of the index entries that overlap with some paths.
pub(super) struct OverlapScan {
    /// The number of parts before the path.
    prefix_len: usize,
    /// The parts of the index that haven't been read yet.
    ranges: VecDeque<Range>,
    /// The kinds of entry to return.
    kinds: &'static [&'static str],
    /// Waiters with this number or higher are skipped.
    seq: u64,
    /// The entries that have been read, but not yet examined.
    page: VecDeque<Entry>,
    /// How many more entries the scan may read.
    entries_left: usize,
    /// Whether the scan stopped early because it was too long.
    pub(super) is_truncated: bool,
}

/// The index entry of a holder or a waiter.
pub(super) struct Overlap {
    pub(super) path: String,
    pub(super) is_holder: bool,
    pub(super) key: String,
}

impl OverlapScan {
    /// Starts a scan of the index that `prefix` selects: `["path"]` for all holders and waiters, or `["held", owner]`
    /// for one owner's locks. It only returns waiters that are ahead of `seq` in the queue. Holders ignore `seq`.
    pub(super) fn new(
        txn: &Transaction<'_>,
        prefix: &[&str],
        paths: &[LockPath],
        kinds: &'static [&'static str],
        seq: u64,
    ) -> Self {
        let has_subtrees = txn.state.counts.subtrees > 0;
        let regions = paths.iter().flat_map(|path| Region::overlapping(path, has_subtrees));

        // A request's paths may share subtrees, which only need to be searched once.
        let mut seen = BTreeSet::new();
        let ranges = regions
            .map(|region| region.range(prefix))
            .filter(|range| seen.insert((range.from.clone(), range.to.clone())))
            .collect();

        Self {
            prefix_len: prefix.len(),
            ranges,
            kinds,
            seq,
            page: VecDeque::new(),
            entries_left: limits::LOCK_ENTRIES,
            is_truncated: false,
        }
    }

    pub(super) fn with_limit(self, entries_left: usize) -> Self {
        Self { entries_left, ..self }
    }

    /// Returns the next entry of a relevant kind.
    pub(super) fn next(&mut self, txn: &mut Transaction<'_>) -> TransactionResult<Option<Overlap>> {
        while let Some(entry) = self.next_entry(txn)? {
            let parts = entry.parts();
            let path = parts[self.prefix_len];
            let kind = parts[self.prefix_len + 1];
            let number = parts[self.prefix_len + 2];

            let is_holder = kind.starts_with('h');
            let is_ahead = || is_holder || number < pad(self.seq).as_str();
            if self.kinds.contains(&kind) && is_ahead() {
                return Ok(Some(Overlap {
                    path: path.to_owned(),
                    is_holder,
                    key: entry.key().to_owned(),
                }));
            }

            // The remaining entries with this path and kind have higher numbers, so they don't matter either.
            let end_of_kind = Range::under(&parts[..self.prefix_len + 2]).to;
            self.skip_ahead(&entry, end_of_kind);
        }
        Ok(None)
    }

    /// Returns the next entry of any kind, reading more pages as needed.
    fn next_entry(&mut self, txn: &mut Transaction<'_>) -> TransactionResult<Option<Entry>> {
        while self.page.is_empty() {
            let Some(range) = self.ranges.front_mut() else {
                return Ok(None);
            };
            if self.entries_left == 0 {
                self.is_truncated = true;
                return Ok(None);
            }

            let page = txn.scan(range, PAGE_SIZE)?;
            // An empty range costs a scan, so it counts as an entry.
            self.entries_left = self.entries_left.saturating_sub(page.len().max(1));
            match page.last() {
                // A full page means that the range may have more entries.
                Some(last) if page.len() == PAGE_SIZE => *range = range.clone().after(last),
                _ => drop(self.ranges.pop_front()),
            }
            self.page = page.into();
        }
        Ok(self.page.pop_front())
    }

    /// Skips the entries between `current`, which was just examined, and the position `target`.
    fn skip_ahead(&mut self, current: &Entry, target: Vec<u8>) {
        self.page.retain(|entry| entry.0 >= target);
        if !self.page.is_empty() {
            return;
        }

        // There may be thousands of waiters left to skip, so seek past them instead of reading them.
        let Some(range) = self.ranges.front_mut() else { return };
        let resumes_in_skipped_part = current.0 < range.from && range.from < target;
        if resumes_in_skipped_part && target < range.to {
            range.from = target;
        }
    }
}

/// Lists the index ranges of everything that may conflict with a path.
pub(crate) fn overlapping_ranges(path: &LockPath) -> Vec<Range> {
    Region::overlapping(path, true)
        .iter()
        .map(|region| region.range(&["path"]))
        .collect()
}

/// Lists index ranges that cover all the holders that may conflict with a path, but not the path's own wait queue.
pub(crate) fn overlapping_holder_ranges(path: &LockPath) -> Vec<Range> {
    let holders_at = |path: &str| Range {
        from: Range::under(&["path", path, "h"]).from,
        to: Range::under(&["path", path, "hs"]).to,
    };

    let mut ranges = Vec::new();
    for region in Region::overlapping(path, true) {
        match &region {
            Region::Exact(path) => ranges.push(holders_at(path)),
            Region::Prefix(directory) => {
                ranges.push(holders_at(directory));
                ranges.push(Range {
                    from: index::at_path(directory).to,
                    ..region.range(&["path"])
                });
            }
        }
    }
    ranges
}
