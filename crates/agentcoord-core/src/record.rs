//! The persisted schema: records, the state and events, as MessagePack arrays of their fields in order. What is inside of a
//! field, like the votes of an approval, has named fields.
//!
//! Changing it: fields are only added, at the end, optional, with the meaning of their absence documented. Old writers meet new
//! data during an upgrade: a field that an old script drops when it rewrites a record must be harmless to lose, else
//! raise [`SCHEMA`], which keeps old clients out. Both dialects write these forms, so a change here is a change in
//! `lua/` too; the differential test compares them.

use serde::{Deserialize, Serialize};

pub use crate::agent::{AgentRecord, PulseRecord, SessionRecord};
pub use crate::approval::ApprovalRecord;
pub use crate::audit::{AuditRecord, SealRecord};
pub use crate::board::{InboxRecord, MessageRecord, ThreadRecord};
use crate::ids::{Csn, Epoch, Id, RequestNo, Token};
pub use crate::lock::{HandoverRecord, LockRecord, LockTicketRecord};
use crate::op::Actor;
pub use crate::request::{ClientRecord, KeyRecord, RingRecord};
use crate::table::Table;
pub use crate::table::{Counts, Shape};
pub use crate::task::{DependencyRecord, FailedAttemptRecord, TaskRecord, TaskTicketRecord};
use crate::time::{LeaseClock, LeaseMs, NEVER, Reading, WallMs};

/// Version of the schema; kept in the namespace's meta record and in the file engine's header.
pub const SCHEMA: u32 = 1;

/// The same schema in a store that was converted from the first released format. Programs of that release refuse this
/// number; they would take [`SCHEMA`] for their own.
pub const SCHEMA_AFTER_FIRST: u32 = 2;

/// Passes the records of all tables to a macro.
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

/// The small shared state of a namespace. `counts`, `next_due` and `next_calendar` are derived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Commit sequence number of the last event.
    pub csn: Csn,
    /// The last fencing token.
    pub token: Token,
    /// Last number given to a ticket, task, thread or approval; their order.
    pub seq: u64,
    /// Last audit sequence number.
    pub audit: u64,
    /// Audit entries that are sealed.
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
    /// Moves the lease clock and the last token to a reading of the clocks. Every step begins with this.
    ///
    /// The tokens also move with the time between two epochs, in which the lease clock stands still.
    pub fn advance(&mut self, reading: &Reading, epoch: Epoch) {
        // A store that was set back may have lost all tokens of the last epoch. So time counts from the first one of
        // it.
        self.token = self
            .token
            .max(Token::first(self.clock.epoch))
            .after(self.clock.passed(reading));
        self.clock = self.clock.at(reading, epoch);
    }
}

/// One committed mutation: its request, its actor, and every touched record as it was afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Position in the log.
    pub csn: Csn,
    /// Wall time of the engine.
    pub at: WallMs,
    /// The calling process.
    pub client: Id,
    /// Its request.
    pub request: RequestNo,
    /// The actor.
    pub actor: Actor,
    /// `noun/verb`.
    pub verb: String,
    /// The topics that concern waiters of this event; see [`Channel`](crate::engine::Channel).
    pub wakes: Vec<String>,
    /// The touched records.
    pub images: Vec<Image>,
    /// Names of the texts that were stored. The texts themselves are not copied into the log.
    #[serde(default)]
    pub texts: Vec<String>,
    /// Names of the texts that were deleted.
    #[serde(default)]
    pub gone: Vec<String>,
}

/// A touched record in an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// Its table.
    pub table: Table,
    /// Its key.
    pub key: String,
    /// Its encoded form afterwards; empty when it was deleted.
    #[serde(with = "serde_bytes")]
    pub record: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_another_version_may_have_more_fields_or_fewer_optional_ones() {
        let failed_attempt = |name| FailedAttemptRecord {
            at: 7,
            attempt: 2,
            reason: "no luck".into(),
            crashed: None,
            agent: None,
            name,
        };
        let read = |fields: &[u8], length| {
            let bytes = [&crate::table::head(length), fields].concat();
            crate::op::decode::<FailedAttemptRecord>(&bytes, "failed_attempt")
        };
        let stored = failed_attempt(Some("ada".into())).stored().expect("encodes");
        let fields = &stored[1..];
        assert_eq!(
            read(&[fields, b"\x81\xa3new\x01"].concat(), 7).expect("one more"),
            failed_attempt(Some("ada".into()))
        );
        let shorter = &fields[..fields.len() - b"\xa3ada".len()];
        assert_eq!(read(shorter, 5).expect("one less"), failed_attempt(None));
        assert!(read(&fields[..2], 2).is_err(), "the reason is required");
    }
}
