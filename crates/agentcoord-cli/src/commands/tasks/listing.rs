//! A list of tasks, as `tasks list` and `me` show it.

use agentcoord::Store;
use agentcoord::core::boxed;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use serde::Serialize;

use super::view::{TaskView, grid};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Format, Page, Render, Total, items};

/// The maximum number of tasks to list for one agent.
const MAX_CLAIMED_TASKS: usize = 100;
/// The maximum number of pages that one call reads when few tasks match the filter.
const MAX_PAGES: usize = 10;

/// We stop counting matching tasks at this number.
const MAX_COUNTED_TASKS: usize = 1_000;

const ACTIVE_STATUSES: [TaskStatus; 2] = [TaskStatus::Claimed, TaskStatus::InProgress];
/// Marks a cursor that points into the active tasks, meaning that the other tasks are still to come.
const ACTIVE_CURSOR_PREFIX: &str = "active.";

#[derive(Debug, Serialize)]
pub(crate) struct TaskList {
    items: Vec<TaskView>,
    cursor: Option<String>,
    #[serde(flatten)]
    total: Total,
}

impl Render for TaskList {
    fn table(&self, page: &mut Page) {
        let none = if self.cursor.is_none() {
            "no tasks"
        } else {
            "no tasks found yet"
        };
        page.list(
            grid(&self.items).or_line(none),
            self.total,
            "agentcoord tasks",
            self.cursor.as_deref(),
        );
    }

    items!(|task| task.id.clone());
}

impl TaskList {
    /// Reads the tasks that an agent has claimed and not yet finished.
    #[boxed]
    pub(crate) async fn claimed_by(context: &Context, agent: &str) -> Result<TaskList, CliError> {
        let filter = TaskFilter {
            statuses: ACTIVE_STATUSES.to_vec(),
            claimed_by: Some(agent.to_owned()),
            limit: MAX_CLAIMED_TASKS,
            ..TaskFilter::default()
        };
        Self::read(context, filter).await
    }

    /// Reads one page of the tasks that match a filter.
    pub(super) async fn read(context: &Context, filter: TaskFilter) -> Result<Self, CliError> {
        let store = context.store().await?;
        let (items, cursor) = match context.options().format {
            Format::Table => read_active_first(&store, filter.clone()).await?,
            // Scripts rely on the backend's order.
            Format::Json | Format::Jsonl | Format::Id => read_page(&store, filter.clone()).await?,
        };
        let total = match (&filter.cursor, &cursor) {
            (None, None) => Total::exactly(items.len()),
            _ => count_matches(&store, filter).await?,
        };
        Ok(Self {
            items: items.into_iter().map(TaskView::from).collect(),
            cursor,
            total,
        })
    }
}

/// Returns the number of tasks that match a filter.
async fn count_matches(store: &Store, filter: TaskFilter) -> Result<Total, CliError> {
    // The backend keeps a count for each state. For any other filter, we have to read the tasks.
    if filter.tags.is_empty() && filter.claimed_by.is_none() && filter.text.is_none() {
        let (mut counts, _) = store.now().await?;
        let wanted = |status: &TaskStatus| filter.statuses.is_empty() || filter.statuses.contains(status);
        let number: i64 = TaskStatus::ALL
            .into_iter()
            .filter(wanted)
            .map(|status| *status.counter(&mut counts))
            .sum();
        return Ok(Total::exactly(usize::try_from(number).unwrap_or(0)));
    }
    let (found, rest) = read_page(
        store,
        TaskFilter {
            cursor: None,
            limit: MAX_COUNTED_TASKS,
            ..filter
        },
    )
    .await?;
    Ok(if rest.is_none() {
        Total::exactly(found.len())
    } else {
        Total::at_least(found.len())
    })
}

/// Like [`read_page`], but starts with the tasks that agents are working on.
async fn read_active_first(store: &Store, filter: TaskFilter) -> Result<(Vec<Task>, Option<String>), CliError> {
    let (active, others): (Vec<_>, Vec<_>) = TaskStatus::ALL
        .into_iter()
        .filter(|status| filter.statuses.is_empty() || filter.statuses.contains(status))
        .partition(|status| ACTIVE_STATUSES.contains(status));
    if active.is_empty() || others.is_empty() {
        return read_page(store, filter).await;
    }

    let select = |statuses, cursor: Option<&str>, limit| TaskFilter {
        statuses,
        cursor: cursor.map(str::to_owned),
        limit,
        ..filter.clone()
    };

    let cursor = filter.cursor.as_deref();
    let active_cursor = cursor.and_then(|cursor| cursor.strip_prefix(ACTIVE_CURSOR_PREFIX));
    if cursor.is_some() && active_cursor.is_none() {
        return read_page(store, select(others, cursor, filter.limit)).await;
    }

    let (mut items, next) = read_page(store, select(active, active_cursor, filter.limit)).await?;
    if let Some(next) = next {
        return Ok((items, Some(format!("{ACTIVE_CURSOR_PREFIX}{next}"))));
    }

    let (rest, next) = read_page(store, select(others, None, filter.limit - items.len())).await?;
    items.extend(rest);
    Ok((items, next))
}

/// Returns matching tasks, and the cursor to continue from.
async fn read_page(store: &Store, mut filter: TaskFilter) -> Result<(Vec<Task>, Option<String>), CliError> {
    let mut items = Vec::new();
    // The backend returns short pages when few tasks match.
    for _ in 0..MAX_PAGES {
        let page = store.tasks().list(&filter).await?;
        filter.limit -= page.items.len();
        filter.cursor = page.cursor;
        items.extend(page.items);
        if filter.limit == 0 || filter.cursor.is_none() {
            break;
        }
    }
    Ok((items, filter.cursor))
}
