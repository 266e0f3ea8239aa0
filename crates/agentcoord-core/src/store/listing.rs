//! Lists tasks by state, and then in claim order.
//!
//! Each state has its own list, apart from running tasks, which are listed by session. The lists are read one after another. A task that moves meanwhile can be met twice, or
//! not at all. So a page remembers what it has, and then looks in the event log for what it has missed.
//!
//! The tasks of a group or a tag are read from its own lists instead, and then sorted in the same way.

use std::collections::{BTreeSet, HashMap, HashSet};

use futures_util::future::try_join;

use super::pending::{PendingTasks, Position, parse_position};
use super::{FETCH_PAGE_SIZE, Store, record_keys};
use crate::error::Result;
use crate::ids::Csn;
use crate::op::decode;
use crate::page::{Page, decode_cursor, encode_cursor, invalid_cursor};
use crate::record::TaskRecord;
use crate::table::{Counts, Range, Table, index};
use crate::task::facts::flow::parse_group_tag;
use crate::task::{Task, TaskFilter, TaskStatus};
use crate::time::LeaseClock;
use crate::{boxed, limits};

/// Where a task comes in a listing.
type Place = (TaskStatus, Position);

/// Tasks of one state, in claim order.
enum TaskCursor {
    /// Pending tasks, which are spread over the ready queues.
    Queues(PendingTasks),
    /// The unread part of any other state's list.
    List(Option<Range>),
}

impl TaskCursor {
    async fn open(store: &Store, status: TaskStatus, tags: &[String], after: Option<Position>) -> Result<Self> {
        if status == TaskStatus::Pending {
            return Ok(Self::Queues(PendingTasks::open(store, tags, after.as_ref()).await?));
        }

        let mut unread = Range::under(&["status", status.word()]);
        if let Some((order, key)) = after {
            unread = unread.after(&index::status(status.word(), &order, &key));
        }
        Ok(Self::List(Some(unread)))
    }

    /// Reads the next page, which is empty once there's nothing left.
    #[boxed]
    async fn next_page(&mut self, store: &Store) -> Result<Vec<Position>> {
        let unread = match self {
            Self::Queues(queues) => return queues.next_page(store).await,
            Self::List(unread) => unread,
        };

        let Some(range) = unread.take() else {
            return Ok(Vec::new());
        };
        let entries = store.engine.scan(&range, FETCH_PAGE_SIZE).await?;
        *unread = entries.get(FETCH_PAGE_SIZE - 1).map(|last| range.after(last));
        Ok(entries.iter().filter_map(parse_position).collect())
    }
}

impl TaskFilter {
    /// Returns whether any task in this state could match.
    fn may_match_status(&self, status: TaskStatus) -> bool {
        let is_wanted = self.statuses.is_empty() || self.statuses.contains(&status);
        let is_waiting = matches!(
            status,
            TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending
        );
        // A waiting task has no claimer.
        is_wanted && !(is_waiting && self.claimed_by.is_some())
    }

    fn matches(&self, record: &TaskRecord) -> bool {
        let matches_tags = self.tags.is_empty() || self.tags.iter().any(|tag| record.is_selected_by(tag));
        let matches_claimer = self
            .claimed_by
            .as_ref()
            .is_none_or(|by| record.name.as_ref() == Some(by));
        let matches_text = self
            .text
            .as_ref()
            .is_none_or(|text| record.title.to_lowercase().contains(&text.to_lowercase()));

        matches_tags && matches_claimer && matches_text
    }
}

/// A page of tasks that's being filled, one state at a time.
struct Listing<'a> {
    filter: &'a TaskFilter,
    is_wanted: &'a (dyn Fn(&Task) -> bool + Sync),
    clock: LeaseClock,
    /// The page starts just past this place.
    start: Option<Place>,
    /// The last place on the page, unless it reaches the end of the list.
    end: Option<Place>,
    items: Vec<(Place, Task)>,
    listed: HashSet<String>,
    /// How many more tasks may be examined for this page.
    budget: usize,
}

impl Listing<'_> {
    /// Adds the matching tasks in one state. The page ends if it fills up, or if the budget runs out.
    async fn add_tasks(&mut self, store: &Store, status: TaskStatus) -> Result<()> {
        let after = match &self.start {
            Some((first, position)) if *first == status => Some(position.clone()),
            _ => None,
        };
        let mut tasks = TaskCursor::open(store, status, &self.filter.tags, after).await?;

        loop {
            let positions = tasks.next_page(store).await?;
            let Some(last) = positions.last() else {
                return Ok(());
            };

            let keys: Vec<String> = positions.iter().map(|(_, key)| key.clone()).collect();
            let records = store.get_all::<TaskRecord>(&keys).await?;
            self.budget = self.budget.saturating_sub(positions.len());

            for (position, record) in positions.iter().zip(records) {
                let Some(record) = record else { continue };
                if self.add((status, position.clone()), record) && self.items.len() == self.filter.limit {
                    self.end = Some((status, position.clone()));
                    return Ok(());
                }
            }

            // A page may end on a task that doesn't match. The next one then resumes after the last task examined.
            if self.budget == 0 {
                self.end = Some((status, last.clone()));
                return Ok(());
            }
        }
    }

    /// Adds a task if it matches and isn't on the page yet. Returns whether it did.
    fn add(&mut self, place: Place, record: TaskRecord) -> bool {
        let (_, (_, key)) = &place;
        if !self.filter.matches(&record) {
            return false;
        }

        let task = Task::from_record(key.clone(), record, &self.clock);
        let is_new = (self.is_wanted)(&task) && self.listed.insert(key.clone());
        if is_new {
            self.items.push((place, task));
        }
        is_new
    }

    /// Adds the given tasks that belong on the page, and ends the page once it's full.
    fn merge(&mut self, tasks: HashMap<String, TaskRecord>) {
        for (key, record) in tasks {
            let place = (record.status, (record.order(), key));
            let is_on_page = self.start.as_ref().is_none_or(|start| place > *start)
                && self.end.as_ref().is_none_or(|end| place <= *end);
            if is_on_page && self.filter.may_match_status(record.status) {
                self.add(place, record);
            }
        }

        self.items.sort_by(|(one, _), (other, _)| one.cmp(other));
        if self.filter.limit > 0 && self.items.len() >= self.filter.limit {
            self.items.truncate(self.filter.limit);
            self.end = self.items.last().map(|(place, _)| place.clone());
        }
    }
}

fn count_tasks<'a>(counts: &Counts, statuses: impl IntoIterator<Item = &'a TaskStatus>) -> usize {
    let mut counts = counts.clone();
    let total: i64 = statuses.into_iter().map(|status| *status.counter(&mut counts)).sum();
    usize::try_from(total).unwrap_or(0)
}

/// Encodes a place as an entry in its state's list. Pending tasks have no such list, but use the same format.
fn encode_task_cursor((status, (order, key)): Place) -> String {
    encode_cursor(&index::status(status.word(), &order, &key))
}

/// The inverse of [`encode_task_cursor`], for a listing of these states.
fn decode_task_cursor(cursor: &str, statuses: &[TaskStatus]) -> Result<Place> {
    let entry = decode_cursor(cursor)?;
    let status_name = entry.parts().get(1).copied().unwrap_or_default();
    let status = statuses.iter().copied().find(|status| status.word() == status_name);

    status.zip(parse_position(&entry)).ok_or_else(|| invalid_cursor(cursor))
}

#[doc(hidden)]
impl Store {
    /// Like [`TaskQueue::list`](crate::task::TaskQueue::list), with another condition.
    pub async fn list_tasks_where(
        &self,
        filter: &TaskFilter,
        is_wanted: &(dyn Fn(&Task) -> bool + Sync),
    ) -> Result<Page<Task>> {
        let state = self.state().await?;
        let mut statuses: Vec<TaskStatus> = TaskStatus::ALL
            .into_iter()
            .filter(|status| filter.may_match_status(*status))
            .collect();

        let mut start = None;
        if let Some(cursor) = &filter.cursor {
            let place = decode_task_cursor(cursor, &statuses)?;
            statuses.retain(|status| *status >= place.0);
            start = Some(place);
        }

        let mut listing = Listing {
            filter,
            is_wanted,
            clock: state.clock,
            start,
            end: None,
            items: Vec::new(),
            listed: HashSet::new(),
            budget: limits::TASKS_PER_LOOK,
        };
        if let Some(tagged) = self.read_tagged(filter, &statuses, &state.counts).await? {
            listing.merge(tagged);
        } else {
            let is_running = |status: &TaskStatus| matches!(status, TaskStatus::Claimed | TaskStatus::InProgress);
            let mut has_reached_running = false;
            for status in &statuses {
                if is_running(status) {
                    has_reached_running = true;
                    continue;
                }
                listing.add_tasks(self, *status).await?;
                if listing.end.is_some() {
                    break;
                }
            }

            let mut others = HashMap::new();
            if has_reached_running
                && count_tasks(&state.counts, statuses.iter().filter(|status| is_running(status))) > 0
            {
                others = self.read_tasks_by_key(self.running_task_keys().await?).await?;
            }
            // A task that leaves the only state no longer matches, and finished tasks aren't live.
            if statuses.len() > 1 && !statuses.iter().all(|status| status.is_final()) {
                others.extend(self.read_changed_tasks(state.csn).await?);
            }
            listing.merge(others);
        }

        let mut items = Vec::from_iter(listing.items.into_iter().map(|(_, task)| task));
        self.mark_stranded(&mut items).await?;
        Ok(Page {
            items,
            cursor: listing.end.map(encode_task_cursor),
        })
    }

    /// Reads the tasks in the lists of a filter's tags. Returns `None` if it has no such tags, or if it's cheaper to go
    /// through the states' lists.
    #[boxed]
    async fn read_tagged<'a>(
        &'a self,
        filter: &'a TaskFilter,
        statuses: &'a [TaskStatus],
        counts: &'a Counts,
    ) -> Result<Option<HashMap<String, TaskRecord>>> {
        // Each tag has a queue of its pending tasks.
        let total = count_tasks(counts, statuses.iter().filter(|status| **status != TaskStatus::Pending));
        if total == 0 || filter.tags.is_empty() {
            return Ok(None);
        }

        // With n tasks in the tags' lists, a page reads either all n, or about limit × total ÷ n from the states' lists.
        let limit = match filter.limit {
            0 => limits::TASKS_PER_LOOK,
            limit => limit,
        };
        let most = limit.saturating_mul(total).isqrt().max(FETCH_PAGE_SIZE).min(total);
        // A group's unfinished tasks have a list of their own.
        let wants_finished = statuses.iter().any(|status| status.is_final());
        let mut keys = BTreeSet::new();
        for tag in &filter.tags {
            let list = match parse_group_tag(tag) {
                Some(group) if !wants_finished => Range::under(&["open", group]),
                _ => Range::under(&["tag", tag]),
            };
            keys.extend(record_keys(&self.engine.scan(&list, most + 1).await?));
            if keys.len() > most {
                return Ok(None);
            }
        }
        self.read_tasks_by_key(Vec::from_iter(keys)).await.map(Some)
    }

    async fn read_tasks_by_key(&self, keys: Vec<String>) -> Result<HashMap<String, TaskRecord>> {
        let tasks = self.get_keyed::<TaskRecord>(keys).await?;
        Ok(tasks.into_iter().map(|task| (task.key, task.record)).collect())
    }

    /// Returns the tasks that have changed since an event, as they are now.
    #[boxed]
    async fn read_changed_tasks(&self, since: Csn) -> Result<HashMap<String, TaskRecord>> {
        let mut changed = HashMap::new();
        let (state, mut events) = try_join(self.state(), self.events(since, FETCH_PAGE_SIZE)).await?;

        while let Some(last) = events.last().map(|event| event.csn) {
            let images = events.into_iter().flat_map(|event| event.images);
            for image in images.filter(|image| image.table == Table::Task) {
                if image.record.is_empty() {
                    changed.remove(&image.key);
                } else {
                    let record = decode(&image.record, &image.key)?;
                    changed.insert(image.key, record);
                }
            }

            if last >= state.csn {
                break;
            }
            events = self.events(last, FETCH_PAGE_SIZE).await?;
        }
        Ok(changed)
    }
}
