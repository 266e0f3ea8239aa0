//! The rule that logs an outcome, and counts its repeats.

use crate::history::{OutcomeRecorded, RecordOutcome, StoredOutcome};
use crate::limits;
use crate::machine::step::{Step, StepResult};

pub(in crate::machine) fn record(step: &mut Step<'_>, request: RecordOutcome) -> StepResult<OutcomeRecorded> {
    let key = StoredOutcome::record_key(&request.subject);
    let latest = step.get(&key)?.map(StoredOutcome::from_record);
    let is_repeated = |latest: &StoredOutcome| latest.text == request.text && !latest.is_expired(step.now);
    let repeats = match latest {
        Some(latest) if request.fold && is_repeated(&latest) => latest.count,
        _ => 0,
    };

    // A step that writes nothing appends no event.
    if repeats >= limits::OUTCOME_REPEATS {
        return Ok(OutcomeRecorded { count: repeats });
    }

    let count = repeats + 1;
    let outcome = StoredOutcome {
        text: request.text,
        count,
        logged_at: step.now,
    };
    step.put(&key, &outcome.into_record())?;
    Ok(OutcomeRecorded { count })
}
