//! The persisted schema. Records, the shared state and events are stored as MessagePack arrays of their fields, in
//! order. Values nested inside a field, such as an approval's votes, use named fields.
//!
//! The Lua scripts write the same formats, and the differential test compares the two. CONTRIBUTING.md says how to change
//! them.

use serde::{Deserialize, Serialize};

pub use crate::agent::{AgentRecord, PulseRecord, SessionRecord};
pub use crate::approval::ApprovalRecord;
pub use crate::audit::{AuditRecord, SealRecord};
pub use crate::board::{InboxRecord, MessageRecord, ThreadRecord};
use crate::error::Result;
pub use crate::history::PrunedImport;
use crate::ids::{Csn, Epoch, Id, RequestNo, Token};
pub use crate::lock::{HandoverRecord, LockRecord, LockTicketRecord};
use crate::op::{Actor, decode, encode_compact};
pub use crate::request::{ClientRecord, KeyRecord, RingRecord};
use crate::table::Table;
pub use crate::table::{Counts, Shape};
pub use crate::task::{DependencyRecord, FailedAttemptRecord, Group, TaskRecord, TaskTicketRecord};
use crate::time::{LeaseClock, LeaseMs, NEVER, Reading, WallMs};
pub use crate::workflow::{LetterRecord, StepRecord, WaitRecord};

/// The schema version, which is stored in the namespace's meta record and in the SQLite database's header. Data with a
/// lower number has to be [converted](crate::formats) before it's used.
pub const SCHEMA: u32 = 3;

/// Passes every table's record type to a macro.
macro_rules! with_all_records {
    ($then:ident) => {
        $then!(
            $crate::record::AgentRecord,
            $crate::record::SessionRecord,
            $crate::record::PulseRecord,
            $crate::record::LockRecord,
            $crate::record::LockTicketRecord,
            $crate::record::HandoverRecord,
            $crate::record::TaskRecord,
            $crate::record::TaskTicketRecord,
            $crate::record::FailedAttemptRecord,
            $crate::record::DependencyRecord,
            $crate::record::Group,
            $crate::record::StepRecord,
            $crate::record::LetterRecord,
            $crate::record::WaitRecord,
            $crate::record::PrunedImport,
            $crate::record::ThreadRecord,
            $crate::record::MessageRecord,
            $crate::record::ApprovalRecord,
            $crate::record::AuditRecord,
            $crate::record::SealRecord,
            $crate::record::KeyRecord,
            $crate::record::ClientRecord,
            $crate::record::RingRecord,
            $crate::record::InboxRecord,
        )
    };
}
pub(crate) use with_all_records;

/// A namespace's small piece of shared state. `counts`, `next_due` and `next_calendar` are derived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The last event's commit sequence number.
    pub csn: Csn,
    /// The last fencing token.
    pub token: Token,
    /// The last sequence number given to a ticket, task, thread or approval. It determines their order.
    pub seq: u64,
    /// The last audit sequence number.
    pub audit: u64,
    /// The number of sealed audit entries.
    pub sealed: u64,
    /// The lease clock.
    pub clock: LeaseClock,
    /// No `due` or `idle` entry is earlier than this.
    pub next_due: LeaseMs,
    /// No `cal` entry is earlier than this.
    pub next_calendar: WallMs,
    /// See [`Counts`].
    pub counts: Counts,
}

impl Default for State {
    fn default() -> Self {
        Self {
            csn: Csn(0),
            token: Token(0),
            seq: 0,
            audit: 0,
            sealed: 0,
            clock: LeaseClock::default(),
            next_due: NEVER,
            next_calendar: NEVER,
            counts: Counts::default(),
        }
    }
}

impl State {
    /// Encodes the state as it's stored.
    #[doc(hidden)]
    pub fn encode(&self) -> Result<Vec<u8>> {
        encode_compact(self)
    }

    /// The inverse of [`State::encode`]. `what` identifies the state in error messages.
    #[doc(hidden)]
    pub fn decode(bytes: &[u8], what: &str) -> Result<Self> {
        decode(bytes, what)
    }

    /// Advances the lease clock and the last token to a new clock reading. Every transaction starts by calling this.
    ///
    /// Tokens also advance with the time between two epochs, even though the lease clock is paused then.
    pub fn advance(&mut self, reading: &Reading, epoch: Epoch) {
        // A backend that was rolled back may have lost every token from the last epoch, so count from at least that
        // epoch's first token.
        self.token = self
            .token
            .max(Token::first(self.clock.epoch))
            .after(self.clock.passed(reading));
        self.clock = self.clock.at(reading, epoch);
    }
}

/// A committed mutation: its request, its actor and the new version of every record it changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its position in the log.
    pub csn: Csn,
    /// The backend's wall time.
    pub at: WallMs,
    /// The calling process.
    pub client: Id,
    /// The client's request number.
    pub request: RequestNo,
    /// The actor.
    pub actor: Actor,
    /// `noun/verb`.
    pub verb: String,
    /// The topics that this event wakes up. See [`Channel`](crate::engine::Channel).
    pub wakes: Vec<String>,
    /// The records that changed.
    pub images: Vec<Image>,
    /// The names of the blobs that were stored. Their contents aren't copied into the log.
    #[serde(default)]
    pub texts: Vec<String>,
    /// The names of the blobs that were deleted.
    #[serde(default)]
    pub gone: Vec<String>,
}

/// A record that an event changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// Its table.
    pub table: Table,
    /// Its key.
    pub key: String,
    /// The encoded record after the change, or empty if it was deleted.
    #[serde(with = "serde_bytes")]
    pub record: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_tolerates_extra_and_missing_optional_fields() {
        let failed_attempt = |name| FailedAttemptRecord {
            at: 7,
            attempt: 2,
            reason: "no luck".into(),
            crashed: None,
            agent: None,
            name,
            is_timeout: None,
        };
        let read = |fields: &[u8], length| {
            let bytes = [&crate::table::array_header(length), fields].concat();
            crate::op::decode::<FailedAttemptRecord>(&bytes, "failed_attempt")
        };

        let stored = failed_attempt(Some("ada".into())).stored().expect("encodes");
        let fields = &stored[1..];
        assert_eq!(
            read(&[fields, b"\x81\xa3new\x01"].concat(), 8).expect("one more"),
            failed_attempt(Some("ada".into()))
        );

        let shorter = &fields[..fields.len() - b"\xa3ada\xc0".len()];
        assert_eq!(read(shorter, 5).expect("two less"), failed_attempt(None));
        assert!(read(&fields[..2], 2).is_err(), "the reason is required");
    }

    #[test]
    fn rare_fields_take_no_room_unless_they_are_present() {
        let plain = TaskRecord::default();
        let noted = TaskRecord {
            note: Some("hi".into()),
            superseded_by: Some("3225ab01".into()),
            ..TaskRecord::default()
        };

        let [plain_bytes, noted_bytes] = [&plain, &noted].map(|task| task.stored().expect("encodes"));
        // One header, and a number and a header for each field.
        assert_eq!(noted_bytes.len() - plain_bytes.len(), 5 + "hi3225ab01".len());
        assert_eq!(decode::<TaskRecord>(&noted_bytes, "task").expect("decodes"), noted);
        assert_eq!(decode::<TaskRecord>(&plain_bytes, "task").expect("decodes"), plain);
    }
}
