//! `board show`.

use std::time::Duration;

use agentcoord::core::board::{Board, Mail, Thread};
use agentcoord_caller::{IfUnknown, Requester};
use agentcoord_util::duration;
use agentcoord_views::board::show::read_messages;
use agentcoord_views::board::view::OneThread;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::board::find_thread;
use agentcoord_views::output::{Page, Receipt, Render};
use serde::Serialize;

use crate::operations::waiting::interruptible;

/// How many unread messages are searched for one in the thread.
const MAX_UNREAD: usize = 500;

/// Arguments for `board show`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Thread ID or unique prefix, or the ID or label of the task that a question is about
    id: String,
    /// Wait up to this long for a message that you haven't read, and exit with 6 if none arrives
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    thread: OneThread,
    #[serde(skip)]
    has_timed_out: bool,
    #[serde(skip)]
    receipt: Option<Receipt>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        self.thread.table(page);
        if self.has_timed_out {
            page.gap();
            page.line("no new messages");
        }
    }

    fn ids(&self) -> Vec<String> {
        self.thread.ids()
    }

    fn exit(&self) -> Exit {
        if self.has_timed_out { Exit::Nothing } else { Exit::Done }
    }

    fn receipt(&self) -> Option<&Receipt> {
        self.receipt.as_ref()
    }
}

/// Shows a thread.
///
/// # Errors
/// `NOT_FOUND` if no thread matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let mut thread = find_thread(context, &args.id).await?;
    let mut has_timed_out = false;
    let mut receipt = None;

    if let Some(wait) = args.wait {
        let Requester { actor, name } = context.invocation().principal(IfUnknown::Register).await?;
        has_timed_out = !wait_for_message(context, &thread, &name, wait).await?;

        // An inbox has one read mark, which mustn't pass a message in another thread.
        let unread = list_unread(context, &name).await?;
        let last_shown = unread.iter().take_while(|mail| mail.thread.key == thread.key).last();
        receipt = last_shown.map(|mail| Receipt {
            actor,
            up_to: mail.message.seq,
        });
        thread = find_thread(context, &thread.key).await?;
    }

    Ok(View {
        thread: read_messages(context, thread).await?,
        has_timed_out,
        receipt,
    })
}

/// Returns whether the thread has something new for `reader` in time.
async fn wait_for_message(context: &Context, thread: &Thread, reader: &str, wait: Duration) -> Result<bool, CliError> {
    // A message that the reader has answered isn't new, even if it's still in the inbox.
    let last = context
        .store()
        .await?
        .messages(thread, thread.count.saturating_sub(1), 1)
        .await?;
    let unread = list_unread(context, reader).await?;
    if unread.iter().any(|mail| last.contains(&mail.message)) {
        return Ok(true);
    }

    let next = context
        .connection()
        .await?
        .messages_after(&thread.key, thread.count, 1, true);
    let arrival = async {
        match tokio::time::timeout(wait, next).await {
            Ok(messages) => messages.map(|_| true),
            Err(_) => Ok(false),
        }
    };
    interruptible(context, "a message", Some(wait), arrival).await
}

async fn list_unread(context: &Context, reader: &str) -> Result<Vec<Mail>, CliError> {
    Ok(context.store().await?.inbox(reader, None, MAX_UNREAD).await?.items)
}
