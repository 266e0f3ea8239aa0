//! `tasks edit`: changes a task's title, description, priority or tags.

use agentcoord::core::task::EditTask;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_caller::IfUnknown;
use agentcoord_util::priority;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::tasks::view::OneTask;

use crate::terminal::input;

/// Which task, and what to change.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    id: String,
    /// Set a new one-line title
    #[arg(long, value_name = "TEXT", required_unless_present_any = ["description", "tags", "priority"])]
    title: Option<String>,
    /// Set a new description; use - to read it from stdin, or an empty string to remove it
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    description: Option<String>,
    /// Set a new priority: a number (1 to 5), a word (low, normal, high) or P0 to P4. The highest is 5, or P0
    #[arg(long, value_name = "N", value_parser = priority::parse, allow_negative_numbers = true)]
    priority: Option<u8>,
    /// Replace the task's tags (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
}

/// Changes the given fields, and leaves the rest alone.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `INVALID` for bad input.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = find_task(context, &args.id).await?.task;
    let key = task.key.clone();
    let changes_text = args.title.is_some() || args.description.is_some();
    let is_too_late = match TaskState::of(&task) {
        TaskState::Active | TaskState::Landing | TaskState::Done => task.facts().is_part_of_run(),
        _ => false,
    };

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
    if changes_text && is_too_late {
        context.note(&format!(
            "an agent has already read this task, and won't see the edit; to reach it, run: agentcoord tell {key} MESSAGE"
        ));
    }

    find_task(context, &key).await.map(OneTask::brief)
}
