//! Follows the claims that the merge queue holds. A task's record keeps naming its agent all the while.

use std::collections::BTreeMap;

use agentcoord::core::ids::Id;
use agentcoord::core::record::{Event, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::DelegateTask;
use agentcoord::core::time::WallMs;

use super::model::Delegation;
use crate::records::reply;

#[derive(Debug, Default)]
pub(super) struct Delegations {
    /// The session that holds each task, and since when.
    open: BTreeMap<String, (Id, WallMs)>,
    closed: Vec<Delegation>,
}

impl Delegations {
    /// Takes note of a task that an event wrote. A delegation that ended before `since` is forgotten.
    pub(super) fn follow(&mut self, task: &Keyed<TaskRecord>, event: &Event, at: WallMs, since: WallMs) {
        let has_moved = |(holder, _): &(Id, WallMs)| task.claimed_at.is_none() || task.session.as_ref() != Some(holder);
        if self.open.get(&task.key).is_some_and(has_moved)
            && let Some((_, start)) = self.open.remove(&task.key)
            && at >= since
        {
            self.closed.push(Delegation {
                task: task.key.clone(),
                start,
                end: at,
            });
        }

        // The same verb gives a claim back to its agent, but with a deadline.
        if event.verb == "task/delegate"
            && task.deadline.is_none()
            && reply::<DelegateTask>(event).is_some_and(|changed| changed.key == task.key)
            && let Some(holder) = task.session.clone()
        {
            self.open.insert(task.key.clone(), (holder, at));
        }
    }

    /// Lists the delegations, with the open ones drawn up to `until`.
    pub(super) fn list(&self, until: WallMs) -> Vec<Delegation> {
        let open = self.open.iter().map(|(task, &(_, start))| Delegation {
            task: task.clone(),
            start,
            end: until,
        });
        self.closed.iter().cloned().chain(open).collect()
    }
}
