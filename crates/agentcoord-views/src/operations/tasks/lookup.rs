//! Finds tasks, usually by the ID that a user typed, and makes changes that don't require a claim.

use agentcoord::Error;
use agentcoord::core::ids::{Id, IdPrefix};
use agentcoord::core::limits;
use agentcoord::core::op::{Actor, Verb};
use agentcoord::core::task::{AssignTask, TaskDetail};
use agentcoord_caller::login_name;
use futures_util::future::try_join_all;

use super::id::{explain_lookup_error, resolve_task_id};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::runs::save_run_outcomes;

/// Reads a task, including its description, payload and result.
pub async fn find_task(context: &Context, typed_id: &str) -> Result<TaskDetail, CliError> {
    let store = context.store().await?;
    let id = resolve_task_id(&store, "id", typed_id).await?;

    let found = store.tasks().show(&id).await;
    found.map_err(|error| explain_lookup_error(error, typed_id))
}

/// Returns the tasks' short IDs, in the order they were typed.
pub async fn resolve_task_ids(context: &Context, typed_ids: &[String]) -> Result<Vec<String>, CliError> {
    let store = context.store().await?;
    let ids = try_join_all(typed_ids.iter().map(|typed| resolve_task_id(&store, "id", typed))).await?;

    let found = store.tasks().keys(&ids).await;
    found.map_err(|error| {
        let is_missing =
            |id: &IdPrefix| matches!(&error, Error::NotFound { id: missing, .. } if missing == id.as_str());
        match ids.iter().position(is_missing) {
            Some(index) => explain_lookup_error(error, &typed_ids[index]),
            None => error.into(),
        }
    })
}

/// Sends the request that `build_request` builds from the task's short ID, and returns the task's new state.
pub async fn change_task<V: Verb>(
    context: &Context,
    actor: &Actor,
    typed_id: &str,
    build_request: impl FnOnce(String) -> V,
) -> Result<TaskDetail, CliError> {
    let key = find_task(context, typed_id).await?.task.key;

    let connection = context.connection().await?;
    connection.run(actor, build_request(key.clone())).await?;

    let changed = find_task(context, &key).await?;
    if changed.task.status.is_final() {
        connection.finish_cancelling().await;
    }
    if changed.task.facts().is_part_of_run() {
        save_run_outcomes(context).await;
    }
    Ok(changed)
}

/// Assigns a task to a session on behalf of the person at the terminal. If `to` is `None`, the task returns to the
/// queue.
pub async fn assign_task(context: &Context, typed_id: &str, to: Option<Id>) -> Result<TaskDetail, CliError> {
    let person = Actor::Human(login_name(context.environment()));
    let build_request = |key| AssignTask {
        key,
        to,
        fallback: Some(limits::SHELL_TASK_LEASE),
    };
    change_task(context, &person, typed_id, build_request).await
}
