//! Collects the invalid lines or issues of a source, so that one error can report them all.

use std::fmt;

/// The most problems that an error spells out. The rest are only counted.
pub(crate) const MAX_LISTED_PROBLEMS: usize = 20;

/// What a source consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// JSON lines, identified by their line numbers.
    Line,
    /// GitHub issues, identified by their issue numbers.
    Issue,
}

impl fmt::Display for EntryKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Line => "line",
            Self::Issue => "issue",
        })
    }
}

/// A line or issue that can't be imported.
#[derive(Debug)]
pub struct InvalidEntry {
    /// The line or issue number.
    pub number: usize,
    /// What's wrong with it.
    pub reason: String,
}

/// The invalid entries of a source: how many there are, and what's wrong with the first few.
#[derive(Debug)]
pub struct InvalidEntries {
    kind: EntryKind,
    count: usize,
    listed: Vec<InvalidEntry>,
}

impl InvalidEntries {
    pub(crate) fn new(kind: EntryKind) -> Self {
        Self {
            kind,
            count: 0,
            listed: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, number: usize, reason: impl fmt::Display) {
        self.count += 1;

        // The checks run one after another, so entries don't arrive in order.
        let position = self.listed.partition_point(|entry| entry.number <= number);
        if position < MAX_LISTED_PROBLEMS {
            let reason = reason.to_string();
            self.listed.insert(position, InvalidEntry { number, reason });
            self.listed.truncate(MAX_LISTED_PROBLEMS);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether the entries are lines or issues.
    pub fn kind(&self) -> EntryKind {
        self.kind
    }

    /// The number of invalid entries, including those that aren't listed.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The entries with the lowest numbers, in order.
    pub fn listed(&self) -> &[InvalidEntry] {
        &self.listed
    }

    /// The number of entries that were only counted.
    pub fn unlisted_count(&self) -> usize {
        self.count - self.listed.len()
    }
}

impl fmt::Display for InvalidEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => write!(f, "1 {} is invalid", self.kind),
            count => write!(f, "{count} {}s are invalid", self.kind),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_numbers_are_listed_in_order_and_the_rest_are_counted() {
        let mut entries = InvalidEntries::new(EntryKind::Line);
        for number in (1..=25).rev() {
            entries.add(number, "wrong");
        }

        let numbers: Vec<usize> = entries.listed().iter().map(|entry| entry.number).collect();
        assert_eq!(numbers, Vec::from_iter(1..=20));
        assert_eq!(entries.unlisted_count(), 5);
        assert_eq!(entries.to_string(), "25 lines are invalid");
    }
}
