//! `tasks edit`: changes what a task is about.

use agentcoord::core::task::EditTask;
use agentcoord::priority;
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;

/// Which task, and what to change.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// The new title: one line
    #[arg(long, value_name = "TEXT", required_unless_present_any = ["description", "tags", "priority"])]
    title: Option<String>,
    /// The new description; - reads stdin, and an empty one removes it
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    description: Option<String>,
    /// The new priority: 1 to 5, or low, normal or high; 5 is claimed first
    #[arg(long, value_name = "N", value_parser = priority::parse, allow_negative_numbers = true)]
    priority: Option<u8>,
    /// A tag; the tags that you name replace the old ones; repeat for several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
}

/// Changes the task, and leaves the rest as it is.
///
/// # Errors
/// `NOT_FOUND`; `INVALID` for bad input.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = find_task(context, &args.id).await?.task;
    let key = task.key;

    let mut edit = EditTask::new(task.record.id);
    edit.title = args.title;
    edit.priority = args.priority;
    if !args.tags.is_empty() {
        edit = edit.tags(args.tags);
    }
    if let Some(typed) = args.description {
        let text = input::text("description", typed)?;
        edit = edit.description(Some(text).filter(|text| !text.trim().is_empty()));
    }

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    context.connection().await?.run(&actor, edit).await?;

    find_task(context, &key).await.map(OneTask::brief)
}
