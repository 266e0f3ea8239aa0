//! Outcomes: things that happened without changing any coordination state, such as a refused edit or a landing.
//!
//! The backend treats an outcome as opaque text. It keeps only the latest one for each subject, in a [`KeyRecord`] that
//! expires, and the event that wrote the record is the lasting trace. Every release can store, copy and expire those
//! records, so old and new versions can share a workspace.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::key_table::KeyKind;
use crate::op::{Verb, decode};
use crate::record::{Event, KeyRecord};
use crate::table::Table;
use crate::time::LeaseMs;
use crate::{check, limits};

/// Adds a note to the event log, for example about a blocked edit or a landing.
///
/// Any actor may send it, even a session that has ended, and it doesn't count as progress.
///
/// # Behavior
/// - `outcome_is_logged_and_remembered_for_a_while`.
/// - `repeats_of_a_folded_outcome_are_bounded`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOutcome {
    /// What the outcome is about, such as one agent's refusals. It replaces the previous outcome for this subject.
    pub subject: String,
    /// The encoded outcome.
    pub text: String,
    /// Whether to stop logging once the same text has been recorded [`OUTCOME_REPEATS`](limits::OUTCOME_REPEATS) times
    /// in a row, so that an agent in a retry loop can't push everything else out of the log.
    pub fold: bool,
}

impl Verb for RecordOutcome {
    const NAME: &'static str = "history/record";
    type Reply = OutcomeRecorded;

    fn validate(&self) -> Result<()> {
        check::nonblank_text("subject", &self.subject, limits::TITLE_BYTES)?;
        check::range(
            "the length of text",
            self.text.len() as u64,
            1,
            limits::OUTCOME_BYTES as u64,
        )
    }
}

/// The reply to [`RecordOutcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeRecorded {
    /// How many times in a row this text has been logged for the subject.
    pub count: u32,
}

/// The latest outcome for a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredOutcome {
    /// The encoded outcome.
    pub text: String,
    /// How many times in a row it has been logged.
    pub count: u32,
    /// When it was last logged, on the lease clock.
    pub logged_at: LeaseMs,
}

impl StoredOutcome {
    /// Returns the outcome that an event recorded, if any.
    #[must_use]
    pub fn from_event(event: &Event) -> Option<Self> {
        let prefix = KeyKind::Outcome.prefix();
        // The same transaction may have deleted other outcomes that had expired.
        let image = event
            .images
            .iter()
            .find(|image| image.table == Table::Key && image.key.starts_with(prefix) && !image.record.is_empty())?;

        decode(&image.record, "outcome").ok().map(Self::from_record)
    }

    pub(crate) fn record_key(subject: &str) -> String {
        KeyKind::Outcome.key(subject)
    }

    /// Returns whether the outcome is too old for a new one to count as a repeat.
    pub(crate) fn is_expired(&self, now: LeaseMs) -> bool {
        self.expires_at() <= now
    }

    fn expires_at(&self) -> LeaseMs {
        self.logged_at + limits::OUTCOME_TTL
    }
}

/// The stored form. An outcome borrows the record of an idempotency key, whose field names don't fit it:
///
/// | `KeyRecord` | Holds |
/// |---|---|
/// | `key` | the text |
/// | `digest` | the count, in decimal |
/// | `expires` | `logged_at` plus [`OUTCOME_TTL`](limits::OUTCOME_TTL) |
///
/// No other Rust code depends on this layout. `lua/history/record.lua` writes the same one.
impl StoredOutcome {
    pub(crate) fn from_record(record: KeyRecord) -> Self {
        Self {
            text: record.key,
            count: record.digest.parse().unwrap_or_default(),
            logged_at: record.expires.saturating_sub(limits::OUTCOME_TTL),
        }
    }

    pub(crate) fn into_record(self) -> KeyRecord {
        KeyRecord {
            expires: self.expires_at(),
            digest: self.count.to_string(),
            key: self.text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Shape;

    fn outcome() -> StoredOutcome {
        StoredOutcome {
            text: "denied".into(),
            count: 12,
            logged_at: 1_000,
        }
    }

    #[test]
    fn stored_bytes_are_stable() {
        let bytes = outcome().into_record().stored().expect("encodes");
        assert_eq!(bytes, b"\x93\xa6denied\xa212\xce\x00\x36\xf2\x68");

        let record = decode(&bytes, "outcome").expect("decodes");
        assert_eq!(StoredOutcome::from_record(record), outcome());
    }

    #[test]
    fn outcome_expires_with_its_record() {
        let expires = outcome().into_record().expires;

        assert!(!outcome().is_expired(expires - 1));
        assert!(outcome().is_expired(expires));
    }
}
