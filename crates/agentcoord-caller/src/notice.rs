//! Things that the caller should hear about, but that don't stop a command.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use agentcoord::backend::outage::describe_outage;
use agentcoord::internal::{Advisory, Risk, Serving};
use agentcoord::settings::{AdoptedRedis, Channel};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::format_ago;
use agentcoord_util::escape::{mention, mention_author, quote, quote_excerpt};

use crate::error::EndedSession;

/// Something that the caller should hear about.
#[derive(Debug)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Notice {
    /// The state directory was copied along with its repository, so it starts out empty.
    CopiedStateDir { original: PathBuf, copy: PathBuf },
    /// A workspace was created outside any repository, which is usually a mistake.
    NotARepository { root: PathBuf },
    /// The workspace uses the Redis in `REDIS_URL`, which may be meant for another program.
    AdoptedRedis(AdoptedRedis),
    /// This may not be the workspace that the caller meant.
    Workspace(Advisory),
    /// SQLite is standing in for Redis.
    Fallback(Serving),
    /// Other machines can't see this workspace, for this reason.
    NotShared(String),
    /// Redis is configured in a way that can lose locks and tasks.
    RedisRisk(Risk),
    /// Another repository uses the same namespace, so the two share their locks. That may be a mistake, such as a
    /// variable set in a shell profile.
    SharedNamespace { namespace: String, first_commit: String },
    /// The shell has been given this agent name.
    NameAssigned(String),
    /// A new agent was registered, whose name may be a misspelling of an existing one.
    SimilarName { name: String, existing: String },
    /// Another shell uses the same agent name.
    NameShared { name: String, last_seen: u64 },
    /// The agent's previous session has ended, so a new one starts.
    SessionRestarted(EndedSession),
    /// The backend recorded this for the agent, such as that one of its locks was revoked.
    News(String),
    /// A high-priority message has arrived.
    UrgentMessage { author: String, text: String },
    /// The agent has unread messages. If `has_more` is set, `count` is a lower bound.
    NewMessages { count: usize, has_more: bool },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CopiedStateDir { original, copy } => write!(
                f,
                "{copy} is a copy of {}, which still exists, so it starts as a separate, empty workspace; the copied \
                 data is in {copy}/copied-*",
                original.display(),
                copy = copy.display(),
            ),
            Self::NotARepository { root } => {
                write!(
                    f,
                    "{} isn't in a git repository, so it gets its own workspace",
                    root.display()
                )
            }
            Self::AdoptedRedis(adopted) => adopted.fmt(f),
            Self::Workspace(advisory) => advisory.fmt(f),
            Self::Fallback(serving) => f.write_str(&describe_fallback(serving)),
            Self::NotShared(text) => f.write_str(text),
            // News is stored as a sentence, which may include a task's title or a path.
            Self::News(text) => write!(f, "since your last command: {}", quote(text)),
            Self::RedisRisk(risk) => write!(f, "{risk}; {}", risk.advice("the server")),
            Self::SharedNamespace {
                namespace,
                first_commit,
            } => write!(
                f,
                "namespace {namespace} belongs to another repository, whose first commit is {first_commit}"
            ),
            Self::NameAssigned(name) => write!(f, "you are {name}; choose another name with --as or AGENTCOORD_AGENT"),
            Self::SimilarName { name, existing } => {
                write!(
                    f,
                    "{name} is a new agent; to act as {}, add `--as {}`",
                    mention(existing),
                    shell_quote(existing)
                )
            }
            Self::NameShared { name, last_seen } => write!(
                f,
                "another shell is also using the agent name {name} (last call: {}); to use another name, add `--as`",
                format_ago(*last_seen)
            ),
            Self::SessionRestarted(ended) => write!(f, "{ended}; starting a new session"),
            Self::UrgentMessage { author, text } => {
                write!(f, "message from {}: {}", mention_author(author), quote_excerpt(text))
            }
            Self::NewMessages { count, has_more } => {
                let at_least = if *has_more { "at least " } else { "" };
                let noun = if *count == 1 { "message" } else { "messages" };
                write!(f, "{at_least}{count} new {noun}: agentcoord board read")
            }
        }
    }
}

/// Explains why SQLite is standing in for Redis, and what will end that.
#[must_use]
pub fn describe_fallback(serving: &Serving) -> String {
    let url = serving.redis.as_deref().unwrap_or("Redis");

    match &serving.reason {
        Some(reason) => describe_outage(url, reason),
        None => format!(
            "this workspace is using SQLite, and will move to {url} once that server has proved healthy; to move it now: \
             agentcoord store use redis; if another clone has already put it there: agentcoord store join"
        ),
    }
}

/// Receives notices as they come up.
pub trait Reporter: fmt::Debug + Send + Sync {
    /// Passes a notice on to the caller. Returns false if the caller won't see it, as with `--quiet`.
    fn report(&self, notice: &Notice) -> bool;

    /// Where the notices appear.
    fn channel(&self) -> Channel;
}

/// A reporter that collects text to be included in a response, for callers that have no terminal.
#[derive(Debug, Default)]
pub struct NoticeLog(Mutex<BTreeSet<String>>);

impl NoticeLog {
    /// Adds some text. Returns false if it was already there.
    pub fn add(&self, text: &str) -> bool {
        self.lock().insert(text.to_owned())
    }

    /// Everything collected so far, sorted and without duplicates.
    pub fn texts(&self) -> Vec<String> {
        self.lock().iter().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reporter for NoticeLog {
    fn report(&self, notice: &Notice) -> bool {
        match notice {
            // These are for the person who set up the workspace. A model can't act on them.
            Notice::CopiedStateDir { .. } | Notice::NotARepository { .. } | Notice::Fallback(_) => false,
            // The person may never run a command, so the model has to pass this on.
            Notice::AdoptedRedis(_) | Notice::Workspace(Advisory::Neighbor { .. }) => {
                self.add(&format!("Tell the user, and leave the decision to them: {notice}"));
                true
            }
            Notice::Workspace(_) => false,
            _ => {
                self.add(&notice.to_string());
                true
            }
        }
    }

    fn channel(&self) -> Channel {
        Channel::Hook
    }
}
