//! `board resolve` and `board reopen`.

use agentcoord::core::board::{PostMessage, ThreadStatus, UpdateThread};
use agentcoord_views::board::view::PostedView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::board::{find_thread_to_change, send_post};

use crate::terminal::input;

/// Arguments for `board resolve` and `board reopen`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Thread ID or unique prefix
    id: String,
    /// Also post this message to the thread; - reads it from stdin
    #[arg(short, long, value_name = "TEXT")]
    message: Option<String>,
}

/// Moves a thread to another state.
///
/// # Errors
/// `NOT_FOUND` if no thread matches, or `AMBIGUOUS` if several do.
pub(super) async fn run(context: &Context, args: Args, status: ThreadStatus) -> Result<PostedView, CliError> {
    let text = args.message.map(|typed| input::text("message", typed)).transpose()?;
    let thread = find_thread_to_change(context, &args.id).await?;

    let Some(text) = text else {
        let body = UpdateThread::to(thread.key, status);
        return send_post(context, body).await.map(PostedView::from);
    };

    let body = PostMessage {
        status: Some(status),
        ..PostMessage::new(thread.key, text)
    };
    send_post(context, body.seal()).await.map(PostedView::from)
}
