//! The audit log: an append-only record of decisions and security events.
//!
//! Anyone with write access to the backend can change what's stored, so the log is sealed to make it tamper-evident.
//! Each entry is hashed together with the previous hash, and the hashes are stored alongside the entries (see
//! [`chain`]). The latest hash is also kept outside the backend. [`verify`] detects any mismatch.

pub mod chain;
pub mod label;
mod record;
pub mod verify;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use self::verify::Place;
use crate::check;
use crate::error::{Error, Result};
use crate::limits;
use crate::op::Verb;
use crate::page::Page;
use crate::time::WallMs;

pub use record::{AuditRecord, Extent, SealRecord};

/// Appends an entry to the audit log. The entry is stored byte for byte as the client sent it.
///
/// # Behavior
/// - `audit_sequence_has_no_gaps`; `audit_entry_can_record_a_loss_of_data`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendAudit {
    /// The entry, as a JSON object with `id`, `time`, `agent`, `decision_type`, `context`, `reason` and `details`.
    pub entry: String,
    /// What the backend has lost, if that's what the entry is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<String>,
}

impl AppendAudit {
    /// Creates the request for an ordinary entry.
    #[must_use]
    pub fn new(entry: String) -> Self {
        Self { entry, loss: None }
    }
}

impl Verb for AppendAudit {
    const NAME: &'static str = "audit/append";
    type Reply = Appended;

    fn validate(&self) -> Result<()> {
        check::nonblank_text("entry", &self.entry, limits::BLOB_BYTES)
    }
}

/// The backend's latest loss of data.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DataLoss {
    /// When it was noticed.
    pub at: WallMs,
    pub reason: String,
}

/// The outcome of an append.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The entry's position in the log. Positions start at 1 and have no gaps.
    pub seq: u64,
}

/// Adds audit entries to the tamper-evident hash chain. People and AgentCoord itself can do this, but agents can't.
///
/// The backend only checks the seals' position in the log. [`verify`] checks the hashes.
///
/// # Behavior
/// - `seals_must_be_contiguous`, `agents_do_not_seal`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealAudit {
    /// The number of entries that are already sealed. If this doesn't match the log, the request does nothing.
    pub after: u64,
    /// The concatenated hex hashes of the entries that follow. They must all fall within one run of
    /// [`SEAL_RUN`](limits::SEAL_RUN) entries.
    pub hashes: String,
    /// The concatenated [labels](label) of the same entries.
    pub labels: String,
}

impl Verb for SealAudit {
    const NAME: &'static str = "audit/seal";
    type Reply = Sealed;

    fn validate(&self) -> Result<()> {
        let max_hashes = limits::SEAL_RUN - self.after % limits::SEAL_RUN;
        let is_well_formed =
            self.hashes.len().is_multiple_of(chain::HASH_DIGITS) && self.hashes.bytes().all(chain::is_hex_digit);
        if !is_well_formed || !(1..=max_hashes).contains(&self.count()) {
            let given = format!("{} digits after entry {}", self.hashes.len(), self.after);
            let allowed = format!(
                "1 to {max_hashes} hashes of {} lowercase hex digits",
                chain::HASH_DIGITS
            );
            return Err(Error::invalid("hashes", given, allowed));
        }

        let label_digits = label::LABEL_DIGITS * self.count() as usize;
        if self.labels.len() != label_digits || !self.labels.bytes().all(chain::is_hex_digit) {
            let given = format!("{} digits", self.labels.len());
            let allowed = format!("{label_digits} lowercase hex digits");
            return Err(Error::invalid("labels", given, allowed));
        }
        Ok(())
    }
}

impl SealAudit {
    /// Returns the number of entries that this request seals.
    #[must_use]
    pub fn count(&self) -> u64 {
        (self.hashes.len() / chain::HASH_DIGITS) as u64
    }
}

/// The outcome of a seal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed {
    /// How many entries are sealed now.
    pub sealed: u64,
}

/// A stored entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// Its position in the log.
    pub seq: u64,
    /// The backend's wall time when it was appended, in milliseconds since the Unix epoch.
    pub at: WallMs,
    /// The entry, exactly as it was appended.
    pub entry: String,
}

/// Read access to the audit log. No request can edit or delete its entries.
#[async_trait]
pub trait AuditLog: Send + Sync {
    /// Returns up to `limit` entries that follow `after`, oldest first.
    async fn read(&self, after: u64, limit: usize) -> Result<Page<AuditEntry>>;

    /// Returns how many entries the log has, and how many of them are sealed.
    async fn extent(&self) -> Result<Extent>;

    /// Returns whatever is stored at positions `first` through `last`, whether or not it's valid.
    async fn inspect(&self, first: u64, last: u64) -> Result<Vec<Place>>;
}
