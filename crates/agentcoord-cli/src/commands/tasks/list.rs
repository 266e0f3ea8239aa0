//! `tasks list`.

use agentcoord::Store;
use agentcoord::core::boxed;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use serde::Serialize;

use super::view::{TaskView, grid};
use crate::context::Context;
use crate::context::agent_filter::AgentFilter;
use crate::error::CliError;
use crate::output::{Page, Render, Total, items};

/// Which tasks to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only this state; repeat for several
    #[arg(long = "status", value_name = "STATE", value_parser = status)]
    statuses: Vec<TaskStatus>,
    /// Only tasks with this tag; repeat to accept any of several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    #[command(flatten)]
    whose: AgentFilter,
    /// Only tasks with this text in the title
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Maximum number of rows
    #[arg(long, value_name = "N", default_value = "50", value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Continue after an earlier page: the cursor that it printed
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

fn status(word: &str) -> Result<TaskStatus, String> {
    // The verb for a completed task is `done`.
    let word = if word == "done" { "completed" } else { word };
    TaskStatus::parse(&word.replace([' ', '-'], "_")).map_err(|_| {
        let known: Vec<&str> = TaskStatus::ALL.iter().map(|s| s.word()).collect();
        format!("use one of {}", known.join(", "))
    })
}

/// The most tasks that are listed for one agent.
const MOST_HELD: usize = 100;
/// Pages that one call reads at most, with a filter that few tasks match.
const LOOKS: usize = 10;

/// Counting of the tasks that match a filter stops at this number.
const COUNTED: usize = 1_000;

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<TaskView>,
    cursor: Option<String>,
    #[serde(flatten)]
    total: Total,
}

impl Render for View {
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

/// Lists tasks.
///
/// # Errors
/// `INVALID` for an invalid cursor.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let filter = TaskFilter {
        statuses: args.statuses,
        tags: args.tags,
        claimed_by: args.whose.agent(context).await?,
        text: args.text,
        limit: args.limit.into(),
        cursor: args.cursor,
    };
    of(context, filter).await
}

/// Returns the tasks that an agent has claimed and not ended.
///
/// # Errors
/// When the engine cannot be reached.
#[boxed]
pub(crate) async fn held_by(context: &Context, agent: &str) -> Result<View, CliError> {
    let statuses = vec![TaskStatus::Claimed, TaskStatus::InProgress];
    let claimed_by = Some(agent.to_owned());
    of(
        context,
        TaskFilter {
            statuses,
            claimed_by,
            limit: MOST_HELD,
            ..TaskFilter::default()
        },
    )
    .await
}

async fn of(context: &Context, filter: TaskFilter) -> Result<View, CliError> {
    let store = context.store().await?;
    let (items, cursor) = read(&store, filter.clone()).await?;
    let total = match (&filter.cursor, &cursor) {
        (None, None) => Total::exactly(items.len()),
        _ => total(&store, filter).await?,
    };
    Ok(View {
        items: items.into_iter().map(TaskView::from).collect(),
        cursor,
        total,
    })
}

/// Returns the number of tasks that match a filter.
async fn total(store: &Store, filter: TaskFilter) -> Result<Total, CliError> {
    // The store counts the tasks of each state. For other filters, the tasks have to be read.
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
    let (found, rest) = read(
        store,
        TaskFilter {
            cursor: None,
            limit: COUNTED,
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

/// Returns matching tasks, and the cursor to continue from.
async fn read(store: &Store, mut filter: TaskFilter) -> Result<(Vec<Task>, Option<String>), CliError> {
    let mut items = Vec::new();
    // The store returns short pages when few tasks match.
    for _ in 0..LOOKS {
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
