//! The rule that logs an outcome, and counts its repeats.

use crate::history::{OutcomeRecorded, RecordOutcome, StoredOutcome};
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};

pub(in crate::machine) fn record(
    txn: &mut Transaction<'_>,
    request: RecordOutcome,
) -> TransactionResult<OutcomeRecorded> {
    let key = StoredOutcome::record_key(&request.subject);
    let latest = txn.get(&key)?.map(StoredOutcome::from_record);
    let is_repeated = |latest: &StoredOutcome| latest.text == request.text && !latest.is_expired(txn.now);
    let repeats = match latest {
        Some(latest) if request.fold && is_repeated(&latest) => latest.count,
        _ => 0,
    };

    // A transaction that writes nothing appends no event.
    if repeats >= limits::OUTCOME_REPEATS {
        return Ok(OutcomeRecorded { count: repeats });
    }

    let count = repeats + 1;
    let outcome = StoredOutcome {
        text: request.text,
        count,
        logged_at: txn.now,
    };
    txn.put(&key, &outcome.into_record())?;
    Ok(OutcomeRecorded { count })
}
