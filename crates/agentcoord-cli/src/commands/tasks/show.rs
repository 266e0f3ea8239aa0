//! `tasks show`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::{Answer, IntoAnswer};
use agentcoord_views::tasks::show::read_in_full;
use agentcoord_views::tasks::view::step::WholeStep;

use super::follow::follow;

/// Arguments for `tasks show`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    id: String,
    /// Print what the task's steps emit, or what a team's agent says and does, until the task ends
    #[arg(short, long)]
    follow: bool,
    /// List every saved step and subtask, not just 20 of each. JSON output always lists them all, with each step's full
    /// result
    #[arg(long, conflicts_with = "follow")]
    all: bool,
    /// Print the whole result of this saved step, showing any text in it as plain text instead of JSON
    #[arg(long, value_name = "NAME", conflicts_with_all = ["follow", "all"])]
    step: Option<String>,
}

/// Shows a task.
///
/// # Errors
/// `NOT_FOUND` if no task matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let task = find_task(context, &args.id).await?;
    if args.follow {
        return Ok(follow(context, &task.task.key).await?.into_answer());
    }
    if let Some(name) = &args.step {
        return Ok(WholeStep::read(&context.store().await?, &task.task, name)
            .await?
            .into_answer());
    }

    Ok(read_in_full(context, task, args.all).await?.into_answer())
}
