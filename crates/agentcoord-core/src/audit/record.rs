//! Records of the audit log.

use super::label::{self, LABEL_DIGITS};
use crate::limits::SEAL_RUN;
use crate::table::{Entry, Record, Table, index, record};
use crate::time::WallMs;

record! {
    /// An audit entry: the bytes as the client encoded them, and when the engine took them in.
    AuditRecord { entry: String, at: WallMs; }
}

impl Record for AuditRecord {
    const TABLE: Table = Table::Audit;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

record! {
    /// The seals of one run of audit entries: the hash of each, so that a wrong entry can be named. It only grows.
    ///
    /// Run `n` begins with entry `(n - 1) * SEAL_RUN + 1`. `hashes` has the digits of each, one after the other, and
    /// `labels` those of each [label](super::label). Earlier programs leave the labels out, also when they add to a run, so
    /// labels count only when there are as many as hashes.
    SealRecord { hashes: String; labels: String }
}

impl Record for SealRecord {
    const TABLE: Table = Table::Seal;

    // Only a full run has a summary. An earlier program could add to any other run, and would leave its summary behind.
    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        let labels = self
            .labels
            .as_ref()
            .filter(|labels| labels.len() == SEAL_RUN as usize * LABEL_DIGITS);
        out.extend(
            labels
                .zip(key.parse().ok())
                .map(|(labels, run)| index::summary(run, &label::summary(labels))),
        );
    }
}

/// How far the log and its seals go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// Entries; also the sequence number of the last one.
    pub entries: u64,
    /// How many of them, from the first one on, are sealed.
    pub sealed: u64,
}
