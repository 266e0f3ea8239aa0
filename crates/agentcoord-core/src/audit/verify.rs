//! Finds the first entry that differs from what was sealed, and identifies the kind of tampering. This module does no
//! I/O, so the caller supplies the stored data.

use std::fmt;

use super::chain::{Hash, Head};
use super::label;
use super::record::{AuditRecord, Extent};
use crate::string_enum::string_enum;

/// What's stored at one position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The position.
    pub seq: u64,
    /// The entry.
    pub stored: Stored,
    /// Its seal, or `None` if it hasn't been sealed or the seal is missing.
    pub seal: Option<Hash>,
    /// Its label, or `None` if it hasn't been sealed or an older release sealed part of its run. The label is empty if
    /// the run's summary would hide the entry from searches.
    pub label: Option<String>,
}

/// What was found where an entry should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// An entry, which may or may not be the right one.
    Entry(AuditRecord),
    /// Nothing.
    Nothing,
    /// Bytes that can't be decoded as an entry.
    Unreadable,
}

/// A head that was saved outside the backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    /// The head.
    pub head: Head,
    /// A human-readable description of where it was saved.
    pub kept: String,
}

string_enum! {
    /// What happened to an entry.
    Tampering::word {
        /// Its text, time or label was changed.
        Edited = "edited",
        /// It's missing, although later entries exist.
        Dropped = "dropped",
        /// It was moved to a different position.
        Reordered = "reordered",
        /// Its position holds a copy of another entry.
        Duplicated = "duplicated",
        /// An entry that was never sealed has taken its position, displacing it.
        Inserted = "inserted",
        /// The log ends before it.
        Truncated = "truncated",
        /// It matches its seals, but not the hash that was saved outside the backend.
        Recomputed = "recomputed",
        /// Its seal is missing.
        Unsealed = "unsealed",
    }
}

/// The first bad entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its position. For [`Tampering::Recomputed`], this is the first position that no external witness confirms.
    pub seq: u64,
    /// What happened to it.
    pub what: Tampering,
    /// A human-readable explanation.
    pub why: String,
}

impl Finding {
    fn new(seq: u64, what: Tampering, why: impl Into<String>) -> Self {
        Self {
            seq,
            what,
            why: why.into(),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} ({}): {}", self.seq, self.what.word(), self.why)
    }
}

/// Why verification stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The first bad entry was found and fully diagnosed.
    Found(Finding),
    /// An entry doesn't match its seal, and it takes a [`Search`] to find out why.
    Misfit(Box<Search>),
}

impl From<Finding> for Stop {
    fn from(finding: Finding) -> Self {
        Self::Found(finding)
    }
}

/// Verifies the log in order, starting from the first entry.
#[derive(Debug)]
pub struct Verifier {
    extent: Extent,
    head: Head,
    /// The witnesses that haven't been reached yet, in reverse order.
    witnesses: Vec<Witness>,
    /// The last position that a witness confirmed.
    last_confirmed: u64,
    /// The heads that this host has saved over time.
    history: Vec<Head>,
    /// The last position at which the log matches this host's history.
    last_in_history: u64,
}

impl Verifier {
    /// Starts verifying a log of the given extent. Read the witnesses before the extent, so that a growing log doesn't
    /// look truncated.
    #[must_use]
    pub fn new(extent: Extent, mut witnesses: Vec<Witness>) -> Self {
        witnesses.retain(|witness| witness.head.seq > 0);
        witnesses.sort_by_cached_key(|witness| std::cmp::Reverse(witness.head.seq));
        Self {
            extent,
            head: Head::START,
            witnesses,
            last_confirmed: 0,
            history: Vec::new(),
            last_in_history: 0,
        }
    }

    /// Adds the heads that this host has saved over time. They don't confirm anything on their own, but if a mismatched
    /// witness is one of them, they narrow down where the log diverged.
    #[must_use]
    pub fn with_history(mut self, history: Vec<Head>) -> Self {
        self.history = history;
        self
    }

    /// Returns how far verification has gotten. Everything up to this point is valid.
    #[must_use]
    pub fn head(&self) -> Head {
        self.head
    }

    /// Checks the next positions, in order.
    ///
    /// # Errors
    /// Returns the first mismatch.
    pub fn check(&mut self, places: Vec<Place>) -> Result<(), Stop> {
        places.into_iter().try_for_each(|place| self.check_entry(place))
    }

    fn check_entry(&mut self, place: Place) -> Result<(), Stop> {
        let found = |what, why: &str| Err(Finding::new(place.seq, what, why).into());
        let record = match place.stored {
            Stored::Entry(record) => record,
            Stored::Nothing => return found(Tampering::Dropped, "the entry is missing"),
            Stored::Unreadable => return found(Tampering::Edited, "the stored entry cannot be read"),
        };

        let next = self.head.then(record.at, &record.entry);
        match place.seal {
            Some(seal) if seal == next.hash => {}
            Some(seal) => return Err(Stop::Misfit(Box::new(Search::new(self.head, record, seal)))),
            None if place.seq <= self.extent.sealed => {
                return found(Tampering::Unsealed, "the entry was sealed, but its seal is missing");
            }
            // The entry was appended after the last seal.
            None => {}
        }

        // The hashes don't cover labels, so check those separately.
        if place
            .label
            .is_some_and(|label| label != label::for_entry(&record.entry))
        {
            let why = "the entry's label does not match its content, so searches can miss it";
            return found(Tampering::Edited, why);
        }

        self.head = next;
        Ok(self.compare_witnesses()?)
    }

    /// Compares the head with the witnesses for this position. A single mismatch fails verification.
    fn compare_witnesses(&mut self) -> Result<(), Finding> {
        let seq = self.head.seq;
        if self.history.contains(&self.head) {
            self.last_in_history = seq;
        }

        // Several witnesses can have the same position, which is only confirmed if they all agree.
        let mut is_confirmed = false;
        while let Some(witness) = self.witnesses.pop_if(|witness| witness.head.seq == seq) {
            if witness.head != self.head {
                return Err(self.diagnose_mismatch(&witness));
            }
            is_confirmed = true;
        }

        if is_confirmed {
            self.last_confirmed = seq;
        }
        Ok(())
    }

    /// Works out which entries may have been rewritten, given a witness that disagrees with the head.
    fn diagnose_mismatch(&self, witness: &Witness) -> Finding {
        // If this host saved the witness itself, its earlier heads narrow down the position. They prove nothing about a
        // witness from elsewhere.
        let last_trusted = if self.history.contains(&witness.head) {
            self.last_confirmed.max(self.last_in_history)
        } else {
            self.last_confirmed
        };

        let from = last_trusted + 1;
        let to = self.head.seq;
        let why = format!(
            "the log matches its seals, but entries {from} to {to} do not match the hash in {}",
            witness.kept
        );
        Finding::new(from, Tampering::Recomputed, why)
    }

    /// Finishes verification after the last entry.
    ///
    /// # Errors
    /// Returns the first missing entry if the log should be longer.
    pub fn end(mut self) -> Result<Head, Finding> {
        let Extent { entries, sealed } = self.extent;
        if let Some(witness) = self.witnesses.pop() {
            let why = format!(
                "{} has the hash of entry {}, but the log ends at {entries}",
                witness.kept, witness.head.seq
            );
            return Err(Finding::new(entries + 1, Tampering::Truncated, why));
        }

        if sealed > entries {
            let why = format!("{sealed} entries were sealed, but the log ends at {entries}");
            return Err(Finding::new(entries + 1, Tampering::Truncated, why));
        }
        Ok(self.head)
    }
}

/// Searches the whole log to find where a mismatched entry came from, and where the expected entry went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The end of the verified part of the log, just before the mismatch.
    before: Head,
    /// The mismatched entry.
    record: AuditRecord,
    /// The seal at the position of the mismatch, which belongs to the expected entry.
    seal: Hash,
    /// The hash preceding the next position to examine, or `None` after a gap in the seals.
    previous: Option<Hash>,
    /// Where the mismatched entry belongs, or `None` if no seal matches it.
    origin: Option<Origin>,
    /// Where the expected entry was found.
    expected_at: Option<u64>,
}

/// The position at which a mismatched entry was sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Origin {
    seq: u64,
    /// Whether the entry is stored at that position too.
    is_still_there: bool,
}

impl Search {
    fn new(before: Head, record: AuditRecord, seal: Hash) -> Self {
        Self {
            before,
            record,
            seal,
            previous: Some(Hash::ZERO),
            origin: None,
            expected_at: None,
        }
    }

    /// Returns the position of the mismatch, which is the first one after the verified part of the log.
    #[must_use]
    pub fn seq(&self) -> u64 {
        self.before.seq + 1
    }

    /// Examines the next positions. The first call must start at the beginning of the log.
    pub fn examine(&mut self, places: Vec<Place>) {
        for Place { seq, stored, seal, .. } in places {
            let previous = std::mem::replace(&mut self.previous, seal);
            let Stored::Entry(other) = stored else { continue };

            // The mismatched entry belongs here if hashing it at this position reproduces this position's seal.
            if let Some(previous) = previous
                && seal == Some(previous.then(seq, self.record.at, &self.record.entry))
            {
                self.origin = Some(Origin {
                    seq,
                    is_still_there: other == self.record,
                });
            }

            // The seal identifies the entry that belongs here, so we can recognize it wherever it ended up.
            if seq != self.seq() && self.before.then(other.at, &other.entry).hash == self.seal {
                self.expected_at = Some(seq);
            }
        }
    }

    /// Determines what happened to the entry. Call this once every position has been examined.
    #[must_use]
    pub fn conclude(self) -> Finding {
        let seq = self.seq();
        let (what, why) = match (self.origin, self.expected_at) {
            // All earlier positions have been verified, so the earlier copy is the original.
            (Some(origin), _) if origin.seq < seq || origin.is_still_there => (
                Tampering::Duplicated,
                format!("this position holds a copy of entry {}", origin.seq),
            ),
            (Some(origin), Some(at)) => (
                Tampering::Reordered,
                format!(
                    "this entry was moved to position {at}, and entry {} is in its place",
                    origin.seq
                ),
            ),
            (Some(origin), None) => (
                Tampering::Dropped,
                format!(
                    "this entry is missing from the log; entry {} is in its place",
                    origin.seq
                ),
            ),
            (None, Some(at)) => (
                Tampering::Inserted,
                format!("this entry was moved to position {at}, and an entry that was never sealed is in its place"),
            ),
            (None, None) => (
                Tampering::Edited,
                "the text or time of the entry differs from what was sealed".to_owned(),
            ),
        };

        Finding::new(seq, what, why)
    }
}
