//! Sends a post or a change of a thread, and answers with the thread.

use agentcoord::core::board::Posted;
use agentcoord::core::op::Verb;
use agentcoord_caller::IfUnknown;
use serde::Serialize;

use super::addressee;
use super::lookup::find_thread;
use super::view::ThreadView;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Render, Tone};

#[derive(Debug, Serialize)]
pub(crate) struct PostedView {
    thread: ThreadView,
    /// The agent or person that acted.
    author: String,
    /// Number of messages in the thread, which is also the number of a posted message.
    number: u64,
    duplicate: bool,
    away: Vec<String>,
}

/// Sends a post or a change as the calling agent or person.
///
/// # Errors
/// Those of the verb; `NOT_FOUND` with advice for an unknown addressee.
pub(crate) async fn send(context: &Context, body: impl Verb<Reply = Posted>) -> Result<PostedView, CliError> {
    let author = context.invocation().principal(IfUnknown::Register).await?;
    let posted = match context.connection().await?.run(&author.actor, body).await {
        Ok(posted) => posted,
        Err(error) => return Err(addressee::explained(context, error).await),
    };
    let thread = find_thread(context, &posted.thread).await?.into();
    let Posted {
        messages: number,
        duplicate,
        away,
        ..
    } = posted;
    Ok(PostedView {
        thread,
        author: author.name,
        number,
        duplicate,
        away,
    })
}

impl Render for PostedView {
    fn table(&self, page: &mut Page) {
        page.line(format!(
            "{}  {}   by {}",
            self.thread.id, self.thread.title, self.author
        ));
        if self.duplicate {
            page.toned(Tone::Faint, "already posted with this key");
        }
        if !self.away.is_empty() {
            let who = self.away.join(", ");
            page.toned(
                Tone::Warn,
                format!("no live session: {who} (the message waits for the next one)"),
            );
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.thread.id.clone()]
    }
}
