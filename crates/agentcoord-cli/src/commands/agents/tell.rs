//! `agents tell`: sends a message to an agent. A coding agent sees it on its next action or prompt.

use agentcoord::core::board::{OpenThread, ThreadPriority};
use agentcoord::core::limits;
use agentcoord::core::principal::Principal;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::SEAT_ROLE;

use crate::commands::board::view::PostedView;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::board::send_post;
use crate::operations::delivery::note_delivery;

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

async fn tell_agent(context: &Context, typed_name: &str, text: String) -> Result<PostedView, CliError> {
    let name = typed_name.strip_prefix('@').unwrap_or(typed_name);

    let mut body = OpenThread::new(extract_title(&text), Some(text));
    body.to = vec![Principal::Agent(name).to_string()];
    // Even an agent without hooks is shown an urgent message, by its next command.
    body.priority = ThreadPriority::High;
    let posted = send_post(context, body.seal()).await?;
    note_delivery(context, &posted).await;

    let agent = context.store().await?.agents().find(name).await?;
    if agent.role == SEAT_ROLE && agent.tasks == 0 {
        context.note(&format!(
            "{name} has no task, so it only sees this if it gets another; to reach a task, run: agentcoord tell TASK MESSAGE"
        ));
    }
    Ok(posted.into())
}

/// Returns as much of a message's first non-blank line as fits in a title.
fn extract_title(text: &str) -> String {
    let line = text
        .lines()
        .map(str::trim)
        .find(|line| !line.is_empty())
        .unwrap_or_default();

    // The limit is in bytes, and slicing in the middle of a character would panic.
    let end = line
        .char_indices()
        .map(|(index, c)| index + c.len_utf8())
        .take_while(|end| *end <= limits::TITLE_BYTES)
        .last();
    line[..end.unwrap_or(0)].to_owned()
}
