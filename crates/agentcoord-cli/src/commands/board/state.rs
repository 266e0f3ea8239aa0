//! `board resolve` and `board reopen`.

use agentcoord::core::board::{PostMessage, ThreadStatus, UpdateThread};

use super::lookup::find_thread;
use super::posted::{self, PostedView};
use crate::context::{Context, input};
use crate::error::CliError;

/// Which thread.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// Post this message in the thread as well; - reads stdin
    #[arg(short, long, value_name = "TEXT")]
    message: Option<String>,
}

/// Moves a thread to another state.
///
/// # Errors
/// `NOT_FOUND`, `AMBIGUOUS`.
pub(super) async fn run(context: &Context, args: Args, status: ThreadStatus) -> Result<PostedView, CliError> {
    let text = args.message.map(|typed| input::text("message", typed)).transpose()?;
    let thread = find_thread(context, &args.id).await?;
    let Some(text) = text else {
        return posted::send(context, UpdateThread::to(thread.key, status)).await;
    };
    let body = PostMessage {
        status: Some(status),
        ..PostMessage::new(thread.key, text)
    };
    posted::send(context, body.seal()).await
}
