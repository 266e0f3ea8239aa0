//! Stored records for the audit log.

use super::label::{self, LABEL_DIGITS};
use crate::limits::SEAL_RUN;
use crate::table::{Entry, Record, Table, index, record};
use crate::time::WallMs;

record! {
    /// An audit entry, exactly as the client encoded it, and the time when the backend received it.
    AuditRecord { entry: String, at: WallMs; }
}

impl Record for AuditRecord {
    const TABLE: Table = Table::Audit;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

record! {
    /// The seals for one run of audit entries. Every entry's hash is kept, so that a bad entry can be pinpointed. The
    /// record is only ever appended to.
    ///
    /// Run `n` starts at entry `(n - 1) * SEAL_RUN + 1`. `hashes` and `labels` hold each entry's hash and
    /// [label](super::label), concatenated. Older releases don't write labels, even when they extend a run, so labels
    /// are only used if there's one for every hash.
    SealRecord { hashes: String; labels: String }
}

impl Record for SealRecord {
    const TABLE: Table = Table::Seal;

    // Only full runs get a summary. An older release could extend a partial run without updating its summary.
    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        if let Some(labels) = &self.labels
            && labels.len() == SEAL_RUN as usize * LABEL_DIGITS
            && let Ok(run) = key.parse()
        {
            out.push(index::summary(run, &label::summarize(labels)));
        }
    }
}

/// How much of the log exists, and how much is sealed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// The number of entries, which is also the last entry's sequence number.
    pub entries: u64,
    /// The number of entries that are sealed, counting from the first.
    pub sealed: u64,
}
