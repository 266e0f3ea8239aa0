//! Retries one task.

use agentcoord::core::task::{RedriveTask, Task};
use agentcoord::core::workflow::RestartTask;
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::runs::{note_how_to_continue, point_to_feedback};
use crate::operations::tasks::lookup::{change_task, find_task};

/// Where a retry starts.
#[derive(Clone, Copy, Debug)]
pub enum RetryFrom<'a> {
    /// At the call that failed. With `resume`, even if the saved steps may have been undone.
    Failure {
        resume: bool,
    },
    Start,
    Step(&'a str),
}

pub async fn retry_one(context: &Context, id: &str, from: RetryFrom<'_>) -> Result<OneTask, CliError> {
    let actor = &context.invocation().principal(IfUnknown::Register).await?.actor;
    let known = find_task(context, id).await?.task;
    let retried = match from {
        RetryFrom::Step(step) => {
            let connection = context.connection().await?;
            let request = connection.plan_redo(&known.key, step).await?;
            let redone = change_task(context, actor, &known.key, |_| request).await;
            connection.finish_cancelling().await;
            redone
        }
        RetryFrom::Start => {
            let restarted = change_task(context, actor, &known.key, |key| RestartTask { key }).await;
            context.connection().await?.finish_cancelling().await;
            restarted
        }
        RetryFrom::Failure { resume } => {
            change_task(context, actor, &known.key, |key| RedriveTask { key, resume }).await
        }
    };
    let retried = retried.map_err(|error| suggest_alternatives(error, &known))?;

    if retried.task.facts().is_part_of_run() {
        note_how_to_continue(context, &retried.task).await;
    }
    Ok(OneTask::brief(retried))
}

/// Says what to do instead with a task that couldn't be retried.
pub fn suggest_alternatives(error: CliError, task: &Task) -> CliError {
    let Some(wait) = task.facts().wait() else {
        return point_to_feedback(error, task);
    };
    error
        .notes(vec![format!("it's {wait}, and will continue by itself")])
        .next(
            "to start it over",
            format!("agentcoord tasks retry {} --from-start", task.key),
        )
}
