//! The board of an agent: threads, replies and the inbox.

use std::collections::VecDeque;
use std::future::IntoFuture;

use agentcoord_core::board::{
    Board, Inbox, Mail, Message, OpenThread, PostMessage, Posted, ReadInbox, ThreadPriority, ThreadStatus, address,
};
use agentcoord_core::ids::IdPrefix;
use agentcoord_core::{Error, Result};
use tokio::time::Instant;

use crate::connection::Connection;
use crate::session::{CoordinationClient, Pending};
use crate::updates::Updates;

/// Messages that a stream reads at once.
const PAGE: usize = 32;

impl CoordinationClient {
    /// Describes a new thread with a first message; awaiting it posts it.
    pub fn post_thread(&self, title: impl Into<String>, message: impl Into<String>) -> ThreadBuilder<'_> {
        ThreadBuilder {
            client: self,
            body: OpenThread::new(title, Some(message.into())),
        }
    }

    /// Describes a message to a thread; awaiting it posts it. All participants of the thread receive it.
    pub fn reply(&self, thread: impl Into<String>, message: impl Into<String>) -> ReplyBuilder<'_> {
        ReplyBuilder {
            client: self,
            body: PostMessage::new(thread, message),
        }
    }

    /// Returns at most `limit` unread messages of this agent. They stay unread; see [`CoordinationClient::mark_read`].
    ///
    /// # Errors
    /// `Unavailable` when the engine cannot be reached.
    pub async fn inbox(&self, limit: usize) -> Result<Inbox> {
        self.connection()
            .inbox(&self.principal(), limit, Some(Instant::now()))
            .await
    }

    /// Marks a page of the inbox as read.
    ///
    /// # Errors
    /// `Stale` when the session has ended.
    pub async fn mark_read(&self, page: &Inbox) -> Result<()> {
        self.run(ReadInbox { up_to: page.up_to }).await.map(drop)
    }

    /// Returns a stream of the messages for this agent, from the oldest unread one, with at-least-once delivery: a
    /// message is marked as read when the next one is asked for.
    #[must_use]
    pub fn mailbox(&self) -> Updates<Mail> {
        let mailbox = Mailbox {
            client: self.patient(),
            reader: self.principal(),
            ready: VecDeque::new(),
            given: None,
        };
        Updates::of(mailbox, |mut mailbox| async move { (mailbox.next().await, mailbox) })
    }

    /// Returns a stream of the messages of a thread after number `after` (0: from the first one).
    ///
    /// # Errors
    /// `NotFound` or `Ambiguous` for the thread.
    pub async fn follow_thread(&self, thread: &str, after: u64) -> Result<Updates<Message>> {
        let id = IdPrefix::parse("thread", thread)?;
        let thread = Board::find(&self.store().await?, &id).await?;
        let feed = ThreadFeed {
            connection: self.connection().clone(),
            key: thread.key,
            after,
            ready: VecDeque::new(),
        };
        Ok(Updates::of(feed, |mut feed| async move { (feed.next().await, feed) }))
    }

    fn principal(&self) -> String {
        format!("agent:{}", self.name())
    }
}

/// A thread to be posted. Await it: it resolves to the thread's short id and to the addressees that are away.
#[derive(Debug)]
#[must_use = "a thread is posted when it is awaited"]
pub struct ThreadBuilder<'a> {
    client: &'a CoordinationClient,
    body: OpenThread,
}

impl ThreadBuilder<'_> {
    /// Adds an addressee: `ada` or `@ada` is an agent or else a role, `human:eve` a person. May be called several times.
    pub fn to(mut self, addressee: &str) -> Self {
        self.body.to.push(address::plain(addressee));
        self
    }

    /// Sets the priority.
    pub fn priority(mut self, priority: ThreadPriority) -> Self {
        self.body.priority = priority;
        self
    }

    /// Adds a tag. May be called several times.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.body.tags.push(tag.into());
        self
    }

    /// Sets a path or task that the thread is about.
    pub fn link(mut self, link: impl Into<String>) -> Self {
        self.body.link = Some(link.into());
        self
    }

    /// Sets an idempotency key: the same key posts once within a day.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.body.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for ThreadBuilder<'a> {
    type Output = Result<Posted>;
    type IntoFuture = Pending<'a, Posted>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.client.run(self.body.seal()))
    }
}

/// A message to be posted. Await it: it resolves to its number in the thread and to the addressees that are away.
#[derive(Debug)]
#[must_use = "a message is posted when it is awaited"]
pub struct ReplyBuilder<'a> {
    client: &'a CoordinationClient,
    body: PostMessage,
}

impl ReplyBuilder<'_> {
    /// Adds an addressee beside the participants; as [`ThreadBuilder::to`].
    pub fn to(mut self, addressee: &str) -> Self {
        self.body.to.push(address::plain(addressee));
        self
    }

    /// Sets the status of the thread in the same step.
    pub fn status(mut self, status: ThreadStatus) -> Self {
        self.body.status = Some(status);
        self
    }

    /// Sets an idempotency key: the same key posts once within a day.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.body.key = Some(key.into());
        self
    }
}

impl<'a> IntoFuture for ReplyBuilder<'a> {
    type Output = Result<Posted>;
    type IntoFuture = Pending<'a, Posted>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.client.run(self.body.seal()))
    }
}

/// Source of the messages for an agent.
struct Mailbox {
    client: CoordinationClient,
    reader: String,
    ready: VecDeque<Mail>,
    /// Number of the last message that was delivered and is not marked as read yet.
    given: Option<u64>,
}

impl Mailbox {
    async fn next(&mut self) -> Result<Mail> {
        // Only a caller that asks for the next message has certainly received the last one.
        if let Some(up_to) = self.given {
            self.client.run(ReadInbox { up_to }).await?;
            self.given = None;
        }
        if self.ready.is_empty() {
            self.ready
                .extend(self.client.connection().inbox(&self.reader, PAGE, None).await?.items);
        }
        let mail = self
            .ready
            .pop_front()
            .ok_or_else(|| Error::unavailable("the inbox was read by another process"))?;
        self.given = Some(mail.message.seq);
        Ok(mail)
    }
}

/// Source of the messages of one thread, each delivered once.
struct ThreadFeed {
    connection: Connection,
    key: String,
    after: u64,
    ready: VecDeque<Message>,
}

impl ThreadFeed {
    async fn next(&mut self) -> Result<Message> {
        loop {
            if let Some(message) = self.ready.pop_front() {
                self.after = message.number;
                return Ok(message);
            }
            self.ready
                .extend(self.connection.messages_after(&self.key, self.after, PAGE).await?);
        }
    }
}
