//! Reads the latest outcomes.

use super::Store;
use crate::boxed;
use crate::error::Result;
use crate::history::StoredOutcome;
use crate::record::KeyRecord;

#[doc(hidden)]
impl Store {
    /// Returns the latest outcome for each subject, in order. An outcome is forgotten some time after
    /// [`OUTCOME_TTL`](crate::limits::OUTCOME_TTL) has passed.
    #[boxed]
    pub async fn latest_outcomes(&self, subjects: &[String]) -> Result<Vec<Option<StoredOutcome>>> {
        let keys: Vec<String> = subjects
            .iter()
            .map(|subject| StoredOutcome::record_key(subject))
            .collect();
        let records = self.get_all::<KeyRecord>(&keys).await?;

        Ok(records
            .into_iter()
            .map(|record| record.map(StoredOutcome::from_record))
            .collect())
    }
}
