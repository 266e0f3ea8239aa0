//! Turns flags into a selection of tasks, and asks before retrying or cancelling them together.

use std::collections::{BTreeMap, HashSet};

use agentcoord::core::task::{Task, TaskStatus};
use agentcoord::flow::TaskSelection;
use agentcoord::internal::identify_cause;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::text::count;

use crate::terminal::input;

/// Refuses a blank filter, which usually comes from an unset variable, and would select everything.
pub(crate) fn parse_filter(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        Err("expected some text")
    } else {
        Ok(text.to_owned())
    }
}

/// Builds the selection for `--tag`, `--error` and `--like`.
pub(crate) async fn select(
    context: &Context,
    tags: Vec<String>,
    error: Option<&str>,
    like: Option<&str>,
) -> Result<TaskSelection, CliError> {
    let mut selection = TaskSelection::tagged(tags);
    if let Some(text) = error {
        selection = selection.error(text);
    }

    let Some(id) = like else { return Ok(selection) };
    let task = find_task(context, id).await?.task;
    match &task.error {
        Some(error) if matches!(task.status, TaskStatus::Failed | TaskStatus::Dead) => {
            let backlog = context.backlog.read(&context.store().await?).await?;
            let identity = identify_cause(error);
            let groups = backlog.failure_groups().iter().filter(|group| group.cause == identity);
            let keys = groups
                .flat_map(|group| &group.tasks)
                .map(|(key, _)| key)
                .chain([&task.key])
                .cloned()
                .collect();
            Ok(selection.cause(identity, keys))
        }
        _ => {
            let message = format!(
                "--like needs a failed or dead task, but {} is {}",
                task.key,
                TaskState::of(&task).word()
            );
            Err(CliError::invalid(message).next("list the current failures", "agentcoord inbox"))
        }
    }
}

/// Shows how many tasks there are, and asks whether to `verb` them.
pub(crate) fn confirm(context: &Context, verb: &str, tasks: &[Task]) -> Result<(), CliError> {
    if tasks.is_empty() {
        return Ok(());
    }

    let mut by_state = BTreeMap::new();
    for task in tasks {
        *by_state.entry(TaskState::of(task)).or_insert(0) += 1;
    }
    let states: Vec<String> = by_state
        .iter()
        .map(|(state, number)| format!("{number} {}", state.word()))
        .collect();
    let mut action = format!("{verb} {} ({})", count(tasks.len() as u64, "task"), states.join(", "));

    let causes: HashSet<String> = tasks
        .iter()
        .filter_map(|task| task.error.as_deref().map(identify_cause))
        .collect();
    if causes.len() > 1 {
        action += &format!(" with {} different errors", causes.len());
    }

    let mut error = match input::confirm(context, &format!("This will {action}. Continue?"))? {
        Some(true) => return Ok(()),
        Some(false) => CliError::new(Exit::Refused, "REFUSED", "no task was changed"),
        None => CliError::new(Exit::Invalid, "USAGE", format!("this would {action}")).next("to do that, add", "--yes"),
    };
    error.details["count"] = tasks.len().into();
    Err(error)
}
