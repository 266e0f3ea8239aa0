//! A list of tasks, as `tasks list` and `me` show it.

use std::collections::{HashMap, HashSet};

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord::monitoring::task_state::TaskState;
use serde::Serialize;

use super::view::{TaskView, build_grid};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::search::criteria::has_error;
use crate::operations::tasks::search::{Criteria, Search, StateFilter};
use crate::output::{Format, Page, Render, Tone, Total, items};
use crate::story::list_missing_work;

/// The maximum number of tasks to list for one agent.
const MAX_CLAIMED_TASKS: usize = 100;
/// The maximum number of pages that one call reads when few tasks match the filter.
const MAX_PAGES: usize = 10;

/// We stop counting matching tasks at this number.
const MAX_COUNTED_TASKS: usize = 1_000;

/// Tasks that a table lists together.
#[derive(Clone, Copy)]
struct Group<'a> {
    /// What's put in front of the backend's cursor when a page ends in this group, as in `ready.CURSOR`.
    cursor_prefix: &'static str,
    statuses: &'a [TaskStatus],
}

/// The groups that a table starts with. The backend's own order would put blocked tasks before these.
const LEADING_GROUPS: [Group<'static>; 2] = [
    Group {
        cursor_prefix: "active.",
        statuses: &[TaskStatus::Claimed, TaskStatus::InProgress],
    },
    Group {
        cursor_prefix: "ready.",
        statuses: &[TaskStatus::Pending],
    },
];

#[derive(Debug, Serialize)]
pub struct TaskList {
    items: Vec<TaskView>,
    cursor: Option<String>,
    #[serde(flatten)]
    total: Total,
    /// Whether the search gave up before the page was full.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stopped_early: bool,
    /// Whether a search for failed tasks has left out dead ones, which the inbox calls failed too.
    #[serde(skip)]
    pub omits_dead: bool,
}

impl Render for TaskList {
    fn table(&self, page: &mut Page) {
        let none = if self.cursor.is_none() {
            "no tasks"
        } else {
            "no tasks found yet"
        };
        page.list(
            build_grid(&self.items, page.is_terminal()).or_line(none),
            self.total,
            "agentcoord tasks",
            self.cursor.as_deref(),
        );
        if self.omits_dead {
            page.toned(
                Tone::Warn,
                "Tasks that have run out of attempts are dead. To list those too, add --status dead.",
            );
        }
        if self.stopped_early {
            page.toned(
                Tone::Warn,
                "The search stopped early, so the next page may have more matches.",
            );
        }
    }

    items!(|task| task.id.clone());
}

impl TaskList {
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Reads the tasks that an agent has claimed and not yet finished.
    #[boxed]
    pub async fn claimed_by(context: &Context, agent: &str) -> Result<TaskList, CliError> {
        let filter = TaskFilter {
            statuses: TaskState::Active.statuses(),
            claimed_by: Some(agent.to_owned()),
            limit: MAX_CLAIMED_TASKS,
            ..TaskFilter::default()
        };
        Self::read(context, filter, &[], None).await
    }

    /// Reads one page of the tasks that match a filter, and one of the `states` if there are any.
    pub async fn read(
        context: &Context,
        mut filter: TaskFilter,
        states: &[StateFilter],
        error: Option<&str>,
    ) -> Result<Self, CliError> {
        filter.statuses.extend(states.iter().flat_map(|state| state.statuses()));
        if error.is_some() && states.is_empty() {
            // A task that has recovered keeps its last error, but nobody is looking for that.
            filter.statuses.extend(
                TaskStatus::ALL
                    .into_iter()
                    .filter(|status| *status != TaskStatus::Completed),
            );
        }
        let store = context.store().await?;
        let reader = Reader {
            store: &store,
            states,
            error,
        };

        let (items, cursor) = match context.options().format {
            Format::Table => reader.read_by_urgency(filter.clone()).await?,
            // Scripts rely on the backend's order.
            Format::Json | Format::Jsonl | Format::Id => reader.read_page(filter.clone()).await?,
        };
        let stopped_early = cursor.is_some() && items.len() < filter.limit;
        let items = to_views(context, items).await;
        let total = match (&filter.cursor, &cursor) {
            // This is both the first page and the last, so it has every match.
            (None, None) => Total::exactly(items.len()),
            _ => reader.count_matches(filter).await?,
        };
        Ok(Self {
            items,
            cursor,
            total,
            stopped_early,
            omits_dead: false,
        })
    }

    /// Reads one page of a search, which has its own order.
    pub async fn search(
        context: &Context,
        criteria: &Criteria,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Self, CliError> {
        let search = Search {
            store: &context.store().await?,
            criteria,
            max_looks: MAX_PAGES,
        };
        let found = search.read_page(cursor, limit).await?;

        let items = to_views(context, found.tasks).await;
        Ok(Self {
            total: match (cursor, &found.cursor) {
                (None, None) => Total::exactly(items.len()),
                _ => Total::at_least(items.len()),
            },
            items,
            cursor: found.cursor,
            stopped_early: found.stopped_early,
            omits_dead: false,
        })
    }
}

/// Prepares tasks for a list. For people, it also says which of a team's results are gone.
pub async fn to_views(context: &Context, mut tasks: Vec<Task>) -> Vec<TaskView> {
    let mut missing = HashMap::new();
    if context.options().format == Format::Table {
        missing = list_missing_work(context, &tasks).await;
        // People see a dropped task once, without its stand-in.
        let listed: HashSet<String> = tasks.iter().map(|task| task.key.clone()).collect();
        tasks.retain(|task| task.facts().stands_in_for().is_none_or(|key| !listed.contains(&key)));
    }

    let to_view = |task: Task| {
        let word = missing.remove(&task.key);
        TaskView::from(task).with_word(word)
    };
    tasks.into_iter().map(to_view).collect()
}

/// Some tasks, and the cursor to continue from.
type TaskPage = (Vec<Task>, Option<String>);

struct Reader<'a> {
    store: &'a Store,
    states: &'a [StateFilter],
    error: Option<&'a str>,
}

impl Reader<'_> {
    async fn count_matches(&self, filter: TaskFilter) -> Result<Total, CliError> {
        // The backend keeps a count for each status. For any other filter, we have to read the tasks.
        let is_by_status = self.states.iter().all(|state| state.is_by_status());
        let has_other_criteria =
            !filter.tags.is_empty() || filter.claimed_by.is_some() || filter.text.is_some() || self.error.is_some();
        if is_by_status && !has_other_criteria {
            let (mut counts, _) = self.store.now().await?;
            let number: i64 = list_statuses(&filter).map(|status| *status.counter(&mut counts)).sum();
            return Ok(Total::exactly(usize::try_from(number).unwrap_or(0)));
        }

        let from_start = TaskFilter {
            cursor: None,
            limit: MAX_COUNTED_TASKS,
            ..filter
        };
        Ok(match self.read_page(from_start).await? {
            (found, None) => Total::exactly(found.len()),
            (found, Some(_)) => Total::at_least(found.len()),
        })
    }

    /// Like [`Self::read_page`], but reads each of the [`LEADING_GROUPS`] in turn, and then all the other tasks.
    async fn read_by_urgency(&self, filter: TaskFilter) -> Result<TaskPage, CliError> {
        let other_statuses = list_other_statuses();
        let last_group = Group {
            cursor_prefix: "",
            statuses: &other_statuses,
        };

        // This is cleared once we reach the group that it points into. Later groups are read from their start.
        let mut resume_at = filter.cursor.as_deref();
        let mut items = Vec::new();

        for group in LEADING_GROUPS.into_iter().chain([last_group]) {
            let statuses: Vec<_> = list_statuses(&filter)
                .filter(|status| group.statuses.contains(status))
                .collect();
            if statuses.is_empty() {
                continue;
            }

            let cursor = match resume_at {
                None => None,
                Some(cursor) => match cursor.strip_prefix(group.cursor_prefix) {
                    Some(within_group) => Some(within_group.to_owned()),
                    // The cursor points into a later group, so an earlier page has listed this one.
                    None => continue,
                },
            };
            resume_at = None;

            let group_filter = TaskFilter {
                statuses,
                cursor,
                limit: filter.limit - items.len(),
                ..filter.clone()
            };
            let (found, next) = self.read_page(group_filter).await?;
            items.extend(found);
            if let Some(next) = next {
                return Ok((items, Some(format!("{}{next}", group.cursor_prefix))));
            }
        }

        // A cursor that no group has recognized comes from machine-readable output, which uses the backend's order.
        if resume_at.is_some() {
            return self.read_page(filter).await;
        }
        Ok((items, None))
    }

    /// Reads up to `filter.limit` matching tasks, in the backend's order.
    async fn read_page(&self, mut filter: TaskFilter) -> Result<TaskPage, CliError> {
        let is_wanted = |task: &Task| {
            (self.states.is_empty() || self.states.iter().any(|state| state.matches(task)))
                && has_error(task, self.error)
        };
        let mut items = Vec::new();

        // The backend returns short pages when few tasks match.
        for _ in 0..MAX_PAGES {
            let page = self.store.list_tasks_where(&filter, &is_wanted).await?;

            filter.limit -= page.items.len();
            filter.cursor = page.cursor;
            items.extend(page.items);
            if filter.limit == 0 || filter.cursor.is_none() {
                break;
            }
        }
        Ok((items, filter.cursor))
    }
}

/// Lists the statuses that are in none of the [`LEADING_GROUPS`].
fn list_other_statuses() -> Vec<TaskStatus> {
    let is_leading = |status: &TaskStatus| LEADING_GROUPS.iter().any(|group| group.statuses.contains(status));
    TaskStatus::ALL
        .into_iter()
        .filter(|status| !is_leading(status))
        .collect()
}

/// Lists the statuses that a filter allows. A filter that names none allows them all.
fn list_statuses(filter: &TaskFilter) -> impl Iterator<Item = TaskStatus> {
    let is_wanted = |status: &TaskStatus| filter.statuses.is_empty() || filter.statuses.contains(status);
    TaskStatus::ALL.into_iter().filter(is_wanted)
}
