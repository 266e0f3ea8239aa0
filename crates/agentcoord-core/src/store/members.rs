//! Finds a group's tasks without reading any other group's.

use std::collections::BTreeSet;

use futures_util::future::{try_join, try_join_all};

use super::{Store, record_keys};
use crate::formats::groups::ranges_before;
use crate::key_table::KeyKind;
use crate::task::{HistoryStart, Hold, Roster, TaskStatus};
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
}
