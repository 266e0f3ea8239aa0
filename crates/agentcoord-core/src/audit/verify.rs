//! Finds the first entry that differs from what was sealed, and names the kind of change. Pure: the caller provides
//! what is stored.

use std::fmt;

use super::chain::{Hash, Head};
use super::label;
use super::record::{AuditRecord, Extent};
use crate::words::words;

/// What is stored at one place of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The place.
    pub seq: u64,
    /// The entry.
    pub stored: Stored,
    /// Its seal; none when it is not sealed, or the seal is gone.
    pub seal: Option<Hash>,
    /// Its label; none when it is not sealed, or an earlier program has sealed a part of its run. Empty when the
    /// summary of the run hides the entry from searches.
    pub label: Option<String>,
}

/// What is stored where an entry should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// An entry, right or wrong.
    Entry(AuditRecord),
    /// Nothing.
    Nothing,
    /// Bytes that are no entry.
    Unreadable,
}

/// A head that was kept outside of the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    /// The head.
    pub head: Head,
    /// Where it was kept, for people.
    pub kept: String,
}

words! {
    /// What became of an entry.
    Tampering::word {
        /// Its text, its time or its label was changed.
        Edited = "edited",
        /// It is gone, though later ones are there.
        Dropped = "dropped",
        /// It stands at another place.
        Reordered = "reordered",
        /// Another entry stands at its place as well as at its own.
        Duplicated = "duplicated",
        /// Something that was never sealed stands at its place, and it has moved.
        Inserted = "inserted",
        /// The log ends before it.
        Truncated = "truncated",
        /// It and its seals fit each other, but not what was kept outside.
        Recomputed = "recomputed",
        /// Its seal is gone.
        Unsealed = "unsealed",
    }
}

/// The first bad entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its place. For [`Tampering::Recomputed`] the first place that no witness outside confirms.
    pub seq: u64,
    /// What became of it.
    pub what: Tampering,
    /// In a sentence.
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

/// Why a walk along the log has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The first bad entry, and all there is to say about it.
    Found(Finding),
    /// An entry that is not the one that was sealed here. What it is instead takes a [`Search`].
    Misfit(Box<Search>),
}

impl From<Finding> for Stop {
    fn from(finding: Finding) -> Self {
        Self::Found(finding)
    }
}

/// A walk along the log, from its first entry on.
#[derive(Debug)]
pub struct Verifier {
    extent: Extent,
    head: Head,
    /// The witnesses that are still to come, the next one last.
    witnesses: Vec<Witness>,
    /// The last place that a witness has confirmed.
    confirmed: u64,
    /// Heads that one host has kept over time.
    history: Vec<Head>,
    /// The last place where the log still agrees with this host.
    known: u64,
}

impl Verifier {
    /// Begins a walk along a log of this extent. Read the witnesses before the extent: a log only grows.
    #[must_use]
    pub fn new(extent: Extent, mut witnesses: Vec<Witness>) -> Self {
        witnesses.retain(|witness| witness.head.seq > 0);
        witnesses.sort_by_key(|witness| std::cmp::Reverse(witness.head.seq));
        Self {
            extent,
            head: Head::START,
            witnesses,
            confirmed: 0,
            history: Vec::new(),
            known: 0,
        }
    }

    /// Adds the heads that this host has kept over time. They confirm nothing, but when a witness is one of them and
    /// disagrees, they tell from where on.
    #[must_use]
    pub fn with_history(mut self, history: Vec<Head>) -> Self {
        self.history = history;
        self
    }

    /// Tells how far the walk has come; all up to here is right.
    #[must_use]
    pub fn head(&self) -> Head {
        self.head
    }

    /// Checks the places that follow, in order.
    ///
    /// # Errors
    /// What does not fit.
    pub fn check(&mut self, places: Vec<Place>) -> Result<(), Stop> {
        for Place {
            seq,
            stored,
            seal,
            label,
        } in places
        {
            let record = match stored {
                Stored::Entry(record) => record,
                Stored::Nothing => {
                    return Err(Finding::new(seq, Tampering::Dropped, "the entry is missing").into());
                }
                Stored::Unreadable => {
                    let why = "the stored entry cannot be read";
                    return Err(Finding::new(seq, Tampering::Edited, why).into());
                }
            };
            let next = self.head.then(record.at, &record.entry);
            match seal {
                Some(seal) if seal == next.hash => {}
                Some(seal) => return Err(Stop::Misfit(Box::new(Search::new(self.head, record, seal)))),
                None if seq <= self.extent.sealed => {
                    return Err(Finding::new(
                        seq,
                        Tampering::Unsealed,
                        "the entry was sealed, and its seal is missing",
                    )
                    .into());
                }
                None => {}
            }
            // The hashes do not cover labels.
            if label.is_some_and(|label| label != label::of(&record.entry)) {
                let why = "its label is that of another entry, so searches can miss it";
                return Err(Finding::new(seq, Tampering::Edited, why).into());
            }
            self.head = next;
            self.compare_witnesses()?;
        }
        Ok(())
    }

    /// Compares the head with the witnesses of this place. One that disagrees is enough.
    fn compare_witnesses(&mut self) -> Result<(), Finding> {
        let (mut is_confirmed, to) = (false, self.head.seq);
        if self.history.contains(&self.head) {
            self.known = to;
        }
        while let Some(witness) = self.witnesses.pop_if(|witness| witness.head.seq == to) {
            if witness.head != self.head {
                // When this host has kept the witness itself, its earlier heads narrow the place down. About a witness
                // from elsewhere they prove nothing.
                let known = if self.history.contains(&witness.head) {
                    self.known
                } else {
                    0
                };
                let from = self.confirmed.max(known) + 1;
                let why = format!(
                    "the log matches its seals, but entries {from} to {to} do not match the hash in {}",
                    witness.kept
                );
                return Err(Finding::new(from, Tampering::Recomputed, why));
            }
            is_confirmed = true;
        }
        if is_confirmed {
            self.confirmed = to;
        }
        Ok(())
    }

    /// Ends the walk after the last entry.
    ///
    /// # Errors
    /// The first entry beyond, when there should be more.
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

/// A search through the whole log for the origin of an entry, and for the entry that belongs at its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    before: Head,
    record: AuditRecord,
    seal: Hash,
    /// The hash before the place that is looked at next; none after a gap in the seals.
    previous: Option<Hash>,
    /// Where the entry belongs, and whether it stands there too.
    own_place: Option<(u64, bool)>,
    /// Where the entry stands that belongs here.
    expected_at: Option<u64>,
}

impl Search {
    fn new(before: Head, record: AuditRecord, seal: Hash) -> Self {
        Self {
            before,
            record,
            seal,
            previous: Some(Hash::ZERO),
            own_place: None,
            expected_at: None,
        }
    }

    /// Names the place in question, which is the first one after the part that is right.
    #[must_use]
    pub fn seq(&self) -> u64 {
        self.before.seq + 1
    }

    /// Looks at the places that follow, from the first one on.
    pub fn look(&mut self, places: Vec<Place>) {
        for Place { seq, stored, seal, .. } in places {
            let previous = std::mem::replace(&mut self.previous, seal);
            let belongs = |previous: Hash| Some(previous.then(seq, self.record.at, &self.record.entry)) == seal;
            let Stored::Entry(there) = stored else { continue };
            if previous.is_some_and(belongs) {
                self.own_place = Some((seq, there == self.record));
            }
            // The seal shows which entry belongs here, so that entry is found wherever it stands.
            if seq != self.seq() && self.before.then(there.at, &there.entry).hash == self.seal {
                self.expected_at = Some(seq);
            }
        }
    }

    /// Concludes what became of the entry, after all places were looked at.
    #[must_use]
    pub fn conclude(self) -> Finding {
        let seq = self.seq();
        let (what, why) = match (self.own_place, self.expected_at) {
            // The walk has confirmed all earlier places, so the entry at its own place is the original.
            (Some((own, _)), _) if own < seq => (
                Tampering::Duplicated,
                format!("there is a copy of entry {own} in this place"),
            ),
            (Some((own, true)), _) => (
                Tampering::Duplicated,
                format!("there is a copy of entry {own} in this place"),
            ),
            (Some((own, _)), Some(at)) => (
                Tampering::Reordered,
                format!("entry {own} is in this place, and this entry is in place {at}"),
            ),
            (Some((own, _)), None) => (
                Tampering::Dropped,
                format!("this entry is missing from the log; entry {own} is in its place"),
            ),
            (None, Some(at)) => (
                Tampering::Inserted,
                format!("an entry that was never sealed is in this place; this entry is in place {at}"),
            ),
            (None, None) => (
                Tampering::Edited,
                "the text or time of the entry differs from what was sealed".to_owned(),
            ),
        };
        Finding::new(seq, what, why)
    }
}
