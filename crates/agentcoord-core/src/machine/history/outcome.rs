//! The rule that logs an outcome, and counts its repeats.

use crate::history::{OutcomeRecorded, RecordOutcome, StoredOutcome};
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::record::KeyRecord;

pub(in crate::machine) fn record(step: &mut Step<'_>, request: RecordOutcome) -> StepResult<OutcomeRecorded> {
    let key = StoredOutcome::record_key(&request.subject);
    let repeats = step
        .get::<KeyRecord>(&key)?
        .filter(|latest| request.fold && latest.expires > step.now && latest.key == request.text)
        .map_or(0, |latest| StoredOutcome::from_record(latest).count);

    // A step that writes nothing appends no event.
    if repeats >= limits::OUTCOME_REPEATS {
        return Ok(OutcomeRecorded { count: repeats });
    }

    let count = repeats + 1;
    step.put_key_record(Some(key), request.text, count.to_string(), limits::OUTCOME_TTL)?;
    Ok(OutcomeRecorded { count })
}
