//! Reads what connects a cleanup task to its task, and the trace that a task belongs to.

use super::Store;
use crate::boxed;
use crate::error::Result;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::record::TaskRecord;
use crate::task::{Roster, TaskEnding, TaskExtras};

#[doc(hidden)]
impl Store {
    /// Reads the ending that a task cleans up after, if it's a cleanup task.
    #[boxed]
    pub async fn ending(&self, cleanup: &TaskRecord) -> Result<Option<TaskEnding>> {
        if cleanup.facts().cleanup_of().is_none() {
            return Ok(None);
        }
        let key = KeyKind::Ending.key(&cleanup.id);
        Ok(self.get_typed(vec![key]).await?.pop().flatten())
    }

    /// Lists the first of the cleanups that a group is waiting for.
    #[boxed]
    pub async fn group_cleanups(&self, name: &str, limit: usize) -> Result<Vec<String>> {
        let markers = self.engine.scan(&Roster::Cleanups.entries(name), limit).await?;
        Ok(markers.iter().map(Roster::parse_task).collect())
    }

    /// Reads the trace context that a task was created with, as JSON.
    #[boxed]
    pub async fn trace_context(&self, task: &Id) -> Result<Option<String>> {
        Ok(self.read_extras(task).await?.trace_context)
    }
}

impl Store {
    pub(super) async fn read_extras(&self, task: &Id) -> Result<TaskExtras> {
        let stored = self.get_typed(vec![KeyKind::Extras.key(task)]).await?;
        Ok(stored.into_iter().flatten().next().unwrap_or_default())
    }
}
