//! Sends a message to a task.

use agentcoord::core::workflow::{SendToTask, Sent};
use agentcoord_caller::IfUnknown;

use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;
use crate::output::Fact;
use crate::output::text::task_label;

/// Sends a message, which has to be JSON.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `WRONG_STATE` if it has finished.
pub async fn send_to_task(context: &Context, id: &str, message: String, key: Option<String>) -> Result<Fact, CliError> {
    let task = find_task(context, id).await?.task;
    if task.facts().is_part_of_run() {
        let error = CliError::invalid("a team's task would never read this message");
        return Err(error.next("write to its agent", format!("agentcoord tell {} MESSAGE", task.key)));
    }

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let request = SendToTask::new(task.id.clone(), message, key);
    let Sent { key, duplicate, .. } = context.connection().await?.run(&actor, request).await?;

    let outcome = if duplicate {
        "already sent with this key"
    } else {
        "sent"
    };
    let line = format!("{outcome} to {}", task_label(&key, &task.title));
    Ok(Fact::new(
        line,
        &key,
        [("task", key.as_str().into()), ("duplicate", duplicate.into())],
    ))
}
