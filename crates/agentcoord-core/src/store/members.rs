//! Finds the tasks of a group or a tag, without reading any others.

use std::collections::BTreeSet;

use futures_util::future::{try_join, try_join_all};

use super::{FETCH_PAGE_SIZE, Store, record_keys};
use crate::formats::groups::ranges_before;
use crate::key_table::KeyKind;
use crate::record::KeyRecord;
use crate::task::{HistoryStart, Hold, Roster, TaskStatus, tag_list};
use crate::{Result, boxed};

impl Store {
    /// Returns short IDs that include all of a group's tasks in these states, or `None` if any task could be among them.
    ///
    /// A task that changes meanwhile may be left out.
    #[boxed]
    pub(super) async fn find_members(&self, name: &str, statuses: &[TaskStatus]) -> Result<Option<BTreeSet<String>>> {
        let start = self.get_typed::<HistoryStart>(vec![KeyKind::HistoryStart.key("")]);
        let (mut start, group) = try_join(start, self.group(name)).await?;
        let Some(start) = start.pop().flatten() else {
            return Ok(None);
        };

        // These have the unfinished tasks, whichever release has created them.
        let mut lists = vec![
            KeyKind::Position.entries_under(Hold::Group.folder(name)),
            Roster::Outside.entries(name),
        ];
        if statuses.iter().any(|status| status.is_final()) {
            lists.push(Roster::Members.entries(name));
        }
        let (listed, earlier) = try_join(
            try_join_all(lists.into_iter().map(|list| self.scan_all(list))),
            try_join_all(ranges_before(start.seq, statuses).map(|range| self.scan_all(range))),
        )
        .await?;

        let mut keys = BTreeSet::from_iter(group.unwrap_or_default().admitted);
        keys.extend(listed.iter().flatten().map(Roster::parse_task));
        keys.extend(record_keys(&earlier.concat()));
        Ok(Some(keys))
    }

    /// Returns the short IDs in these tags' lists, or `None` if there are more than `most`.
    #[boxed]
    pub(super) async fn find_tagged(&self, tags: &[String], most: usize) -> Result<Option<BTreeSet<String>>> {
        let mut keys = BTreeSet::new();
        let mut unread = Vec::from_iter(tags.iter().map(|tag| tag_list::pages_of(tag)));

        while let Some(range) = unread.pop() {
            let entries = self.engine.scan(&range, FETCH_PAGE_SIZE).await?;
            unread.extend(entries.get(FETCH_PAGE_SIZE - 1).map(|last| range.after(last)));

            let pages = self.get_all::<KeyRecord>(&record_keys(&entries)).await?;
            keys.extend(
                pages
                    .iter()
                    .flatten()
                    .flat_map(tag_list::parse_tasks)
                    .map(str::to_owned),
            );
            if keys.len() > most {
                return Ok(None);
            }
        }
        Ok(Some(keys))
    }
}
