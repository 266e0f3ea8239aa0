//! `tasks show`.

use agentcoord::core::task::TaskDetail;
use agentcoord::settings::keys::STUCK_AFTER;

use super::follow::follow;
use super::view::step::WholeStep;
use super::view::{HoldView, OneTask, WorkflowView};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;
use crate::output::origin::load_titles;
use crate::output::{Answer, IntoAnswer};
use crate::story::{LatestActions, Placement, StoryView};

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

/// Reads everything that there is to show about a task.
pub(crate) async fn read_in_full(context: &Context, task: TaskDetail, lists_all: bool) -> Result<OneTask, CliError> {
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
