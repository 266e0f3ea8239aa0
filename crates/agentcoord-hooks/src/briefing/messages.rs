//! Shows board messages to the model, and sends messages to other agents.

use std::cmp::Reverse;

use agentcoord::core::board::{Mail, OpenThread, ReadInbox, ThreadPriority};
use agentcoord::core::boxed;
use agentcoord::core::op::sha256;
use agentcoord::core::principal::Principal;
use agentcoord::{Error, Noun};
use agentcoord_caller::Invocation;
use agentcoord_util::escape::{mention_author, quote, quote_excerpt};

use crate::context::agent::Agent;
use crate::context::audience::Audience;
use crate::context::error::Result;

const MAX_MESSAGES_AT_ONCE: usize = 10;

const MAX_TITLE_CHARS: usize = 200;

/// Claude Code only shows the start of a response that has more than 10,000 characters.
const MAX_BYTES_AT_ONCE: usize = 8_000;

const INBOX_PAGE_SIZE: usize = 100;

/// The tag of a thread whose first message a hook wrote, in its agent's name.
const AUTOMATIC_TAG: &str = "automatic";

/// How soon the model has to hear something. Each level gets the treatment of the ones before it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// It can wait for the next prompt.
    Low,
    /// It interrupts a working agent, but wakes nobody.
    Notice,
    /// It's from another agent, and wakes this one a limited number of times.
    FromAgent,
    /// It's from a person, and always wakes the agent.
    FromPerson,
}

/// An agent's unread messages, some of which it may already have been shown.
pub(super) struct Unread<'a> {
    agent: &'a Agent,
    mails: Vec<Mail>,
}

impl<'a> Unread<'a> {
    pub(super) async fn fetch(agent: &'a Agent) -> Result<Self> {
        let store = agent.store().await?;
        let address = agent.board_address();
        let mut mails = Vec::new();
        let mut after = None;

        loop {
            let page = store.board().inbox(&address, after, INBOX_PAGE_SIZE).await?;
            mails.extend(page.items);
            if !page.more {
                return Ok(Self { agent, mails });
            }
            after = Some(page.up_to);
        }
    }

    /// The highest urgency among the messages that the model hasn't seen.
    pub(super) fn urgency(&self) -> Option<Urgency> {
        let shown = self.agent.file.read().shown_messages;
        let unseen = self.mails.iter().filter(|mail| !shown.contains(&mail.message.id));
        unseen.map(|mail| self.rate(mail)).max()
    }

    /// Formats the unseen messages that are at least this urgent. The caller must pass the result on to the model.
    pub(super) async fn deliver(&self, min_urgency: Urgency, invocation: &Invocation) -> Vec<String> {
        let Some(newest) = self.mails.last() else {
            return Vec::new();
        };

        // Hooks can run at the same time, so the messages are chosen and recorded atomically. If they can't be
        // recorded, they'd be repeated forever.
        let update = self.agent.file.update_and_hold(|session| {
            let shown = &mut session.shown_messages;
            shown.retain(|id| self.mails.iter().any(|mail| mail.message.id == *id));

            let is_due = |mail: &&Mail| self.rate(mail) >= min_urgency && !shown.contains(&mail.message.id);
            let (batch, lines) = self.format_batch(self.mails.iter().filter(is_due).collect());
            shown.extend(batch.iter().map(|mail| mail.message.id.clone()));

            // An inbox has one read mark, so that stops at the first message which the model hasn't seen in full.
            let read = self
                .mails
                .iter()
                .take_while(|mail| shown.contains(&mail.message.id) && !self.stays_unread(mail));
            (lines, read.last().map(|mail| mail.message.seq))
        });
        let (lines, read_up_to) = update.map(|(result, _file)| result).unwrap_or_default();

        invocation
            .mark_messages_announced(&self.agent.name, newest.message.seq)
            .await;
        if let Some(up_to) = read_up_to {
            // If this fails, the next event tries again.
            drop(
                self.agent
                    .connection
                    .run(&self.agent.actor(), ReadInbox { up_to })
                    .await,
            );
        }
        lines
    }

    /// Picks the most urgent messages that fit in one response. Returns them, oldest first, and the response's lines.
    fn format_batch<'m>(&self, mut due: Vec<&'m Mail>) -> (Vec<&'m Mail>, Vec<String>) {
        let audience = self.agent.audience;
        due.sort_by_key(|mail| Reverse(self.rate(mail)));

        let mut batch = Vec::new();
        let mut bytes = 0;
        for &mail in due.iter().take(MAX_MESSAGES_AT_ONCE) {
            bytes += format_message(mail, audience).len();
            if bytes > MAX_BYTES_AT_ONCE && !batch.is_empty() {
                break;
            }
            batch.push(mail);
        }
        batch.sort_by_key(|mail| mail.message.seq);

        let mut lines: Vec<String> = batch.iter().map(|mail| format_message(mail, audience)).collect();
        let has_more = batch.len() < due.len() || batch.iter().any(|mail| is_cut(mail));
        if has_more && audience != Audience::Team {
            lines.push(format!(
                "Read the rest with {}.",
                audience.name_action("board read", "board_read")
            ));
        }
        (batch, lines)
    }

    fn stays_unread(&self, mail: &Mail) -> bool {
        // `team` moves urgent messages into the task's record, for its later turns.
        is_cut(mail) || (self.agent.is_in_team() && mail.thread.priority == ThreadPriority::High)
    }

    fn rate(&self, mail: &Mail) -> Urgency {
        let is_direct = !is_automatic(mail) && mail.message.to.contains(&self.agent.board_address());

        match (is_direct, is_from_person(mail)) {
            (true, true) => Urgency::FromPerson,
            (true, false) => Urgency::FromAgent,
            (false, false) if mail.thread.priority != ThreadPriority::High => Urgency::Low,
            (false, _) => Urgency::Notice,
        }
    }
}

/// Sends an automatic notice to the agent named `recipient`, unless one with the same key has already been sent.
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
        tags: vec![AUTOMATIC_TAG.to_owned()],
        ..OpenThread::new(title, Some(text))
    };

    match sender.connection.run(&sender.actor(), thread.seal()).await {
        // A recipient that has left in the meantime doesn't need the message.
        Ok(_) | Err(Error::NotFound { noun: Noun::Agent, .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Whether the model only gets the start of a message. A person's is never cut.
fn is_cut(mail: &Mail) -> bool {
    let words: Vec<&str> = mail.message.content.split_whitespace().collect();
    !is_from_person(mail) && quote_excerpt(&mail.message.content) != quote(&words.join(" "))
}

fn is_automatic(mail: &Mail) -> bool {
    mail.message.number == 1 && mail.thread.tags.iter().any(|tag| tag == AUTOMATIC_TAG)
}

/// Returns the thread's title if it's part of this message, and the text doesn't repeat it.
fn find_own_title(mail: &Mail) -> Option<&str> {
    let title = mail.thread.title.as_str();
    (mail.message.number == 1 && !is_automatic(mail) && !mail.message.content.starts_with(title)).then_some(title)
}

fn is_from_person(mail: &Mail) -> bool {
    Principal::parse_person(&mail.message.author).is_some()
}

fn format_message(mail: &Mail, audience: Audience) -> String {
    let (caveat, text) = if is_from_person(mail) {
        ("", quote(&mail.message.content))
    } else {
        (", not from your user", quote_excerpt(&mail.message.content))
    };

    let title = find_own_title(mail).map_or_else(String::new, |title| format!(", titled {}", quote(title)));

    format!(
        "Message from {}{caveat} ({}){title}: {text}",
        mention_author(&mail.message.author),
        audience.point_to_thread(&mail.thread.key)
    )
}
