//! The board: threads with appended messages, and the inboxes of their addressees.

pub mod address;
mod record;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix};
use crate::limits;
use crate::op::{Blob, Verb};
use crate::page::Page;
use crate::table::Keyed;
use crate::time::WallMs;
use crate::words::words;

pub use record::{InboxRecord, MessageRecord, ThreadRecord};

words! {
    /// How urgent a thread is.
    #[derive(Default, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    ThreadPriority::word {
        /// First in listings.
        High = "high",
        /// The default.
        #[default]
        Normal = "normal",
        /// Last in listings.
        Low = "low",
    }
}

words! {
    /// The state of a thread.
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    ThreadStatus::word {
        /// Open.
        #[default]
        Active = "active",
        /// Waits for an answer.
        Waiting = "waiting",
        /// Closed.
        Resolved = "resolved",
    }
}

impl ThreadPriority {
    /// All values.
    pub const ALL: &'static [Self] = &[Self::High, Self::Normal, Self::Low];

    /// Reads a word. The error lists those that are allowed.
    pub fn parse(word: &str) -> Result<Self> {
        check::word("priority", word, Self::ALL, Self::word)
    }
}

impl ThreadStatus {
    /// All values.
    pub const ALL: &'static [Self] = &[Self::Active, Self::Waiting, Self::Resolved];

    /// Reads a word. The error lists those that are allowed.
    pub fn parse(word: &str) -> Result<Self> {
        check::word("status", word, Self::ALL, Self::word)
    }
}

/// Opens a thread, with a first message or without. The first message goes to its addressees.
///
/// # Behavior
/// - `a_thread_is_read_as_it_was_posted`
/// - `a_thread_id_is_used_once`
/// - `an_addressed_message_arrives_in_the_inbox`, and `a_role_reaches_all_its_agents`.
/// - `a_mention_addresses_the_named_agent`, `an_unknown_addressee_is_refused_and_nothing_is_written`.
/// - `a_repeated_key_posts_once`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenThread {
    /// The thread's id, made by the client.
    pub id: Id,
    /// One line.
    pub title: String,
    /// How urgent it is.
    pub priority: ThreadPriority,
    /// What it is about.
    pub tags: Vec<String>,
    /// A path or task that it is about.
    pub link: Option<String>,
    /// Id of the first message.
    pub message: Option<Id>,
    /// Addressees of the first message; see [`address`].
    pub to: Vec<String>,
    /// Names that its text mentions. Those that are known are addressed too.
    pub mentions: Vec<String>,
    /// An idempotency key: repeating it within 24 h returns the first thread.
    pub key: Option<String>,
    /// Digest of the content, for comparing repeated keys; see [`OpenThread::seal`].
    pub digest: String,
    /// Text of the first message; stored as a blob.
    #[serde(skip)]
    pub text: Option<String>,
}

impl OpenThread {
    /// Makes a thread with a title and perhaps a first message. Addresses that the text mentions are filled in.
    #[must_use]
    pub fn new(title: impl Into<String>, text: Option<String>) -> Self {
        Self {
            id: Id::random(),
            title: title.into(),
            priority: ThreadPriority::Normal,
            tags: Vec::new(),
            link: None,
            message: text.is_some().then(Id::random),
            to: Vec::new(),
            mentions: text.as_deref().map(address::mentions).unwrap_or_default(),
            key: None,
            digest: String::new(),
            text,
        }
    }

    /// Fills the digest, which a key requires. Nothing may be changed afterwards.
    #[must_use]
    pub fn seal(mut self) -> Self {
        self.digest = digest(&(&self.title, self.priority, &self.tags, &self.link, &self.to, &self.text));
        self
    }
}

impl Verb for OpenThread {
    const NAME: &'static str = "board/open";
    type Reply = Posted;

    fn validate(&self) -> Result<()> {
        check::line("title", &self.title, limits::TITLE_BYTES)?;
        check::names("tags", &self.tags, limits::TAGS)?;
        check::note_opt("link", self.link.as_deref(), limits::PATH_BYTES)?;
        address::validate(&self.to)?;
        if self.text.is_none() && !self.to.is_empty() {
            return Err(Error::invalid(
                "to",
                self.to.join(", "),
                "no addressee without a message",
            ));
        }
        key(self.key.as_deref(), &self.digest)?;
        message(self.text.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        message_blob(self.message.as_ref(), self.text.as_deref())
    }
}

/// Appends a message to a thread. It goes to the participants of the thread and to its addressees.
///
/// # Behavior
/// - `concurrent_posts_are_all_kept`, in the same order for all readers.
/// - `replies_reach_the_participants`, and no mere readers of the thread.
/// - `a_message_to_an_absent_agent_is_reported_and_kept`.
/// - `a_post_wakes_its_addressees_and_the_followers_of_its_thread`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostMessage {
    /// The thread, as typed.
    pub thread: String,
    /// The message's id, made by the client.
    pub message: Id,
    /// Addressees beside the participants of the thread; see [`address`].
    pub to: Vec<String>,
    /// Names that its text mentions. Those that are known are addressed too.
    pub mentions: Vec<String>,
    /// The new state of the thread; none: unchanged.
    pub status: Option<ThreadStatus>,
    /// An idempotency key: repeating it within 24 h returns the first message.
    pub key: Option<String>,
    /// Digest of the content, for comparing repeated keys; see [`PostMessage::seal`].
    pub digest: String,
    /// The text; stored as a blob.
    #[serde(skip)]
    pub text: String,
}

impl PostMessage {
    /// Makes a message to a thread. Addresses that the text mentions are filled in.
    #[must_use]
    pub fn new(thread: impl Into<String>, text: impl Into<String>) -> Self {
        let text = text.into();
        Self {
            thread: thread.into(),
            message: Id::random(),
            to: Vec::new(),
            mentions: address::mentions(&text),
            status: None,
            key: None,
            digest: String::new(),
            text,
        }
    }

    /// Fills the digest, which a key requires. Nothing may be changed afterwards.
    #[must_use]
    pub fn seal(mut self) -> Self {
        self.digest = digest(&(&self.thread, &self.to, self.status, &self.text));
        self
    }
}

impl Verb for PostMessage {
    const NAME: &'static str = "board/post";
    type Reply = Posted;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("thread", &self.thread)?;
        address::validate(&self.to)?;
        key(self.key.as_deref(), &self.digest)?;
        message(Some(&self.text))
    }

    fn blobs(&self) -> Vec<Blob> {
        message_blob(Some(&self.message), Some(&self.text))
    }
}

fn message(text: Option<&str>) -> Result<()> {
    match text {
        Some(t) if t.trim().is_empty() => Err(Error::invalid("message", t, "some text")),
        Some(t) => check::blob("message", Some(t.as_bytes())),
        None => Ok(()),
    }
}

fn message_blob(id: Option<&Id>, text: Option<&str>) -> Vec<Blob> {
    id.zip(text)
        .map(|(id, text)| Blob::new("message", id, "text", text.as_bytes()))
        .into_iter()
        .collect()
}

fn digest(content: &impl std::fmt::Debug) -> String {
    // Compared for a day at most, so a release that prints these types in another way does little harm.
    crate::op::sha256(format!("{content:?}").as_bytes())[..16].to_owned()
}

fn key(key: Option<&str>, digest: &str) -> Result<()> {
    let Some(key) = key else { return Ok(()) };
    check::line("key", key, limits::KEY_BYTES)?;
    if digest.is_empty() {
        return Err(Error::invalid("digest", digest, "a sealed request"));
    }
    Ok(())
}

/// The outcome of opening, posting or updating.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Posted {
    /// The thread's short id.
    pub thread: String,
    /// Messages in the thread now, which is also the number of the message that was posted.
    pub messages: u64,
    /// True when the key was known. This call then posted nothing.
    pub duplicate: bool,
    /// Addressees that are away: agents without a live session, and roles that no live session has. The message stays
    /// in their inbox.
    pub away: Vec<String>,
}

/// Changes a thread's state, priority or tags. Absent fields stay as they are.
///
/// # Behavior
/// - `a_thread_is_resolved_reopened_and_tagged`
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateThread {
    /// The thread, as typed.
    pub thread: String,
    /// The new state.
    pub status: Option<ThreadStatus>,
    /// The new urgency.
    pub priority: Option<ThreadPriority>,
    /// The new tags.
    pub tags: Option<Vec<String>>,
}

impl UpdateThread {
    /// Makes a request that moves a thread to another state and changes nothing else.
    #[must_use]
    pub fn to(thread: impl Into<String>, status: ThreadStatus) -> Self {
        Self {
            thread: thread.into(),
            status: Some(status),
            ..Self::default()
        }
    }
}

impl Verb for UpdateThread {
    const NAME: &'static str = "board/update";
    type Reply = Posted;

    fn validate(&self) -> Result<()> {
        check::names("tags", self.tags.as_deref().unwrap_or_default(), limits::TAGS)?;
        IdPrefix::parse("thread", &self.thread).map(drop)
    }
}

/// Marks the actor's inbox as read up to a message. Nothing else marks messages as read.
///
/// # Behavior
/// - `reading_advances_only_over_what_was_delivered`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadInbox {
    /// The number of the last message that was delivered; see [`Inbox::up_to`].
    pub up_to: u64,
}

impl Verb for ReadInbox {
    const NAME: &'static str = "board/read";
    type Reply = InboxRead;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// The outcome of reading.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxRead {
    /// The number of the last read message. It never goes back.
    pub up_to: u64,
}

/// A thread as listings show it.
pub type Thread = Keyed<ThreadRecord>;

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its id.
    pub id: Id,
    /// Its place in the thread, from 1.
    pub number: u64,
    /// Its place among all messages of the board.
    pub seq: u64,
    /// Its author.
    pub author: String,
    /// The inboxes that it went to.
    pub to: Vec<String>,
    /// The text.
    pub content: String,
    /// When.
    pub posted_at: WallMs,
}

/// Which threads to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThreadFilter {
    /// In any of these states; empty: active and waiting.
    pub statuses: Vec<ThreadStatus>,
    /// With this tag.
    pub tag: Option<String>,
    /// About this path or task.
    pub link: Option<String>,
    /// Opened by this agent or person, as in `agent:ada`.
    pub posted_by: Option<String>,
    /// At most this many.
    pub limit: usize,
    /// Where the last page ended.
    pub cursor: Option<String>,
}

/// A message in an inbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mail {
    /// The thread it belongs to.
    pub thread: Thread,
    /// The message.
    pub message: Message,
}

/// A page of an inbox, oldest first. Fetching it does not mark it as read: [`ReadInbox`] does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inbox {
    /// The messages.
    pub items: Vec<Mail>,
    /// The number to pass to [`ReadInbox`] once they are delivered.
    pub up_to: u64,
    /// True when more messages follow.
    pub more: bool,
}

/// A full-text search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Search {
    /// The text to find, in any letter case.
    pub text: String,
    /// At most this many threads.
    pub limit: usize,
    /// Where the last page ended.
    pub cursor: Option<String>,
}

/// A thread that was found, with the first match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hit {
    /// The thread.
    pub thread: Thread,
    /// The first match.
    pub place: Place,
}

/// The place of a match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// In the title.
    Title,
    /// In this tag.
    Tag(String),
    /// In a message.
    Message {
        /// Its number in the thread.
        number: u64,
        /// Its author.
        author: String,
        /// The line that matches.
        line: String,
    },
}

/// Reads of the board.
#[async_trait]
pub trait Board: Send + Sync {
    /// Returns threads: urgent first, then newest first. A page may be short of the limit and still have a cursor.
    async fn list(&self, filter: &ThreadFilter) -> Result<Page<Thread>>;

    /// Returns a thread by short id or another unique form.
    async fn find(&self, id: &IdPrefix) -> Result<Thread>;

    /// Returns the messages of a thread after number `after`, at most `limit`.
    async fn messages(&self, thread: &Thread, after: u64, limit: usize) -> Result<Vec<Message>>;

    /// Returns the messages in the inbox of `reader` (`agent:ada`, `human:eve`) after message `after`, or after its
    /// read mark.
    ///
    /// # Behavior
    /// - `peeking_consumes_nothing`
    /// - `a_new_agent_begins_with_an_empty_inbox`
    /// - `authors_do_not_receive_their_own_messages`
    async fn inbox(&self, reader: &str, after: Option<u64>, limit: usize) -> Result<Inbox>;

    /// Returns the number of unread messages in the inbox of `reader`, counted up to `most`.
    async fn unread(&self, reader: &str, most: usize) -> Result<usize>;

    /// Returns threads with a text in the title, the tags or the messages: open and resolved ones, in the order of
    /// listings.
    ///
    /// The work of one call is bounded: a page may be short of the limit, even empty, and still have a cursor.
    ///
    /// # Behavior
    /// - `search_finds_titles_tags_and_texts`
    async fn search(&self, search: &Search) -> Result<Page<Hit>>;
}
