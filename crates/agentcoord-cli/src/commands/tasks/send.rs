//! `tasks send`.

use agentcoord::core::workflow::{SendToTask, Sent};
use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::Fact;
use agentcoord_views::output::text::task_label;

use crate::terminal::input;

/// Arguments for `tasks send`.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = "Only `task.receive` reads these messages. To write to a coding agent, use `agentcoord tell`.")]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    id: String,
    /// JSON or plain text; @FILE reads it from a file, and - from stdin
    #[arg(required_unless_present = "message_text")]
    message: Option<String>,
    /// Send this as a string, even if it looks like JSON
    #[arg(long, value_name = "TEXT", conflicts_with = "message")]
    message_text: Option<String>,
    /// Send nothing if the task has already been sent a message with this key
    #[arg(long)]
    key: Option<String>,
}

/// Sends the message.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `WRONG_STATE` if it has finished.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let message = input::json(context, "message", args.message, args.message_text)?.unwrap_or_default();
    let task = find_task(context, &args.id).await?.task;
    if task.facts().is_part_of_run() {
        let error = CliError::invalid("a team's task would never read this message");
        return Err(error.next("write to its agent", format!("agentcoord tell {} MESSAGE", task.key)));
    }

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let request = SendToTask::new(task.id.clone(), message, args.key);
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
