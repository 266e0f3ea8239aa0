//! Sends a message to an agent.

use agentcoord::core::agent::SessionKind;
use agentcoord::core::board::{OpenThread, ThreadPriority};
use agentcoord::core::limits;
use agentcoord::core::principal::Principal;
use agentcoord_team::SEAT_ROLE;

use crate::board::view::PostedView;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::board::send_post;
use crate::operations::delivery::note_delivery;

pub async fn tell_agent(context: &Context, typed_name: &str, text: String) -> Result<PostedView, CliError> {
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
    } else if agent.role != SEAT_ROLE && agent.kind == SessionKind::Process {
        context.note(&format!(
            "{name} is a program, and its tasks don't get this; to reach a task, run: agentcoord tasks send ID MESSAGE"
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
