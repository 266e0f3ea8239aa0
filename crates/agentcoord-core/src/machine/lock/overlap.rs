//! Finds overlapping paths with range lookups on the index.
//!
//! A file overlaps itself, the subtrees above it and the subtree with the same name. A subtree also overlaps everything
//! below it. This needs no storage beyond the entries that holders and waiters already have.

use std::collections::{BTreeSet, VecDeque};

use crate::limits;
use crate::lock::{LockMode, LockPath};
use crate::machine::step::{Ruled, Step};
use crate::table::{Entry, Range, pad};

/// The number of entries read at a time.
pub(super) const PAGE: usize = 16;

/// A place in the index that overlaps with a path.
pub(super) enum Spot {
    /// One path.
    At(String),
    /// All paths with this prefix.
    Below(String),
}

impl Spot {
    /// Lists the places that overlap a path, in index order. If no `subtrees` are held or waited for, there's nothing
    /// above it to check.
    pub(super) fn of(path: &LockPath, subtrees: bool) -> Vec<Self> {
        let text = path.as_str();
        if text.starts_with('@') {
            return vec![Self::At(text.to_owned())];
        }
        let file = text.trim_end_matches('/');
        if !subtrees && !path.is_subtree() {
            return vec![Self::At(file.to_owned())];
        }
        let mut spots: Vec<Self> = file
            .match_indices('/')
            .map(|(at, _)| Self::At(file[..=at].to_owned()))
            .collect();
        spots.push(Self::At(file.to_owned()));
        let subtree = format!("{file}/");
        spots.push(if path.is_subtree() {
            Self::Below(subtree)
        } else {
            Self::At(subtree)
        });
        spots
    }

    /// Returns this spot's range in an index whose entries consist of `prefix` followed by a path.
    pub(super) fn range(&self, prefix: &[&str]) -> Range {
        match self {
            Self::At(path) => Range::under(&[prefix, &[path.as_str()]].concat()),
            Self::Below(directory) => {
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
pub(super) fn holders(mode: LockMode) -> &'static [&'static str] {
    match mode {
        LockMode::Exclusive => &["h", "hs"],
        LockMode::Shared => &["h"],
    }
}

pub(super) fn waiters(mode: LockMode) -> &'static [&'static str] {
    match mode {
        LockMode::Exclusive => &["w", "ws"],
        LockMode::Shared => &["w"],
    }
}

pub(super) fn holders_and_waiters(mode: LockMode) -> &'static [&'static str] {
    match mode {
        LockMode::Exclusive => &["h", "hs", "w", "ws"],
        LockMode::Shared => &["h", "w"],
    }
}

/// A walk over the entries that overlap with some paths.
pub(super) struct Walk {
    /// The number of parts before the path.
    before: usize,
    ranges: VecDeque<Range>,
    kinds: &'static [&'static str],
    /// Waiters with this number or higher are skipped.
    seq: u64,
    page: VecDeque<Entry>,
    left: usize,
    /// Whether the walk stopped early because it was too long.
    pub(super) cut: bool,
}

pub(super) struct Met {
    pub(super) path: String,
    pub(super) holds: bool,
    pub(super) key: String,
}

impl Walk {
    pub(super) fn new(
        step: &Step<'_>,
        prefix: &[&str],
        paths: &[LockPath],
        kinds: &'static [&'static str],
        seq: u64,
    ) -> Self {
        let mut seen = BTreeSet::new();
        let subtrees = step.state.counts.subtrees > 0;
        let spots = paths
            .iter()
            .flat_map(|path| Spot::of(path, subtrees))
            .map(|spot| spot.range(prefix));
        // A request's paths may share subtrees, which only need to be searched once.
        let ranges = spots.filter(|r| seen.insert((r.from.clone(), r.to.clone()))).collect();
        Self {
            before: prefix.len(),
            ranges,
            kinds,
            seq,
            page: VecDeque::new(),
            left: limits::LOCK_ENTRIES,
            cut: false,
        }
    }

    pub(super) fn at_most(self, left: usize) -> Self {
        Self { left, ..self }
    }

    /// Returns the next entry of a relevant kind.
    pub(super) fn next(&mut self, step: &mut Step<'_>) -> Ruled<Option<Met>> {
        loop {
            let Some(entry) = self.page.pop_front() else {
                let Some(range) = self.ranges.front_mut() else {
                    return Ok(None);
                };
                if self.left == 0 {
                    self.cut = true;
                    return Ok(None);
                }
                let page = step.scan(range, PAGE)?;
                // An empty range costs a scan, so it counts as an entry.
                self.left -= page.len().max(1).min(self.left);
                match page.last() {
                    Some(last) if page.len() == PAGE => *range = range.clone().after(last),
                    _ => drop(self.ranges.pop_front()),
                }
                self.page = page.into();
                continue;
            };
            let parts = entry.parts();
            let (path, kind, number) = (parts[self.before], parts[self.before + 1], parts[self.before + 2]);
            let holds = kind.starts_with('h');
            if self.kinds.contains(&kind) && (holds || number < pad(self.seq).as_str()) {
                return Ok(Some(Met {
                    path: path.to_owned(),
                    holds,
                    key: entry.key().to_owned(),
                }));
            }
            // No more entries of this kind matter at this path, so move on.
            let beyond = Range::under(&parts[..self.before + 2]).to;
            self.page.retain(|e| e.0 >= beyond);
            // There may be thousands of waiters left here, so seek past them instead of reading them.
            if self.page.is_empty()
                && let Some(range) = self.ranges.front_mut()
                && range.from < beyond
                && entry.0 < range.from
                && beyond < range.to
            {
                range.from = beyond;
            }
        }
    }
}
