//! `board post`.

use agentcoord::core::board::{OpenThread, ThreadPriority};

use super::addressee;
use super::view::PostedView;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::operations::board::send_post;

/// The thread.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The title: one line
    title: String,
    /// The first message; - reads stdin. Agents and roles that it mentions as @NAME receive it
    message: Option<String>,
    /// Addressee: @NAME is an agent, or else all agents with that role; human:NAME is a person; repeat for several
    #[arg(long, value_name = "@WHO", value_parser = addressee::parse)]
    to: Vec<String>,
    /// high, normal or low
    #[arg(long, value_name = "WORD", default_value = "normal", value_parser = priority)]
    priority: ThreadPriority,
    /// A tag; repeat for several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// A related path or task
    #[arg(long, value_name = "PATH|ID")]
    link: Option<String>,
    /// Idempotency key: the same key within 24 h returns the first thread
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

pub(super) fn priority(word: &str) -> Result<ThreadPriority, String> {
    ThreadPriority::parse(word).map_err(|_| "use high, normal or low".to_owned())
}

/// Opens a thread.
///
/// # Errors
/// `INVALID` for bad input; `NOT_FOUND` for an unknown addressee.
pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let text = args.message.map(|typed| input::text("message", typed)).transpose()?;
    // Addressees receive a message; the title is the message when there is no other.
    let text = text.or_else(|| (!args.to.is_empty()).then(|| args.title.clone()));
    if let Some(text) = &text {
        addressee::tell_of_unknown(context, text).await?;
    }
    let mut body = OpenThread::new(args.title, text);
    body.priority = args.priority;
    body.tags = args.tags;
    body.link = args.link;
    body.to = args.to;
    body.key = args.key;
    send_post(context, body.seal()).await.map(PostedView::from)
}
