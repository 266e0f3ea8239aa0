//! Cancels a task.

use agentcoord::core::task::{CancelTask, Task};
use agentcoord_caller::IfUnknown;
use agentcoord_team::make_cancellable;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::runs::point_to_feedback;
use crate::operations::tasks::lookup::change_task;

/// Cancels the task, and notifies the agent that claimed it.
pub async fn cancel_task(context: &Context, task: &Task, reason: Option<String>) -> Result<OneTask, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    make_cancellable(context.connection().await?, &actor, task).await?;

    match change_task(context, &actor, &task.key, |key| CancelTask::new(key, reason)).await {
        Ok(cancelled) => Ok(OneTask::brief(cancelled)),
        Err(error) => Err(point_to_feedback(error, task)),
    }
}
