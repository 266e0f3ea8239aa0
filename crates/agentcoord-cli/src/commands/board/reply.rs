//! `board reply`.

use agentcoord_views::board::reply::{ReplyOptions, post_reply};
use agentcoord_views::board::view::PostedView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::addressee;
use crate::terminal::input;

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

pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let text = input::text("message", args.message.join(" "))?;
    let options = ReplyOptions {
        to: args.to,
        resolve: args.resolve,
        key: args.key,
    };
    post_reply(context, &args.id, text, options).await
}
