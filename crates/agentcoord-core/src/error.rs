//! Failures. Outcomes that a caller plans for (contended, nothing to claim, stale on `verify`) are values, not errors.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::numbers::{Epoch, RequestNo, Token};
use crate::words::words;

/// The result of every call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Any source error, boxed.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The nouns that errors speak of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Noun {
    /// A file lock.
    Lock,
    /// An agent.
    Agent,
    /// A session of an agent.
    Session,
    /// A task.
    Task,
    /// A board thread.
    Thread,
    /// An approval.
    Approval,
    /// An audit entry.
    Audit,
}

impl fmt::Display for Noun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lock => "lock",
            Self::Agent => "agent",
            Self::Session => "session",
            Self::Task => "task",
            Self::Thread => "thread",
            Self::Approval => "approval",
            Self::Audit => "audit entry",
        })
    }
}

/// What a failure says about the operation. It decides whether and how to try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// It was refused. The same request gets the same answer again.
    Permanent,
    /// It did not happen. It may be tried again later.
    Unavailable,
    /// It may or may not have happened. Try again under the same request number only.
    OutcomeUnknown,
}

/// One waiter in a deadlock cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waits {
    /// The agent, by key.
    pub agent: String,
    /// Its name.
    pub name: String,
    /// The path that it waits for, as listings show it.
    pub path: String,
    /// The reason that the agent gave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<String>,
}

fn describe_cycle(cycle: &[Waits]) -> String {
    let mut words: Vec<String> = cycle
        .iter()
        .map(|w| format!("{} waits for {}", w.name, w.path))
        .collect();
    if let Some(first) = cycle.first() {
        words.push(format!("which {} holds", first.name));
    }
    words.join(", ")
}

/// Everything that can go wrong.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No such record.
    #[error("no {noun} `{id}`")]
    NotFound {
        /// What was looked for.
        noun: Noun,
        /// What was given.
        id: String,
    },
    /// A field of the request is not acceptable; nothing was written.
    #[error("invalid {field}: {given} (allowed: {allowed})")]
    Invalid {
        /// The field.
        field: &'static str,
        /// What was given, shortened.
        given: String,
        /// What is allowed.
        allowed: String,
    },
    /// A short id fits several records.
    #[error("{noun} `{prefix}` is ambiguous: {}", candidates.join(", "))]
    Ambiguous {
        /// What was looked for.
        noun: Noun,
        /// What was given.
        prefix: String,
        /// Some of the records that fit.
        candidates: Vec<String>,
    },
    /// It has another holder.
    #[error("{noun} `{id}` is held by {}", holder.as_deref().unwrap_or("another agent"))]
    Held {
        /// What is held.
        noun: Noun,
        /// Which one.
        id: String,
        /// The holder's name, if it is known.
        holder: Option<String>,
    },
    /// Waiting would close a deadlock cycle; the request was not queued.
    #[error("waiting would be a deadlock: {}", describe_cycle(cycle))]
    Deadlock {
        /// The waiters of the cycle, the caller first: each waits for the next one, the last for the caller.
        cycle: Vec<Waits>,
    },
    /// The record is in a state in which this cannot be done.
    #[error("{noun} `{id}` is {actual}, not {expected}")]
    WrongState {
        /// What it is.
        noun: Noun,
        /// Which one.
        id: String,
        /// The state it is in.
        actual: String,
        /// The state that is needed.
        expected: String,
    },
    /// You asked for the result of a task that hasn't completed.
    #[error("task `{id}` has no result: {reason}")]
    NoResult {
        /// The task.
        id: String,
        /// What happened to it instead.
        reason: String,
    },
    /// A rule forbids it.
    #[error("refused: {reason}")]
    Refused {
        /// The rule, as a short snake_case word.
        policy: &'static str,
        /// The rule in a sentence.
        reason: String,
    },
    /// The caller's lease, claim or session has ended; nothing was written.
    #[error("stale: {noun} `{id}` is no longer yours{}", owner.as_ref().map(|o| format!(", {o} has it \
     now")).unwrap_or_default())]
    Stale {
        /// What was lost.
        noun: Noun,
        /// Which one.
        id: String,
        /// The present holder, if there is one.
        owner: Option<String>,
        /// The token that is current now.
        current: Option<Token>,
    },
    /// The request number fell out of the client's replay window, so its outcome cannot be told any more.
    #[error("request {request} is older than the replay window; its outcome is unknown")]
    TooOld {
        /// The request.
        request: RequestNo,
    },
    /// The engine cannot be used now; the operation did not happen.
    #[error("unavailable: {reason}")]
    Unavailable {
        /// Why, and what to do.
        reason: String,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// The store is in another epoch than the caller believes, or closed for a switch; nothing was written.
    #[error("the store is no longer in epoch {epoch}: {reason}")]
    Fenced {
        /// The epoch of the caller.
        epoch: Epoch,
        /// What was found instead.
        reason: String,
    },
    /// The operation was sent and no answer came.
    #[error("request {request} was sent but its outcome is unknown")]
    OutcomeUnknown {
        /// The request to ask again.
        request: RequestNo,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// A stored record cannot be read.
    #[error("stored record `{key}` is unreadable")]
    Corrupt {
        /// Table and key of the record.
        key: String,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// The engine failed through a fault of its own or of AgentCoord.
    #[error("engine failure: {reason}")]
    Backend {
        /// What failed.
        reason: String,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
}

impl Error {
    /// Makes an [`Error::Invalid`], with the given value shortened to fit a line.
    pub fn invalid(field: &'static str, given: impl AsRef<str>, allowed: impl Into<String>) -> Self {
        Self::Invalid {
            field,
            given: shorten(given.as_ref()),
            allowed: allowed.into(),
        }
    }

    /// Makes an [`Error::NotFound`]. `id` is what the caller has typed.
    pub fn not_found(noun: Noun, id: impl Into<String>) -> Self {
        Self::NotFound { noun, id: id.into() }
    }

    /// Makes an [`Error::Unavailable`] without a cause. Only for operations that surely did not happen.
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self::Unavailable {
            reason: reason.into(),
            source: None,
        }
    }

    /// Makes an [`Error::Corrupt`] with its cause. `key` names table and key of the record.
    pub fn corrupt(key: impl Into<String>, source: impl Into<BoxError>) -> Self {
        Self::Corrupt {
            key: key.into(),
            source: Some(source.into()),
        }
    }

    /// Makes an [`Error::Backend`] with its cause.
    pub fn backend(reason: impl Into<String>, source: impl Into<BoxError>) -> Self {
        Self::Backend {
            reason: reason.into(),
            source: Some(source.into()),
        }
    }

    /// Tells whether the operation was refused, did not happen, or may have happened.
    #[must_use]
    pub fn disposition(&self) -> Disposition {
        match self {
            Self::Unavailable { .. } | Self::Fenced { .. } => Disposition::Unavailable,
            Self::OutcomeUnknown { .. } => Disposition::OutcomeUnknown,
            Self::NotFound { .. }
            | Self::Invalid { .. }
            | Self::Ambiguous { .. }
            | Self::Held { .. }
            | Self::Deadlock { .. }
            | Self::WrongState { .. }
            | Self::NoResult { .. }
            | Self::Refused { .. }
            | Self::Stale { .. }
            | Self::TooOld { .. }
            | Self::Corrupt { .. }
            | Self::Backend { .. } => Disposition::Permanent,
        }
    }
}

/// Shortens text for an error line: at most 60 characters, control characters escaped, quoted.
fn shorten(text: &str) -> String {
    let mut out: String = text.chars().take(60).flat_map(char::escape_debug).collect();
    if text.chars().nth(60).is_some() {
        out.push('…');
    }
    format!("`{out}`")
}

/// A refusal, as the rules of both dialects answer it. The caller gets it as an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// See [`Error::NotFound`].
    NotFound {
        /// What was looked for.
        noun: Noun,
        /// What was given.
        id: String,
    },
    /// See [`Error::Held`].
    Held {
        /// What is held.
        noun: Noun,
        /// Which one.
        id: String,
        /// The holder's name.
        holder: String,
    },
    /// See [`Error::WrongState`].
    WrongState {
        /// What it is.
        noun: Noun,
        /// Which one.
        id: String,
        /// The state it is in.
        actual: String,
        /// The state that is needed.
        expected: String,
    },
    /// See [`Error::Refused`]; the reason text is [`Policy::reason`].
    Policy {
        /// The rule.
        policy: Policy,
        /// What broke it, where the caller would have to guess.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        about: Option<String>,
    },
    /// See [`Error::Stale`].
    Stale {
        /// What was lost.
        noun: Noun,
        /// Which one.
        id: String,
        /// The present holder.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        /// The token that is current now.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        current: Option<Token>,
    },
    /// See [`Error::TooOld`].
    TooOld {
        /// The request.
        request: RequestNo,
    },
    /// The request number was used before with another body.
    Reused {
        /// The request.
        request: RequestNo,
    },
}

words! {
    /// The rules that refuse.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    Policy::word {
        /// Only people vote on approvals and evict agents.
        HumansOnly = "humans_only",
        /// A person cannot vote on their own request.
        OwnRequest = "own_request",
        /// The voter is not among the eligible voters of the approval.
        NotEligible = "not_eligible",
        /// One vote per principal.
        AlreadyVoted = "already_voted",
        /// The approval takes signed votes only.
        Unsigned = "unsigned",
        /// Only the requester, or a caller that knows the idempotency key of the request, gets the verdict.
        NotRequester = "not_requester",
        /// The action that the voter saw is not the action of the approval.
        DigestMismatch = "digest_mismatch",
        /// An idempotency key was used before with other content.
        KeyReused = "key_reused",
        /// The agent lacks a capability that the task requires.
        NotCapable = "not_capable",
        /// A numbered resource (token, sequence) has run out.
        Exhausted = "exhausted",
        /// The operation needs a registered session.
        NoSession = "no_session",
        /// The id is taken by another record.
        IdTaken = "id_taken",
        /// An owner that shares a path cannot take it for itself, nor can an owner below it.
        LockUpgrade = "lock_upgrade",
        /// Sessions, claims and guards are nested too deeply.
        TooDeep = "too_deep",
        /// The request would have to look at too much: at too many locks and waiters to tell whether it may wait, or at too
        /// many combinations of capabilities for a claim.
        TooComplex = "too_complex",
        /// Only people revoke locks.
        RevokeHumansOnly = "revoke_humans_only",
        /// Agents do not seal the audit log.
        SealedByNoAgent = "sealed_by_no_agent",
        /// Only AgentCoord itself settles the requests of other clients.
        SystemOnly = "system_only",
    }
}

impl Policy {
    /// Refuses, and names what broke the rule.
    pub(crate) fn about(self, what: &str) -> Refusal {
        Refusal::Policy {
            policy: self,
            about: Some(what.to_owned()),
        }
    }

    /// Explains the rule in a sentence, for people and agents.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::HumansOnly => "only people may do this; an agent may not, under any name",
            Self::OwnRequest => "the requester of an approval cannot vote on it",
            Self::NotEligible => "this approval has a list of voters, and you are not on it",
            Self::AlreadyVoted => "this person has already voted on it; each person has one vote",
            Self::Unsigned => "this approval accepts only signed votes; sign yours with `agentcoord approve`",
            Self::NotRequester => {
                "only the requester, or a request with the same key, can use this approval; you can read it with \
                 `approvals show`"
            }
            Self::DigestMismatch => "the digest is not that of the pending action; read the action again",
            Self::KeyReused => "this idempotency key was already used for another request",
            Self::NotCapable => "the task requires a capability that this agent did not register",
            Self::Exhausted => "the fencing tokens of this workspace are used up; begin a new one",
            Self::NoSession => "this operation needs a registered agent",
            Self::IdTaken => "this id already belongs to another record",
            Self::LockUpgrade => "a shared lock cannot become an exclusive one; release it first, then lock again",
            Self::TooDeep => {
                "commands that hold locks, tasks and guards are nested more than 16 deep; release some first"
            }
            Self::TooComplex => {
                "this request needs too many steps; lock fewer paths, do not wait for them, or claim a task by its id"
            }
            Self::RevokeHumansOnly => "only people can revoke locks; ask the holder or a person",
            Self::SealedByNoAgent => "agents cannot seal the audit log; AgentCoord does this automatically",
            Self::SystemOnly => "only AgentCoord itself can settle the requests of processes that have ended",
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotFound { noun, id } => Self::NotFound { noun, id },
            Refusal::Held { noun, id, holder } => Self::Held {
                noun,
                id,
                holder: Some(holder),
            },
            Refusal::WrongState {
                noun,
                id,
                actual,
                expected,
            } => Self::WrongState {
                noun,
                id,
                actual,
                expected,
            },
            Refusal::Policy { policy, about } => {
                let about = about.map(|what| format!(": `{what}`")).unwrap_or_default();
                Self::Refused {
                    policy: policy.word(),
                    reason: format!("{}{about}", policy.reason()),
                }
            }
            Refusal::Stale {
                noun,
                id,
                owner,
                current,
            } => Self::Stale {
                noun,
                id,
                owner,
                current,
            },
            Refusal::TooOld { request } => Self::TooOld { request },
            Refusal::Reused { request } => Self::Refused {
                policy: "request_reused",
                reason: format!("request {request} was used before with another body"),
            },
        }
    }
}
