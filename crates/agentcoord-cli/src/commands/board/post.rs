//! `board post`.

use agentcoord::core::board::{OpenThread, ThreadPriority};
use agentcoord_views::board::mentions;
use agentcoord_views::board::view::PostedView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::board::send_post;
use agentcoord_views::operations::delivery::note_delivery;

use super::addressee;
use crate::terminal::input;

/// Arguments for `board post`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A one-line title
    title: String,
    /// The first message, or - to read it from stdin; agents and roles mentioned as @NAME are notified
    message: Option<String>,
    /// Send to an agent (@NAME), all agents with a role (@ROLE), or a person (human:NAME) (repeatable)
    #[arg(long, value_name = "@WHO", value_parser = addressee::parse)]
    to: Vec<String>,
    /// Set the priority: high, normal or low
    #[arg(long, value_name = "WORD", default_value = "normal", value_parser = parse_priority)]
    priority: ThreadPriority,
    /// Add a tag (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Link the thread to a path or task
    #[arg(long, value_name = "PATH|ID")]
    link: Option<String>,
    /// Idempotency key; reusing it within 24 hours returns the original thread
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

pub(super) fn parse_priority(word: &str) -> Result<ThreadPriority, String> {
    ThreadPriority::parse(word).map_err(|_| "expected high, normal or low".to_owned())
}

/// Starts a thread.
///
/// # Errors
/// `INVALID` for bad input, or `NOT_FOUND` for an unknown recipient.
pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let text = match args.message {
        Some(typed) => Some(input::text("message", typed)?),
        // Recipients need a message to receive, so fall back to the title.
        None if !args.to.is_empty() => Some(args.title.clone()),
        None => None,
    };
    if let Some(text) = &text {
        mentions::warn_about_unknown_mentions(context, text).await?;
    }

    let mut body = OpenThread::new(args.title, text);
    body.priority = args.priority;
    body.tags = args.tags;
    body.link = args.link;
    body.to = args.to;
    body.key = args.key;

    let posted = send_post(context, body.seal()).await?;
    note_delivery(context, &posted).await;
    Ok(posted.into())
}
