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
    #[doc(hidden)]
    pub async fn schedule(&self, name: &str) -> Result<Option<Schedule>> {
        Ok(self.schedules_by_name(&[name.to_owned()]).await?.pop())
    }

    /// Like [`Store::schedule`] for several names, skipping any that don't exist.
    #[doc(hidden)]
    #[boxed]
    pub async fn schedules_by_name(&self, names: &[String]) -> Result<Vec<Schedule>> {
        let to_key = |name: &String| KeyKind::Schedule.key(Schedule::record_name(name));
        let stored = self.get_typed(names.iter().map(to_key).collect()).await?;
        Ok(stored.into_iter().flatten().collect())
    }
}
