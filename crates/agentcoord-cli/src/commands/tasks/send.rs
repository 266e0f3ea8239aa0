//! `tasks send`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;
use agentcoord_views::tasks::send::send_to_task;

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
    /// Send it on this topic, which `task.receive` has to name to get it
    #[arg(long)]
    topic: Option<String>,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let message = input::json(context, "message", args.message, args.message_text)?.unwrap_or_default();
    send_to_task(context, &args.id, message, args.key, args.topic).await
}
