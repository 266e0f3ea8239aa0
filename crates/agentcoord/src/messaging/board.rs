//! The message board: threads, replies and the agent's inbox.

use std::collections::VecDeque;
use std::future::IntoFuture;

use agentcoord_core::board::{
    Inbox, Mail, OpenThread, PostMessage, Posted, ReadInbox, ThreadPriority, ThreadStatus, address,
};
use agentcoord_core::principal::Principal;
use agentcoord_core::{Error, Result, boxed};
use tokio::time::Instant;

use crate::messaging::updates::Updates;
use crate::session::{BuilderFuture, CoordinationClient};

/// The number of messages that a stream fetches at a time.
const PAGE_SIZE: usize = 32;

impl CoordinationClient {
    /// Starts a thread with its first message. Await the builder to post it.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let posted = coord.post_thread("API changed", "I added /health").to("@human").tag("api").await?;
    /// let reply = coord.reply(posted.thread, "I also added /ready").await?;
    /// assert_eq!(reply.messages, 2);
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn post_thread(&self, title: impl Into<String>, message: impl Into<String>) -> ThreadBuilder<'_> {
        ThreadBuilder {
            client: self,
            request: OpenThread::new(title, Some(message.into())),
        }
    }

    /// Replies to a thread. Await the builder to post the message, which goes to all of the thread's participants.
    pub fn reply(&self, thread: impl Into<String>, message: impl Into<String>) -> ReplyBuilder<'_> {
        ReplyBuilder {
            client: self,
            request: PostMessage::new(thread, message),
        }
    }

    /// Returns up to `limit` of this agent's unread messages. They stay unread until you call
    /// [`CoordinationClient::mark_read`].
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let workspace = agentcoord::testing::TempWorkspace::new()?;
    /// # let amber = workspace.session("amber").await?;
    /// # let heron = workspace.session("heron").await?;
    /// amber.post_thread("API changed", "I added /health").to("@heron").await?;
    ///
    /// let inbox = heron.inbox(10).await?;
    /// assert_eq!(inbox.items[0].message.content, "I added /health");
    /// heron.mark_read(&inbox).await?;
    /// # amber.close().await?;
    /// # heron.close().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn inbox(&self, limit: usize) -> Result<Inbox> {
        self.connection()
            .inbox(&self.principal(), limit, Some(Instant::now()))
            .await
    }

    /// Marks a page of the inbox as read.
    ///
    /// # Errors
    /// `Stale` if the session has ended.
    pub async fn mark_read(&self, page: &Inbox) -> Result<()> {
        match page.items.last() {
            Some(last) => self.mark_read_up_to(last, page.up_to).await,
            None => self.run(ReadInbox { up_to: page.up_to }).await.map(drop),
        }
    }

    /// Moves the read mark to a position at or after `last`. Does nothing if that message is gone, because a server that
    /// has lost it gives its position to a new message.
    #[doc(hidden)]
    #[boxed]
    pub async fn mark_read_up_to(&self, last: &Mail, up_to: u64) -> Result<()> {
        if self.store().await?.has_message(&last.thread.key, &last.message).await? {
            self.run(ReadInbox { up_to }).await?;
        }
        Ok(())
    }

    /// Returns a stream of this agent's messages, starting with the oldest unread one.
    ///
    /// Each message is delivered at least once, because it's only marked as read when you ask for the next one.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let workspace = agentcoord::testing::TempWorkspace::new()?;
    /// # let amber = workspace.session("amber").await?;
    /// # let heron = workspace.session("heron").await?;
    /// amber.post_thread("API changed", "I added /health").to("@heron").await?;
    ///
    /// let mut mailbox = heron.mailbox();
    /// let mail = mailbox.next().await?;
    /// heron.reply(mail.thread.key, "Thanks").await?;
    /// # amber.close().await?;
    /// # heron.close().await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn mailbox(&self) -> Updates<Mail> {
        let mailbox = Mailbox {
            client: self.retrying_forever(),
            reader: self.principal(),
            ready: VecDeque::new(),
            last_delivered: None,
        };
        Updates::new(
            self,
            mailbox,
            |mut mailbox| async move { (mailbox.next().await, mailbox) },
        )
    }

    fn principal(&self) -> String {
        Principal::Agent(self.name()).to_string()
    }
}

/// Builds a new thread. Await it to post the thread and get its short ID, along with any recipients that are away.
#[derive(Debug)]
#[must_use = "a thread is posted when it is awaited"]
pub struct ThreadBuilder<'a> {
    client: &'a CoordinationClient,
    request: OpenThread,
}

impl ThreadBuilder<'_> {
    /// Adds a recipient. Call it once for each.
    ///
    /// `ada` and `@ada` both refer to the agent with that name, or to a role if there's no such agent. `human:eve`
    /// refers to a person, and `@human` to any person.
    pub fn to(mut self, recipient: &str) -> Self {
        self.request.to.push(address::normalize(recipient));
        self
    }

    /// Sets the priority.
    pub fn priority(mut self, priority: ThreadPriority) -> Self {
        self.request.priority = priority;
        self
    }

    /// Adds a tag. Call it once for each.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.request.tags.push(tag.into());
        self
    }

    /// Links the thread to the path or task that it's about.
    pub fn link(mut self, link: impl Into<String>) -> Self {
        self.request.link = Some(link.into());
        self
    }

    /// Sets an idempotency key. Posting again with the same key within a day doesn't create a second thread.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.request.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for ThreadBuilder<'a> {
    type Output = Result<Posted>;
    type IntoFuture = BuilderFuture<'a, Posted>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.client.run(self.request.seal()))
    }
}

/// Builds a reply. Await it to post the message and get its number in the thread, along with any recipients that are
/// away.
#[derive(Debug)]
#[must_use = "a message is posted when it is awaited"]
pub struct ReplyBuilder<'a> {
    client: &'a CoordinationClient,
    request: PostMessage,
}

impl ReplyBuilder<'_> {
    /// Adds a recipient in addition to the thread's participants. See [`ThreadBuilder::to`] for the format.
    pub fn to(mut self, recipient: &str) -> Self {
        self.request.to.push(address::normalize(recipient));
        self
    }

    /// Changes the thread's status in the same transaction.
    pub fn status(mut self, status: ThreadStatus) -> Self {
        self.request.status = Some(status);
        self
    }

    /// Sets an idempotency key. Posting again with the same key within a day doesn't create a second message.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.request.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for ReplyBuilder<'a> {
    type Output = Result<Posted>;
    type IntoFuture = BuilderFuture<'a, Posted>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.client.run(self.request.seal()))
    }
}

/// The state behind an agent's message stream.
struct Mailbox {
    client: CoordinationClient,
    reader: String,
    ready: VecDeque<Mail>,
    /// The last message delivered, until it's marked as read.
    last_delivered: Option<Mail>,
}

impl Mailbox {
    async fn next(&mut self) -> Result<Mail> {
        // We only know that the caller received a message once it asks for the next one.
        if let Some(last) = &self.last_delivered {
            self.client.mark_read_up_to(last, last.message.seq).await?;
            self.last_delivered = None;
        }

        // The agent that an inherited message was for may have returned since it was fetched, and would then read it
        // too. So fetch the page again.
        if self.ready.front().is_some_and(|mail| self.is_inherited(mail)) {
            self.ready.clear();
        }

        if self.ready.is_empty() {
            let mut closing = self.client.close_signal();
            let read = self.client.connection().inbox(&self.reader, PAGE_SIZE, None);
            let page = closing.run_until_closed(read).await.ok_or_else(|| closing.error())??;
            self.ready.extend(page.items);
        }

        let mail = self
            .ready
            .pop_front()
            .ok_or_else(|| Error::unavailable("the inbox was read by another process"))?;
        self.last_delivered = Some(mail.clone());
        Ok(mail)
    }

    /// Returns whether a message was addressed to another agent, whose inbox this one has taken over.
    fn is_inherited(&self, mail: &Mail) -> bool {
        let recipients = &mail.message.to;
        let is_for_reader = recipients.contains(&self.reader);
        let is_for_role = recipients
            .iter()
            .any(|to| matches!(address::split(to), (Some("role"), _)));
        !is_for_reader && !is_for_role
    }
}
