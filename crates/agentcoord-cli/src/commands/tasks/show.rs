//! `tasks show`.

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;
use crate::story::StoryView;

/// Arguments for `tasks show`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    id: String,
}

/// Shows a task.
///
/// # Errors
/// `NOT_FOUND` if no task matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = find_task(context, &args.id).await?;
    let dependency_results = context.connection().await?.dependency_results(&task).await?;
    let story = StoryView::read(context, (&task.task).into()).await?;

    let mut view = OneTask::full(task, dependency_results);
    view.story = story;
    Ok(view)
}
