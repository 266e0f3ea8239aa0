//! `agents tell`: sends a message to an agent. A coding agent sees it on its next action or prompt.

use agentcoord_system::quote::shell_quote;
use agentcoord_views::agents::tell::tell_agent;
use agentcoord_views::board::view::PostedView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::terminal::input;

/// Arguments for `agents tell`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The agent's name
    agent: String,
    /// The message, or - to read it from stdin
    message: String,
}

/// Sends the message.
///
/// # Errors
/// `NOT_FOUND` for an unknown agent.
pub(crate) async fn run(context: &Context, args: Args) -> Result<PostedView, CliError> {
    let text = input::text("message", args.message)?;
    match tell_agent(context, &args.agent, text).await {
        Err(error) if error.exit == Exit::NotFound => Err(error.next(
            "or to a team's task or run",
            format!("agentcoord tell {} MESSAGE", shell_quote(&args.agent)),
        )),
        posted => posted,
    }
}
