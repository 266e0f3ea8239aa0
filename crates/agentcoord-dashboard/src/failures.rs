//! Retries or cancels a group of failures.

use agentcoord::Error;
use agentcoord::core::task::{CancelTask, RedriveTask};
use agentcoord::core::time::WallMs;
use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::text::count;

pub(crate) enum Remedy<'a> {
    Retry,
    Cancel { reason: &'a str },
}

/// Acts on the tasks that had failed with this cause by `latest`, and haven't changed since. Returns how many, and
/// why any retries were skipped.
pub(crate) async fn resolve_failures(
    context: &Context,
    cause: &str,
    latest: WallMs,
    remedy: Remedy<'_>,
) -> Result<(u64, Vec<Error>), CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;
    let store = context.store().await?;
    let backlog = context.backlog.read(&store).await?;
    let groups = backlog.failure_groups().iter().filter(|group| group.cause == cause);

    let mut changed = 0;
    let mut skipped = Vec::new();
    for (key, failed_at) in groups
        .flat_map(|group| &group.tasks)
        .rev()
        .filter(|(_, at)| *at <= latest)
        .cloned()
    {
        let current = store.task_records(std::slice::from_ref(&key)).await?.pop().flatten();
        if current.is_none_or(|task| task.completed_at != Some(failed_at)) {
            continue;
        }

        let outcome = match remedy {
            Remedy::Retry => connection.run(&actor, RedriveTask::new(key)).await,
            Remedy::Cancel { reason } => {
                connection
                    .run(&actor, CancelTask::new(key, Some(reason.to_owned())))
                    .await
            }
        };
        match outcome {
            Ok(_) => changed += 1,
            Err(Error::WrongState { .. } | Error::NotFound { .. }) => {}
            Err(error) if error.is_unsafe_retry() => skipped.push(error),
            Err(error) => {
                return Err(CliError::from(error).notes(vec![format!("{} had been changed", count(changed, "task"))]));
            }
        }
    }
    connection.finish_cancelling().await;
    Ok((changed, skipped))
}
