//! The audit log, for any backend.
//!
//! Entries are numbered from 1, and sealed in runs of [`SEAL_RUN`]. A run's seal has a hash and a short label for
//! each entry, and the index has a summary of each complete run's labels. A search uses the summaries to skip whole
//! runs, and the labels to skip single entries.

use async_trait::async_trait;
use futures_util::future::try_join3;

use super::{SCAN_PAGE_SIZE, Store};
use crate::audit::chain::{HASH_DIGITS, Hash};
use crate::audit::label::{self, LABEL_DIGITS, Sought};
use crate::audit::verify::{Place, Stored};
use crate::audit::{AuditEntry, AuditLog, DataLoss, Extent};
use crate::boxed;
use crate::error::{Error, Result};
use crate::key_table::KeyKind;
use crate::limits::SEAL_RUN;
use crate::op::decode;
use crate::page::Page;
use crate::record::{AuditRecord, SealRecord};
use crate::table::{Table, index};

#[async_trait]
impl AuditLog for Store {
    async fn read(&self, after: u64, limit: usize) -> Result<Page<AuditEntry>> {
        let head = self.extent().await?.entries;
        let last = head.min(after.saturating_add(limit as u64));
        let positions = (after..last).map(|before| before + 1).collect();

        Ok(Page {
            items: self.read_audit_entries(positions).await?,
            cursor: (last < head).then(|| last.to_string()),
        })
    }

    async fn extent(&self) -> Result<Extent> {
        let (state, _) = self.engine.state().await?;
        Ok(Extent {
            entries: state.audit,
            sealed: state.sealed,
        })
    }

    async fn inspect(&self, first: u64, last: u64) -> Result<Vec<Place>> {
        let first = first.max(1);
        if last < first {
            return Ok(Vec::new());
        }

        let keys: Vec<String> = (first..=last).map(|seq| seq.to_string()).collect();
        let summaries = self.scan_all(index::summaries(run_number(first), run_number(last)));
        let (seals, entries, summaries) = try_join3(
            self.read_seals(first, last),
            self.engine.fetch(Table::Audit, &keys),
            summaries,
        )
        .await?;
        let summaries: Vec<_> = summaries.iter().filter_map(index::parse_summary).collect();

        let mut places = Vec::with_capacity(entries.len());
        for (seq, bytes) in (first..=last).zip(entries) {
            let stored = match bytes.map(|bytes| decode::<AuditRecord>(&bytes, "audit")) {
                None => Stored::Nothing,
                Some(Ok(record)) => Stored::Entry(record),
                Some(Err(_)) => Stored::Unreadable,
            };

            let sealed_label = seals.label(seq);
            let label = match &stored {
                // No entry has an empty label, so verification will report this one as edited.
                Stored::Entry(record) if is_hidden_by_summary(seq, record, sealed_label, &summaries) => {
                    Some(String::new())
                }
                _ => sealed_label.map(str::to_owned),
            };

            places.push(Place {
                seq,
                stored,
                seal: seals.hash(seq),
                label,
            });
        }
        Ok(places)
    }
}

#[doc(hidden)]
impl Store {
    /// Reads the backend's latest loss of data, if it has had any.
    pub async fn data_loss(&self) -> Result<Option<DataLoss>> {
        Ok(self.get_typed(vec![KeyKind::DataLoss.key("")]).await?.pop().flatten())
    }

    /// Reads entries `first` through `last`, oldest first. They must all exist. Entries whose label rules out a match
    /// are skipped, but the rest may still include some that don't match.
    ///
    /// # Behavior
    /// - `audit_search_filters_by_label`.
    ///
    /// # Errors
    /// `Corrupt` if an entry is missing or unreadable.
    pub async fn search_audit(&self, first: u64, last: u64, filter: &Sought) -> Result<Vec<AuditEntry>> {
        let mut positions: Vec<u64> = (first..=last).collect();
        if *filter != Sought::default() {
            let seals = self.read_seals(first, last).await?;
            positions.retain(|seq| seals.label(*seq).is_none_or(|label| filter.may_be(label)));
        }
        self.read_audit_entries(positions).await
    }

    /// Uses the run summaries to find the last position up to `last` that could hold a match. Returns 0 if there's
    /// none.
    ///
    /// # Behavior
    /// - `audit_search_skips_runs_by_their_summaries`.
    pub async fn last_sought(&self, mut last: u64, filter: &Sought) -> Result<u64> {
        while last > 0 && *filter != Sought::default() {
            let entries = self
                .engine
                .scan(&index::summaries(1, run_number(last)), SCAN_PAGE_SIZE)
                .await?;
            for entry in &entries {
                // The summaries are sorted newest first, so each should be for the run that `last` is in. If that run
                // has no summary, it can't be skipped.
                let Some((run, summary)) = index::parse_summary(entry) else {
                    return Ok(last);
                };
                let is_current_run = last > 0 && run == run_number(last);
                if !is_current_run || filter.may_match_run(summary) {
                    return Ok(last);
                }

                // Continue from the end of the previous run.
                last = (run - 1) * SEAL_RUN;
            }

            if entries.len() < SCAN_PAGE_SIZE {
                break;
            }
        }
        Ok(last)
    }

    #[boxed]
    async fn read_audit_entries(&self, positions: Vec<u64>) -> Result<Vec<AuditEntry>> {
        let keys: Vec<String> = positions.iter().map(u64::to_string).collect();
        let records = self.get_all::<AuditRecord>(&keys).await?;

        let entry = |(seq, record): (u64, Option<AuditRecord>)| {
            let missing = || Error::Corrupt {
                key: format!("audit/{seq}"),
                source: None,
            };
            let AuditRecord { entry, at } = record.ok_or_else(missing)?;
            Ok(AuditEntry { seq, at, entry })
        };
        positions.into_iter().zip(records).map(entry).collect()
    }

    async fn read_seals(&self, first: u64, last: u64) -> Result<Seals> {
        let first_run = run_number(first);
        let keys: Vec<String> = (first_run..=run_number(last)).map(|run| run.to_string()).collect();
        let records = self.engine.fetch(Table::Seal, &keys).await?;

        // Treat an unreadable seal as missing, so that verification reports it instead of aborting.
        let runs = records
            .into_iter()
            .map(|record| decode(&record?, "seal").ok())
            .collect();
        Ok(Seals { first_run, runs })
    }
}

/// Returns whether a search for this very entry would skip it because of its run's summary. `summaries` pairs run
/// numbers with their summaries.
fn is_hidden_by_summary(
    seq: u64,
    record: &AuditRecord,
    sealed_label: Option<&str>,
    summaries: &[(u64, [&str; 3])],
) -> bool {
    let label = sealed_label.map_or_else(|| label::for_entry(&record.entry), str::to_owned);
    let filter = Sought::from_label(&label);

    summaries
        .iter()
        .any(|(run, summary)| *run == run_number(seq) && !filter.may_match_run(*summary))
}

/// The seals of consecutive runs.
struct Seals {
    first_run: u64,
    runs: Vec<Option<SealRecord>>,
}

impl Seals {
    fn hash(&self, seq: u64) -> Option<Hash> {
        slice_digits(&self.run(seq)?.hashes, HASH_DIGITS, seq)?.parse().ok()
    }

    fn label(&self, seq: u64) -> Option<&str> {
        let SealRecord { hashes, labels } = self.run(seq)?;
        // If an older release sealed part of the run, some labels are missing and the rest can't be matched to entries.
        let labels = labels
            .as_ref()
            .filter(|labels| labels.len() / LABEL_DIGITS == hashes.len() / HASH_DIGITS)?;
        slice_digits(labels, LABEL_DIGITS, seq)
    }

    fn run(&self, seq: u64) -> Option<&SealRecord> {
        let index = usize::try_from(run_number(seq) - self.first_run).ok()?;
        self.runs.get(index)?.as_ref()
    }
}

/// Returns the run that an entry is in. Both are numbered from 1.
fn run_number(seq: u64) -> u64 {
    (seq - 1) / SEAL_RUN + 1
}

/// Extracts one entry's digits from its run's concatenated digits.
fn slice_digits(run_digits: &str, length: usize, seq: u64) -> Option<&str> {
    let at = usize::try_from((seq - 1) % SEAL_RUN).ok()? * length;
    run_digits.get(at..at + length)
}
