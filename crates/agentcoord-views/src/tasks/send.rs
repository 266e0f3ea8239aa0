//! Sends a message to a task.

use agentcoord::core::workflow::{SendToTask, Sent};
use agentcoord_caller::IfUnknown;
use agentcoord_util::escape::mention;

use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;
use crate::output::Fact;
use crate::output::text::task_label;

/// Sends a message, which has to be JSON.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `WRONG_STATE` if it has finished.
pub async fn send_to_task(
    context: &Context,
    id: &str,
    message: String,
    key: Option<String>,
    topic: Option<String>,
) -> Result<Fact, CliError> {
    let task = find_task(context, id).await?.task;
    if task.facts().is_part_of_run() {
        let error = CliError::invalid("a team's task would never read this message");
        return Err(error.next("write to its agent", format!("agentcoord tell {} MESSAGE", task.key)));
    }

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let mut request = SendToTask::new(task.id.clone(), message, key);
    request.topic.clone_from(&topic);
    let Sent { key, duplicate, .. } = context.connection().await?.run(&actor, request).await?;

    if let Some(awaited) = &task.wait_topics
        && !awaited.contains(&topic.unwrap_or_default())
        && !duplicate
    {
        let describe = |topic: &String| match topic.as_str() {
            "" => "without a topic".to_owned(),
            _ => format!("on the topic {}", mention(topic)),
        };
        let awaited = Vec::from_iter(awaited.iter().map(describe)).join(" or ");
        context.note(&format!(
            "it's waiting for a message {awaited}, so it won't read this one yet"
        ));
    }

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
