//! `tasks list`.

use agentcoord::core::task::{TaskFilter, TaskStatus};

use super::listing::TaskList;
use crate::context::Context;
use crate::context::agent_filter::AgentFilter;
use crate::error::CliError;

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

/// Lists tasks.
///
/// # Errors
/// `INVALID` for an invalid cursor.
pub(crate) async fn run(context: &Context, args: Args) -> Result<TaskList, CliError> {
    let filter = TaskFilter {
        statuses: args.statuses,
        tags: args.tags,
        claimed_by: args.whose.agent(context).await?,
        text: args.text,
        limit: args.limit.into(),
        cursor: args.cursor,
    };
    TaskList::read(context, filter).await
}
