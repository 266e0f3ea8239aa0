//! `board reply`.

use agentcoord::core::board::{PostMessage, ThreadStatus};

use super::addressee;
use super::view::PostedView;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::operations::board::{find_thread, send_post};

/// What to say, and where.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The thread's id, or a unique prefix
    id: String,
    /// The message; - reads stdin. Agents and roles that it mentions as @NAME receive it
    message: String,
    /// Further addressee beside the participants, as in `board post`; repeat for several
    #[arg(long, value_name = "@WHO", value_parser = addressee::parse)]
    to: Vec<String>,
    /// Resolve the thread as well
    #[arg(long)]
    resolve: bool,
    /// Idempotency key: the same key within 24 h returns the first message
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

/// Appends a message.
///
/// # Errors
/// `NOT_FOUND`, for the thread and for an addressee; `AMBIGUOUS`.
pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let text = input::text("message", args.message)?;
    // Short prefixes are resolved here; the engine accepts prefixes only from eight digits on.
    let thread = find_thread(context, &args.id).await?;
    addressee::tell_of_unknown(context, &text).await?;
    let status = args.resolve.then_some(ThreadStatus::Resolved);
    let body = PostMessage {
        to: args.to,
        key: args.key,
        status,
        ..PostMessage::new(thread.key, text)
    };
    send_post(context, body.seal()).await.map(PostedView::from)
}
