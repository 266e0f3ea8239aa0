//! `board update`.

use agentcoord::core::board::{ThreadPriority, ThreadStatus, UpdateThread};
use agentcoord_views::board::view::PostedView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::board::{find_thread_to_change, send_post};

use super::{list, post};

/// Which thread, and what to change.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(["status", "priority", "tags"]))]
pub(crate) struct Args {
    /// Thread ID or unique prefix
    id: String,
    /// Set the state: active, waiting or resolved
    #[arg(long, value_name = "STATE", value_parser = list::parse_status)]
    status: Option<ThreadStatus>,
    /// Set the priority: high, normal or low
    #[arg(long, value_name = "WORD", value_parser = post::parse_priority)]
    priority: Option<ThreadPriority>,
    /// Replace the thread's tags (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
}

/// Changes a thread.
///
/// # Errors
/// `NOT_FOUND` if no thread matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let thread = find_thread_to_change(context, &args.id).await?;

    let tags = (!args.tags.is_empty()).then_some(args.tags);
    let body = UpdateThread {
        thread: thread.key,
        status: args.status,
        priority: args.priority,
        tags,
    };
    send_post(context, body).await.map(PostedView::from)
}
