//! The rule that logs an outcome, and counts its repeats.

use crate::history::{OutcomeRecorded, RecordOutcome, StoredOutcome};
use crate::limits;
use crate::machine::step::{Ruled, Step};
use crate::record::KeyRecord;

pub(in crate::machine) fn record(step: &mut Step<'_>, body: RecordOutcome) -> Ruled<OutcomeRecorded> {
    let key = StoredOutcome::record_key(&body.subject);
    let repeats = step
        .get::<KeyRecord>(&key)?
        .filter(|latest| body.fold && latest.expires > step.now && latest.key == body.text)
        .map_or(0, |latest| StoredOutcome::from_record(latest).count);

    // A step that writes nothing appends no event.
    if repeats >= limits::OUTCOME_REPEATS {
        return Ok(OutcomeRecorded { count: repeats });
    }

    let count = repeats + 1;
    step.remember_key(Some(key), body.text, count.to_string(), limits::OUTCOME_TTL)?;
    Ok(OutcomeRecorded { count })
}
