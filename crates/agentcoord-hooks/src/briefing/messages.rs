//! Shows board messages to the model, and sends messages to other agents.

use agentcoord::core::board::{Inbox, Mail, OpenThread, ReadInbox, ThreadPriority};
use agentcoord::core::boxed;
use agentcoord::core::op::sha256;
use agentcoord::core::principal::Principal;
use agentcoord::{Error, Noun};
use agentcoord_caller::Invocation;
use agentcoord_util::escape::{mention_author, quote_excerpt};

use crate::context::agent::Agent;
use crate::context::audience::Audience;
use crate::context::error::Result;
use crate::state::conversation::{StateFile, Topic};

const MAX_MESSAGES_AT_ONCE: usize = 10;

const MAX_TITLE_CHARS: usize = 200;

/// Formats the messages that the model hasn't seen, and marks them as read.
#[boxed]
pub(crate) async fn read_all_messages(
    agent: &Agent,
    invocation: &Invocation,
    state: &StateFile,
) -> Result<Vec<String>> {
    let inbox = fetch_inbox(agent, invocation, None).await?;
    if inbox.items.is_empty() {
        return Ok(Vec::new());
    }
    let mut lines = format_unseen(agent, state, &inbox.items);

    let receipt = ReadInbox { up_to: inbox.up_to };
    agent.connection.run(&agent.actor(), receipt).await?;
    // They've left the inbox, so they can't come up again.
    state.update(|state| state.told.forget_messages());

    if inbox.more {
        match agent.audience {
            Audience::Shell => lines.push("More messages: agentcoord board read".to_owned()),
            Audience::Sandboxed => lines.push("More messages: MCP tool `board_read`".to_owned()),
            // They arrive with its next prompt.
            Audience::Team => {}
        }
    }
    Ok(lines)
}

/// Formats the urgent messages that the model hasn't seen. Nothing is marked as read, so that the other messages
/// still arrive with the next prompt.
#[boxed]
pub(crate) async fn peek_urgent_messages(
    agent: &Agent,
    invocation: &Invocation,
    state: &StateFile,
) -> Result<Vec<String>> {
    let last_announced = invocation.last_announced_message(&agent.name).await;
    let inbox = fetch_inbox(agent, invocation, last_announced).await?;

    Ok(format_unseen(
        agent,
        state,
        inbox.items.iter().filter(|mail| is_urgent(mail)),
    ))
}

/// Sends a message to the agent named `recipient`, unless one with the same key has already been sent.
#[boxed]
pub(crate) async fn send_message_once(
    sender: &Agent,
    recipient: &str,
    text: String,
    key: &str,
    priority: ThreadPriority,
) -> Result<()> {
    let title: String = text.chars().take(MAX_TITLE_CHARS).collect();
    let thread = OpenThread {
        to: vec![Principal::Agent(recipient).to_string()],
        key: Some(sha256(key.as_bytes())),
        priority,
        ..OpenThread::new(title, Some(text))
    };

    match sender.connection.run(&sender.actor(), thread.seal()).await {
        // A recipient that has left in the meantime doesn't need the message.
        Ok(_) | Err(Error::NotFound { noun: Noun::Agent, .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Fetches a page of the inbox, and keeps the agent's own commands from announcing it again.
async fn fetch_inbox(agent: &Agent, invocation: &Invocation, after: Option<u64>) -> Result<Inbox> {
    let store = agent.store().await?;
    let address = agent.board_address();
    let inbox = store.board().inbox(&address, after, MAX_MESSAGES_AT_ONCE).await?;

    if !inbox.items.is_empty() {
        invocation.mark_messages_announced(&agent.name, inbox.up_to).await;
    }
    Ok(inbox)
}

/// Formats each message that hasn't been shown yet, and records that it now has been.
fn format_unseen<'a>(agent: &Agent, state: &StateFile, mails: impl IntoIterator<Item = &'a Mail>) -> Vec<String> {
    mails
        .into_iter()
        .filter(|mail| state.mark_told(Topic::Message(mail.message.seq)))
        .map(|mail| format_message(mail, agent.audience))
        .collect()
}

/// A message from a person is always urgent, because the agent may be waiting for that answer.
fn is_urgent(mail: &Mail) -> bool {
    is_from_person(mail) || mail.thread.priority == ThreadPriority::High
}

fn is_from_person(mail: &Mail) -> bool {
    Principal::parse_person(&mail.message.author).is_some()
}

fn format_message(mail: &Mail, audience: Audience) -> String {
    let caveat = if is_from_person(mail) {
        ""
    } else {
        ", not from your user"
    };

    format!(
        "Message from {}{caveat} ({}): {}",
        mention_author(&mail.message.author),
        audience.point_to_thread(&mail.thread.key),
        quote_excerpt(&mail.message.content)
    )
}
