//! How threads appear in command output.

use agentcoord::core::board::{Message, Thread, ThreadPriority, ThreadStatus};
use agentcoord::monitoring::attention::QUESTION_TAG;
use agentcoord_util::escape::mention_author;
use serde::Serialize;

use crate::operations::board::SentPost;
use crate::operations::tags::join_thread_tags;
use crate::output::grid::RowKind;
use crate::output::text::join_nonempty;
use crate::output::{Grid, Label, Page, Render, Stamp, Tone, ago};

#[derive(Clone, Debug, Serialize)]
pub struct ThreadView {
    /// The short ID.
    pub id: String,
    pub title: String,
    pub(super) status: ThreadStatus,
    priority: ThreadPriority,
    posted_by: String,
    posted_at: Stamp,
    resolved_at: Option<Stamp>,
    tags: Vec<String>,
    link: Option<String>,
    count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<MessageView>>,
}

#[derive(Clone, Debug, Serialize)]
pub struct MessageView {
    id: String,
    number: u64,
    author: String,
    to: Vec<String>,
    content: String,
    posted_at: Stamp,
}

impl MessageView {
    pub fn print(&self, page: &mut Page) {
        let author = mention_author(&self.author);
        page.toned(
            Tone::Faint,
            format!("#{} {author}, {}", self.number, ago(self.posted_at)),
        );
        page.block(&self.content, 2);
    }
}

impl From<Thread> for ThreadView {
    fn from(Thread { key, record: thread }: Thread) -> Self {
        Self {
            id: key,
            title: thread.title,
            status: thread.status,
            priority: thread.priority,
            posted_by: thread.posted_by,
            posted_at: Stamp(thread.posted_at),
            resolved_at: thread.resolved_at.map(Stamp),
            tags: thread.tags,
            link: thread.link,
            count: thread.count,
            messages: None,
        }
    }
}

impl From<Message> for MessageView {
    fn from(message: Message) -> Self {
        Self {
            id: message.id.to_string(),
            number: message.number,
            author: message.author,
            to: message.to,
            content: message.content,
            posted_at: Stamp(message.posted_at),
        }
    }
}

pub(super) fn build_grid(items: &[ThreadView], is_for_terminal: bool) -> Grid {
    let mut grid = Grid::new([
        Label::Id("ID"),
        Label::Priority("PRIO"),
        Label::Title("TITLE"),
        Label::Agent("BY"),
        Label::Plain("AGE"),
        Label::Plain("MESSAGES"),
        Label::Plain("STATUS"),
        Label::Plain("TAGS"),
        Label::Plain("ABOUT"),
    ]);

    for thread in items {
        let tone = match (thread.status, thread.priority) {
            (ThreadStatus::Resolved, _) => Tone::Faint,
            (_, ThreadPriority::High) => Tone::Warn,
            _ => Tone::Plain,
        };

        // Empty columns are hidden, so the default priority and state take up no space.
        let priority = match thread.priority {
            ThreadPriority::Normal => "",
            priority => priority.word(),
        };
        let status = match thread.status {
            ThreadStatus::Active => "",
            status => status.word(),
        };

        let cells = [
            thread.id.clone(),
            priority.to_owned(),
            thread.title.clone(),
            thread.posted_by.clone(),
            ago(thread.posted_at),
            thread.count.to_string(),
            status.to_owned(),
            join_thread_tags(&thread.tags, is_for_terminal),
            thread.link.clone().unwrap_or_default(),
        ];
        grid.row(tone, cells)
            .about(RowKind::Thread, &thread.id, thread.status.word());
    }
    grid
}

#[derive(Debug, Serialize)]
pub struct OneThread {
    thread: ThreadView,
}

impl OneThread {
    pub(super) fn with_messages(thread: Thread, messages: Vec<Message>) -> Self {
        let messages = messages.into_iter().map(MessageView::from).collect();
        Self {
            thread: ThreadView {
                messages: Some(messages),
                ..thread.into()
            },
        }
    }
}

impl Render for OneThread {
    fn table(&self, page: &mut Page) {
        let thread = &self.thread;
        page.set_state(thread.status.word());
        page.fields([
            (Label::Id("id"), Some(thread.id.clone())),
            (Label::Title("title"), Some(thread.title.clone())),
            (Label::Status("status"), Some(thread.status.word().to_owned())),
            (Label::Plain("priority"), Some(thread.priority.word().to_owned())),
            (Label::Plain("tags"), join_nonempty(&thread.tags)),
            (Label::Plain("about"), thread.link.clone()),
            (
                Label::Plain("posted"),
                Some(format!("{} by {}", ago(thread.posted_at), thread.posted_by)),
            ),
            (Label::Plain("resolved"), thread.resolved_at.map(ago)),
        ]);

        for message in thread.messages.iter().flatten() {
            page.gap();
            message.print(page);
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.thread.id.clone()]
    }
}

/// The result of a post, or of a change to a thread.
#[derive(Debug, Serialize)]
pub struct PostedView {
    thread: ThreadView,
    /// The agent or person who posted or made the change.
    author: String,
    /// The number of messages in the thread. After a post, this is also the new message's number.
    number: u64,
    duplicate: bool,
    away: Vec<String>,
}

impl From<SentPost> for PostedView {
    fn from(post: SentPost) -> Self {
        Self {
            thread: post.thread.into(),
            author: post.author,
            number: post.reply.messages,
            duplicate: post.reply.duplicate,
            away: post.reply.away,
        }
    }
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

        // `team` reads the answers to its questions without a session.
        let is_team_question = self.thread.tags.iter().any(|tag| tag == QUESTION_TAG);
        if is_team_question {
            page.toned(
                Tone::Faint,
                "If the team has stopped, repeat the command that started it.",
            );
        } else if !self.away.is_empty() {
            let who = self.away.join(", ");
            page.toned(
                Tone::Warn,
                format!("no live session: {who} (the message will be delivered when one starts)"),
            );
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.thread.id.clone()]
    }
}
