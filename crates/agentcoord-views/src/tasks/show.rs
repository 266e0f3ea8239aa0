//! Reads everything about one task.

use agentcoord::core::task::TaskDetail;
use agentcoord::settings::keys::STUCK_AFTER;

use super::view::{HoldView, OneTask, WorkflowView};
use crate::context::Context;
use crate::error::CliError;
use crate::output::origin::load_titles;
use crate::story::{LatestActions, Placement, StoryView};

/// Reads everything that there is to show about a task.
pub async fn read_in_full(context: &Context, task: TaskDetail, lists_all: bool) -> Result<OneTask, CliError> {
    let dependency_results = context.connection().await?.dependency_results(&task).await?;
    let story = StoryView::read(context, (&task.task).into()).await?;
    let transcript = match context.options().quiet {
        true => None,
        false => LatestActions::read(context, &task.task)?,
    };
    // Like the story, this is only for people.
    let placement = match story {
        Some(_) => Placement::read(context, &task.task).await,
        None => Placement::default(),
    };

    let stuck_after = context.settings().duration(STUCK_AFTER);
    let workflow = WorkflowView::read(&context.store().await?, &task.task, lists_all, stuck_after).await?;
    let held_by = HoldView::read(&context.store().await?, &task.task).await?;

    let mut view = OneTask::full(task, dependency_results);
    view.task = view.task.with_word(placement.word);
    load_titles(context.connection().await?, Vec::from_iter(&mut view.task.parent)).await?;
    view.task.workflow = Some(workflow);
    view.task.held_by = held_by;
    view.story = story;
    view.placement = placement.sentence;
    view.transcript = transcript;
    Ok(view)
}
