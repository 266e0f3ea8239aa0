//! Finds tasks by their key, group, time or words.
//!
//! Unfinished tasks come by state and in claim order, and finished ones newest first. Hardly anything is indexed, so a
//! search gives up after a while, and returns a cursor to continue from.

pub mod criteria;

use std::cmp::Reverse;

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::limits::TASKS_PER_LOOK;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::{Error, Result};

use self::criteria::select_tags;

pub use self::criteria::{Criteria, StateFilter};

/// The order in which unfinished tasks are read, with what a cursor starts with in each part.
const UNFINISHED_PARTS: [(&str, &[TaskStatus]); 4] = [
    ("active.", &[TaskStatus::Claimed, TaskStatus::InProgress]),
    ("scheduled.", &[TaskStatus::Scheduled]),
    ("ready.", &[TaskStatus::Pending]),
    ("blocked.", &[TaskStatus::Blocked]),
];
const FINISHED_PREFIX: &str = "finished.";

/// How many finished tasks are listed at first, which fills a page unless few match, and then at a time.
const FIRST_BATCH: usize = 200;
const LATER_BATCH: usize = 2_500;
/// A group with fewer finished tasks than this is read whole.
const SMALL_GROUP: usize = 1_000;

/// When a task finished, and its ID.
type Ending = (WallMs, String);

/// A page of matches.
#[derive(Default)]
pub struct Found {
    pub tasks: Vec<Task>,
    pub cursor: Option<String>,
    /// Whether the search gave up before the page was full.
    pub stopped_early: bool,
}

pub struct Search<'a> {
    pub store: &'a Store,
    pub criteria: &'a Criteria,
    /// How many times [`TASKS_PER_LOOK`] tasks may be examined in each part.
    pub max_looks: usize,
}

impl Search<'_> {
    /// Reads unfinished tasks, and then finished ones.
    pub(crate) async fn read_page(&self, cursor: Option<&str>, limit: usize) -> Result<Found> {
        if cursor.is_some_and(is_among_finished) {
            return self.read_finished(cursor, limit).await;
        }

        let mut found = self.read_unfinished(cursor, limit).await?;
        if found.cursor.is_some() {
            return Ok(found);
        }

        let finished = self.read_finished(None, limit - found.tasks.len()).await?;
        found.tasks.extend(finished.tasks);
        Ok(Found {
            tasks: found.tasks,
            ..finished
        })
    }

    #[boxed]
    pub async fn read_unfinished(&self, cursor: Option<&str>, limit: usize) -> Result<Found> {
        let mut found = self.fill_with_unfinished(cursor, limit).await?;

        // The backend returns a cursor with every full page, even the last.
        if found.cursor.is_some() && !found.stopped_early {
            let next = self.fill_with_unfinished(found.cursor.as_deref(), 1).await?;
            if next.cursor.is_none() && next.tasks.is_empty() {
                found.cursor = None;
            }
        }
        Ok(found)
    }

    async fn fill_with_unfinished(&self, cursor: Option<&str>, limit: usize) -> Result<Found> {
        let (first_part, mut resume_at) = match cursor {
            Some(cursor) => parse_unfinished_cursor(cursor).ok_or_else(|| refuse_cursor(cursor))?,
            None => (0, None),
        };
        // Ready tasks are indexed by these.
        let tags = select_tags(self.criteria.tags.clone(), self.criteria.group.clone())?;

        let mut found = Found::default();
        for (prefix, statuses) in &UNFINISHED_PARTS[first_part..] {
            let mut filter = TaskFilter {
                statuses: self.criteria.select_statuses(statuses),
                tags: tags.clone(),
                cursor: resume_at.take(),
                ..TaskFilter::default()
            };
            if filter.statuses.is_empty() {
                continue;
            }
            if found.tasks.len() == limit {
                found.cursor = Some((*prefix).to_owned());
                break;
            }

            for _ in 0..self.max_looks {
                filter.limit = limit - found.tasks.len();
                let page = self
                    .store
                    .list_tasks_where(&filter, &|task| self.criteria.matches(task))
                    .await?;
                found.tasks.extend(page.items);
                filter.cursor = page.cursor;
                if filter.cursor.is_none() || found.tasks.len() == limit {
                    break;
                }
            }

            if let Some(cursor) = filter.cursor {
                found.cursor = Some(format!("{prefix}{cursor}"));
                found.stopped_early = found.tasks.len() < limit;
                break;
            }
        }
        Ok(found)
    }

    #[boxed]
    pub async fn read_finished(&self, cursor: Option<&str>, limit: usize) -> Result<Found> {
        let before = match cursor {
            None | Some(FINISHED_PREFIX) => None,
            Some(cursor) => Some(parse_finished_cursor(cursor).ok_or_else(|| refuse_cursor(cursor))?),
        };
        let mut statuses = self.criteria.select_statuses(&TaskStatus::ALL);
        statuses.retain(|status| status.is_final());
        if statuses.is_empty() {
            return Ok(Found::default());
        }

        // Failures and a group's tasks can be few and far between, so it's better to read them all than to look among
        // the other tasks.
        let (mut counts, _) = self.store.now().await?;
        let number: i64 = statuses.iter().map(|status| *status.counter(&mut counts)).sum();
        let has_few_failures = !statuses.contains(&TaskStatus::Completed) && number < TASKS_PER_LOOK as i64;
        let all = if has_few_failures {
            self.read_all_with(statuses, before.as_ref(), TASKS_PER_LOOK).await?
        } else if self.criteria.group.is_some() {
            self.read_all_with(statuses, before.as_ref(), SMALL_GROUP).await?
        } else {
            None
        };
        let mut found = match all {
            Some(found) => found,
            None => self.read_latest(before, limit + 1).await?,
        };

        if found.tasks.len() > limit {
            found.tasks.truncate(limit);
            let last = found.tasks.last().map(to_ending);
            found.cursor = Some(last.map_or_else(|| FINISHED_PREFIX.to_owned(), format_finished_cursor));
        }
        Ok(found)
    }

    /// Returns `None` if there may be more than `limit`.
    async fn read_all_with(
        &self,
        statuses: Vec<TaskStatus>,
        before: Option<&Ending>,
        limit: usize,
    ) -> Result<Option<Found>> {
        let filter = TaskFilter {
            statuses,
            tags: select_tags(Vec::new(), self.criteria.group.clone())?,
            limit,
            ..TaskFilter::default()
        };
        let is_wanted =
            |task: &Task| self.criteria.matches(task) && before.is_none_or(|before| to_ending(task) < *before);

        let page = self.store.list_tasks_where(&filter, &is_wanted).await?;
        if page.cursor.is_some() {
            return Ok(None);
        }

        let mut tasks = page.items;
        tasks.sort_by_cached_key(|task| Reverse(to_ending(task)));
        Ok(Some(Found {
            tasks,
            ..Found::default()
        }))
    }

    /// Reads finished tasks until at least `wanted` have matched. Only sets the cursor if it stops early.
    async fn read_latest(&self, mut before: Option<Ending>, wanted: usize) -> Result<Found> {
        let since = self.criteria.since.unwrap_or(0);
        let mut found = Found::default();
        let mut examined = 0;

        while found.tasks.len() < wanted {
            let size = if examined == 0 { FIRST_BATCH } else { LATER_BATCH };
            let endings = self.store.latest_finished(since, before.clone(), size).await?;
            if endings.is_empty() {
                break;
            }
            if examined >= self.max_looks * TASKS_PER_LOOK {
                found.cursor = before.map(format_finished_cursor);
                found.stopped_early = true;
                break;
            }

            examined += endings.len();
            before = endings.last().cloned();
            let keys = Vec::from_iter(endings.iter().map(|(_, key)| key.clone()));
            for ((at, key), record) in endings.into_iter().zip(self.store.task_records(&keys).await?) {
                // It may have been retried or pruned since the scan.
                let Some(record) = record.filter(|record| record.completed_at == Some(at)) else {
                    continue;
                };
                let task = Task {
                    key,
                    record,
                    deadline_at: None,
                    next_attempt_at: None,
                    stranded: false,
                    state: None,
                };
                if self.criteria.matches(&task) {
                    found.tasks.push(task);
                }
            }
        }
        Ok(found)
    }
}

pub fn is_among_finished(cursor: &str) -> bool {
    cursor.starts_with(FINISHED_PREFIX)
}

fn to_ending(task: &Task) -> Ending {
    (task.completed_at.unwrap_or(0), task.key.clone())
}

fn format_finished_cursor((at, key): Ending) -> String {
    format!("{FINISHED_PREFIX}{at}.{key}")
}

fn parse_finished_cursor(cursor: &str) -> Option<Ending> {
    let (at, key) = cursor.strip_prefix(FINISHED_PREFIX)?.split_once('.')?;
    Some((at.parse().ok()?, key.to_owned()))
}

/// Returns the index of a part, and the backend's cursor within it.
fn parse_unfinished_cursor(cursor: &str) -> Option<(usize, Option<String>)> {
    let mut parts = UNFINISHED_PARTS.iter().enumerate();
    let (index, rest) = parts.find_map(|(index, (prefix, _))| Some((index, cursor.strip_prefix(prefix)?)))?;
    Some((index, (!rest.is_empty()).then(|| rest.to_owned())))
}

fn refuse_cursor(cursor: &str) -> Error {
    Error::invalid("cursor", cursor, "a cursor from an earlier page of the same search")
}
