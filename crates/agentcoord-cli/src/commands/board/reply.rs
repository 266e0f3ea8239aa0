//! `board reply`.

use agentcoord::core::board::{PostMessage, ThreadStatus};
use agentcoord_system::quote::shell_quote;
use agentcoord_team::find_reviewed_branch;

use super::addressee;
use super::view::PostedView;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::board::{find_thread_to_change, send_post};
use crate::operations::delivery::note_delivery;
use crate::operations::tasks::lookup::find_task;

/// Arguments for `board reply`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Thread ID or unique prefix, or the ID or label of the task that a question is about
    id: String,
    /// The message, with or without quotes, or - to read it from stdin; agents and roles mentioned as @NAME are notified
    #[arg(required = true)]
    message: Vec<String>,
    /// Also send to someone who isn't in the thread, as in `board post` (repeatable)
    #[arg(long, value_name = "@WHO", value_parser = addressee::parse)]
    to: Vec<String>,
    /// Also resolve the thread
    #[arg(long)]
    resolve: bool,
    /// Idempotency key; reusing it within 24 hours returns the original message
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

/// Appends a message.
///
/// # Errors
/// `NOT_FOUND` for an unknown thread or recipient, or `AMBIGUOUS` if several threads match.
pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let text = input::text("message", args.message.join(" "))?;
    // Resolve short prefixes here, because the backend needs at least eight digits.
    let thread = match find_thread_to_change(context, &args.id).await {
        Ok(thread) => thread,
        Err(error) => return Err(suggest_telling(context, error, &args.id).await),
    };
    addressee::warn_about_unknown_mentions(context, &text).await?;

    let status = args.resolve.then_some(ThreadStatus::Resolved);
    let body = PostMessage {
        to: args.to,
        key: args.key,
        status,
        ..PostMessage::new(thread.key, text)
    };
    let posted = send_post(context, body.seal()).await?;
    note_delivery(context, &posted).await;

    if let Some(branch) = find_reviewed_branch(&posted.thread).map(shell_quote) {
        context.note(&format!(
            "that dismisses the review, but no agent reads it; to ask for a change, run: agentcoord tell {branch} MESSAGE"
        ));
    }
    Ok(posted.into())
}

/// A team's task only has a thread while it has a question.
async fn suggest_telling(context: &Context, error: CliError, typed: &str) -> CliError {
    match find_task(context, typed).await {
        Ok(detail) if error.exit != Exit::Refused && detail.task.facts().is_part_of_run() => error.next(
            "to write to that task",
            format!("agentcoord tell {} MESSAGE", shell_quote(typed)),
        ),
        _ => error,
    }
}
