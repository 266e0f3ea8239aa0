//! `board read`: shows the caller's inbox. Messages only count as read once they've been printed.

use std::time::Duration;

use agentcoord::core::board::Mail;
use agentcoord_caller::{IfUnknown, Requester};
use agentcoord_util::duration;
use agentcoord_views::board::view::MessageView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::board::list_open_questions;
use agentcoord_views::output::needs::NeedView;
use agentcoord_views::output::{Page, Receipt, Render, Tone, items};
use serde::Serialize;
use tokio::time::Instant;

use crate::number;
use crate::operations::waiting::interruptible;

/// Arguments for `board read`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Exit codes: 0 even if there are no unread messages, or 6 if none arrive within --wait.")]
pub(crate) struct Args {
    /// Don't mark the messages as read
    #[arg(long)]
    peek: bool,
    /// Show at most this many messages, oldest first
    #[arg(long, value_name = "N", default_value = "20", value_parser = number::between::<u16>(1, 500))]
    limit: u16,
    /// Wait up to this long if there are no unread messages
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
}

#[derive(Debug, Serialize)]
struct MailView {
    thread: String,
    title: String,
    message: MessageView,
}

impl From<Mail> for MailView {
    fn from(mail: Mail) -> Self {
        Self {
            thread: mail.thread.key,
            title: mail.thread.record.title,
            message: mail.message.into(),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<MailView>,
    more: bool,
    #[serde(skip)]
    receipt: Option<Receipt>,
    #[serde(skip)]
    waited: bool,
    /// A question is for any person, so it isn't among this one's messages.
    #[serde(skip)]
    questions: Vec<NeedView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if self.items.is_empty() {
            page.line("no new messages");
        }

        for mail in &self.items {
            page.gap();
            page.line(format!("{}  {}", mail.thread, mail.title));
            mail.message.print(page);
        }

        let is_shown = |question: &NeedView| self.items.iter().any(|mail| mail.thread == question.id);
        for question in self.questions.iter().filter(|question| !is_shown(question)) {
            question.add_question(page, usize::MAX);
        }

        if self.more {
            page.gap();
            page.toned(Tone::Faint, "more   agentcoord board read");
        }
    }

    items!(|mail| mail.thread.clone());

    fn exit(&self) -> Exit {
        if self.waited && self.items.is_empty() {
            Exit::Nothing
        } else {
            Exit::Done
        }
    }

    fn receipt(&self) -> Option<&Receipt> {
        self.receipt.as_ref()
    }
}

/// Reads the inbox.
///
/// # Errors
/// `NO_AGENT` in an agent's shell that doesn't identify its agent.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    context.allow_backend_wait(args.wait.unwrap_or_default());
    let Requester { actor, name: reader } = context.invocation().principal(IfUnknown::Register).await?;

    let connection = context.connection().await?;
    let deadline = Some(Instant::now() + args.wait.unwrap_or_default());
    let inbox = connection.inbox(&reader, args.limit.into(), deadline);
    let inbox = interruptible(context, "a message", args.wait, inbox).await?;

    // The receipt is only sent after the output is written, so messages lost to a closed pipe stay unread.
    let receipt = (!args.peek && !inbox.items.is_empty()).then_some(Receipt {
        actor,
        up_to: inbox.up_to,
    });

    let items = inbox.items.into_iter().map(MailView::from).collect();
    Ok(View {
        items,
        more: inbox.more,
        receipt,
        waited: args.wait.is_some(),
        questions: list_open_questions(context).await?,
    })
}
