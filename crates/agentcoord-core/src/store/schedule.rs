//! Reads schedules.

use super::{Store, record_keys};
use crate::key_table::KeyKind;
use crate::schedule::Schedule;
use crate::{Result, boxed};

impl Store {
    /// Lists the schedules by name.
    #[boxed]
    pub async fn schedules(&self) -> Result<Vec<Schedule>> {
        let entries = self.scan_all(KeyKind::Schedule.entries_under(Schedule::FOLDER)).await?;
        let stored = self.get_typed(record_keys(&entries)).await?;
        Ok(stored.into_iter().flatten().collect())
    }

    /// Reads a schedule, even if it has been removed.
    #[boxed]
    pub async fn schedule(&self, name: &str) -> Result<Option<Schedule>> {
        let key = KeyKind::Schedule.key(Schedule::record_name(name));
        Ok(self.get_typed(vec![key]).await?.pop().flatten())
    }
}
