//! Reads groups and pauses.

use super::{Store, record_keys};
use crate::key_table::{KeyKind, typed};
use crate::op::decode;
use crate::record::Event;
use crate::table::Range;
use crate::task::{Group, Pause, TaskScope};
use crate::{Result, boxed};

#[doc(hidden)]
impl Store {
    /// Lists the current pauses, oldest first. Paused groups come last, because there may be many.
    #[boxed]
    pub async fn pauses(&self) -> Result<Vec<Pause>> {
        let entries = self.scan_all(KeyKind::Pause.entries_under(Pause::FOLDER)).await?;
        let stored = self.get_typed::<Pause>(record_keys(&entries)).await?;

        let mut pauses: Vec<_> = stored.into_iter().flatten().collect();
        pauses.sort_by_key(|pause| (matches!(pause.scope(), TaskScope::Group(_)), pause.since));
        Ok(pauses)
    }

    /// Reads a group, unless none of its tasks is under way.
    #[boxed]
    pub async fn group(&self, name: &str) -> Result<Option<Group>> {
        self.get(name).await
    }

    /// Returns whether any task is waiting for its turn in a group.
    pub async fn has_line(&self, group: &str) -> Result<bool> {
        let line = Range::under(&["line", group]);
        Ok(!self.engine.scan(&line, 1).await?.is_empty())
    }

    /// Lists the first of the cleanups that a group is waiting for.
    #[boxed]
    pub async fn group_cleanups(&self, name: &str, limit: usize) -> Result<Vec<String>> {
        let entries = self.engine.scan(&Range::under(&["cleanup", name]), limit).await?;
        Ok(record_keys(&entries))
    }
}

impl Pause {
    /// Returns what an event has paused, along with the pause, or what it has resumed.
    #[doc(hidden)]
    #[must_use]
    pub fn find_change(event: &Event) -> Option<(TaskScope, Option<Self>)> {
        let prefix = KeyKind::Pause.key(Self::name(""));
        let image = event.images.iter().find(|image| image.key.starts_with(&prefix))?;
        let scope = TaskScope::from_tag(&image.key[prefix.len()..]);
        if image.record.is_empty() {
            return Some((scope, None));
        }

        // An unreadable record just goes undescribed.
        let stored = decode(&image.record, &image.key).ok()?;
        Some((scope, typed::decode(&image.key, Some(stored), 0).ok()?))
    }
}
