//! Replies to a thread.

use agentcoord::core::board::{PostMessage, ThreadStatus};
use agentcoord::monitoring::attention::QUESTION_TAG;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::find_reviewed_branch;

use super::mentions::warn_about_unknown_mentions;
use super::view::PostedView;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::board::{find_thread_to_change, send_post};
use crate::operations::delivery::note_delivery;
use crate::operations::runs::note_how_to_continue;
use crate::operations::tasks::lookup::find_task;

#[derive(Debug, Default)]
pub struct ReplyOptions {
    /// Recipients who aren't in the thread.
    pub to: Vec<String>,
    /// Whether to resolve the thread.
    pub resolve: bool,
    /// An idempotency key.
    pub key: Option<String>,
}

/// Appends a message.
///
/// # Errors
/// `NOT_FOUND` for an unknown thread or recipient, or `AMBIGUOUS` if several threads match.
pub async fn post_reply(
    context: &Context,
    id: &str,
    text: String,
    options: ReplyOptions,
) -> Result<PostedView, CliError> {
    // Resolve short prefixes here, because the backend needs at least eight digits.
    let thread = match find_thread_to_change(context, id).await {
        Ok(thread) => thread,
        Err(error) => return Err(suggest_telling(context, error, id).await),
    };
    warn_about_unknown_mentions(context, &text).await?;

    let status = options.resolve.then_some(ThreadStatus::Resolved);
    let body = PostMessage {
        to: options.to,
        key: options.key,
        status,
        ..PostMessage::new(thread.key, text)
    };
    let posted = send_post(context, body.seal()).await?;
    note_delivery(context, &posted).await;

    let thread = &posted.thread.record;
    if thread.tags.iter().any(|tag| tag == QUESTION_TAG)
        && let Some(link) = &thread.link
        && let Ok(asking) = find_task(context, link).await
        && asking.task.facts().is_waiting_for_answer()
    {
        note_how_to_continue(context, &asking.task).await;
    }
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
