//! `tasks edit`: changes what a task is about.

use agentcoord::core::task::{NewTask, UpdateTask};
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;

/// Which task, and what is different.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// The new title: one line
    #[arg(long, value_name = "TEXT", required_unless_present_any = ["description", "tags"])]
    title: Option<String>,
    /// The new description; - reads stdin, and an empty one removes it
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    description: Option<String>,
    /// A tag; the tags that you name replace the old ones; repeat for several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
}

/// Changes the task, and leaves the rest as it is.
///
/// # Errors
/// `NOT_FOUND`; `INVALID` for bad input.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let known = find_task(context, &args.id).await?;
    let (key, old) = (known.task.key, known.task.record);
    let mut task = NewTask::titled(args.title.unwrap_or(old.title));
    // The request replaces all these fields, so those that stay are sent again.
    task.id = old.id;
    task.issue = old.issue;
    task.tags = if args.tags.is_empty() { old.tags } else { args.tags };
    task.description = match args.description {
        Some(typed) => Some(input::text("description", typed)?).filter(|text| !text.trim().is_empty()),
        None => known.description,
    };
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    context
        .connection()
        .await?
        .run(&actor, UpdateTask::new(key.clone(), task))
        .await?;
    find_task(context, &key).await.map(OneTask::brief)
}
