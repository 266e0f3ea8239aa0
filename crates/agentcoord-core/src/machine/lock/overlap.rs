//! Overlapping paths, found by range lookup over the index.
//!
//! A file overlaps with itself and with the subtrees above it (and with the subtree of its own name); a subtree also
//! with everything below it. Nothing is stored for this but the entries that holders and waiters have anyway.

use std::collections::{BTreeSet, VecDeque};

use crate::limits;
use crate::lock::{LockMode, LockPath};
use crate::machine::step::{Ruled, Step};
use crate::table::{Entry, Range, pad};

/// Entries read at once.
pub(super) const PAGE: usize = 16;

/// A place in the index that overlaps with a path.
pub(super) enum Spot {
    /// One path.
    At(String),
    /// All paths that begin so.
    Below(String),
}

impl Spot {
    /// Lists the places that overlap with a path, in the order of the index. While no `subtrees` are held or waited
    /// for, there are none above it.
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

    /// Gives the range of the entries here, in an index with entries that begin with `prefix` and then name a path.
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

/// Lists the kinds of index entries of holders that conflict with a mode: a shared request passes shared locks.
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
    /// Parts before the path.
    before: usize,
    ranges: VecDeque<Range>,
    kinds: &'static [&'static str],
    /// Waiters from this number on are passed over.
    seq: u64,
    page: VecDeque<Entry>,
    left: usize,
    /// True when the walk ended before its end because it was too long.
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
        // Paths of one request can lie in the same subtrees, which are searched once.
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

    /// Finds the next entry of a kind that counts.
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
            // Nothing of this kind counts any more at this path: on to the next.
            let beyond = Range::under(&parts[..self.before + 2]).to;
            self.page.retain(|e| e.0 >= beyond);
            // Thousands of waiters may be left here. They are jumped over instead of read.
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
