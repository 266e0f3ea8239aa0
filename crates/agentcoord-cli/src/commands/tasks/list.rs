//! `tasks list`.

use agentcoord::core::task::{TaskFilter, TaskStatus};

use super::listing::TaskList;
use crate::context::Context;
use crate::context::agent_filter::AgentFilter;
use crate::error::CliError;
use crate::number;

/// Which tasks to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only list tasks in this state (repeatable)
    #[arg(long = "status", value_name = "STATE", value_parser = status)]
    statuses: Vec<TaskStatus>,
    /// Only list tasks with this tag; repeat to match any of several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    #[command(flatten)]
    whose: AgentFilter,
    /// Only list tasks whose title contains this text
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Show at most this many tasks
    #[arg(long, value_name = "N", default_value = "50", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Continue from the cursor printed with the previous page
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

fn status(word: &str) -> Result<TaskStatus, String> {
    // Accept "done" too, because that's the subcommand that completes a task.
    let word = if word == "done" { "completed" } else { word };
    TaskStatus::parse(&word.replace([' ', '-'], "_")).map_err(|_| {
        let known: Vec<&str> = TaskStatus::ALL.iter().map(|s| s.word()).collect();
        format!("expected one of {}", known.join(", "))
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
