//! Errors. Outcomes that a caller should expect (a contended lock, nothing to claim, a stale token in `verify`) are
//! returned as values instead.

mod noun;
mod unsafe_retry;
mod wording;

use serde::{Deserialize, Serialize};

pub use self::noun::Noun;
#[doc(hidden)]
pub use self::unsafe_retry::{RetryObstacle, UnsafeRetry};
use self::wording::{describe_invalid, describe_owner, describe_reused_key, describe_state};
use crate::numbers::{Epoch, RequestNo, Token};
use crate::string_enum::string_enum;

/// The result type of every call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Any source error, boxed.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The source of [`Error::NoResult`], with the task's ID. Wrappers such as `anyhow::Error` hide the type of the error
/// that they contain, but not the types of its sources.
#[derive(Debug, thiserror::Error)]
#[error("task `{0}` has no result")]
pub struct IncompleteTask(pub String);

/// What an error implies about the operation, which determines whether and how to retry it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// The request was refused, and retrying it will give the same result.
    Permanent,
    /// The operation didn't happen, and can be retried later.
    Unavailable,
    /// The operation may or may not have happened. Only retry it with the same request number.
    OutcomeUnknown,
}

/// One waiter in a deadlock cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waits {
    /// The waiting agent's key.
    pub agent: String,
    /// The agent's name.
    pub name: String,
    /// The path it's waiting for, as shown in listings.
    pub path: String,
    /// The reason that the agent gave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<String>,
}

fn describe_cycle(cycle: &[Waits]) -> String {
    let blockers = cycle.iter().cycle().skip(1);
    let clauses: Vec<String> = cycle
        .iter()
        .zip(blockers)
        .map(|(waiter, next)| format!("{} needs {} but is blocked by {}", waiter.name, waiter.path, next.name))
        .collect();
    clauses.join("; ")
}

/// Everything that can go wrong.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The record doesn't exist.
    #[error("no {noun} `{id}`")]
    NotFound {
        /// The kind of record.
        noun: Noun,
        /// The ID or name that was given.
        id: String,
    },
    /// A field of the request is invalid. Nothing was written.
    #[error("{}", describe_invalid(field, given, allowed))]
    Invalid {
        /// The field's name.
        field: &'static str,
        /// The value that was given, truncated if it's long.
        given: String,
        /// A description of the valid values.
        allowed: String,
    },
    /// A short ID matches more than one record.
    #[error("{noun} `{prefix}` is ambiguous: {}", candidates.join(", "))]
    Ambiguous {
        /// The kind of record.
        noun: Noun,
        /// The prefix that was given.
        prefix: String,
        /// Some of the matching records.
        candidates: Vec<String>,
    },
    /// Someone else holds the record.
    #[error("{noun} `{id}` is held by {}", holder.as_deref().unwrap_or("another agent"))]
    Held {
        /// The kind of record.
        noun: Noun,
        /// The record's ID.
        id: String,
        /// The holder's name, if it is known. If a wait for your own lock timed out, a remark that says so follows it.
        holder: Option<String>,
    },
    /// Waiting would cause a deadlock, so the request wasn't queued.
    #[error("waiting would cause a deadlock: {}", describe_cycle(cycle))]
    Deadlock {
        /// The waiters in the cycle, starting with the caller. Each waits for the next, and the last waits for the
        /// caller.
        cycle: Vec<Waits>,
    },
    /// The record's current state doesn't allow this operation.
    #[error("{noun} `{id}` {}", describe_state(*noun, actual, expected))]
    WrongState {
        /// The kind of record.
        noun: Noun,
        /// The record's ID.
        id: String,
        /// Its current state.
        actual: String,
        /// The state that the operation requires.
        expected: String,
    },
    /// You asked for the result of a task that hasn't completed.
    #[error("task `{id}` has no result: {reason}")]
    NoResult {
        /// The task.
        id: String,
        /// What happened to it instead.
        reason: String,
        #[doc(hidden)]
        source: IncompleteTask,
    },
    /// A rule forbids the operation.
    #[error("{reason}")]
    Refused {
        /// The rule's short name, in `snake_case`.
        policy: &'static str,
        /// A human-readable explanation of the rule.
        reason: String,
    },
    /// The caller's lease, claim or session is no longer valid. Nothing was written.
    #[error("{noun} `{id}` {}", describe_owner(*noun, owner.as_deref()))]
    Stale {
        /// The kind of record that the caller lost.
        noun: Noun,
        /// The record's ID.
        id: String,
        /// The current holder, if there is one.
        owner: Option<String>,
        /// The current token.
        current: Option<Token>,
    },
    /// The request has dropped out of the client's replay window, so its outcome can no longer be determined.
    #[error("request {request} is older than the replay window; its outcome is unknown")]
    TooOld {
        /// The request's number.
        request: RequestNo,
    },
    /// The backend is unavailable. The operation didn't happen.
    #[error("{reason}")]
    Unavailable {
        /// What went wrong, and what to do about it.
        reason: String,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// The backend isn't in the epoch that the caller expected, or is closed for a backend switch. Nothing was written.
    #[error("the backend is no longer in epoch {epoch}: {reason}")]
    Fenced {
        /// The caller's epoch.
        epoch: Epoch,
        /// What was found instead.
        reason: String,
    },
    /// The request was sent, but no response arrived.
    #[error("request {request} was sent but its outcome is unknown")]
    OutcomeUnknown {
        /// The request number to retry with.
        request: RequestNo,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// A stored record couldn't be decoded.
    #[error("stored record `{key}` is unreadable")]
    Corrupt {
        /// The record's table and key.
        key: String,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// An internal error occurred in the backend or in AgentCoord.
    #[error("backend failure: {reason}")]
    Backend {
        /// What failed.
        reason: String,
        /// The cause.
        #[source]
        source: Option<BoxError>,
    },
    /// A call would have to wait for a limiter for longer than you allowed.
    #[error("the limiter `{name}` has no quota left; try again in {retry_after:.1?}, or allow a longer wait")]
    RateLimited {
        /// The limiter.
        name: String,
        /// How long to wait before trying again. A session's refused callers get different times.
        retry_after: std::time::Duration,
    },
}

impl Error {
    /// Creates an [`Error::Invalid`], truncating the given value to fit on one line.
    #[doc(hidden)]
    pub fn invalid(field: &'static str, given: impl AsRef<str>, allowed: impl Into<String>) -> Self {
        Self::Invalid {
            field,
            given: quote_truncated(given.as_ref()),
            allowed: allowed.into(),
        }
    }

    /// Creates an [`Error::Invalid`] for a required value that wasn't given.
    #[doc(hidden)]
    pub fn missing(field: &'static str, allowed: impl Into<String>) -> Self {
        Self::Invalid {
            field,
            given: wording::NOT_GIVEN.to_owned(),
            allowed: allowed.into(),
        }
    }

    /// Creates an [`Error::NotFound`]. `id` is the ID as the caller typed it.
    #[doc(hidden)]
    pub fn not_found(noun: Noun, id: impl Into<String>) -> Self {
        Self::NotFound { noun, id: id.into() }
    }

    /// Creates an [`Error::Unavailable`] without a cause. Only use this if the operation definitely didn't happen.
    #[doc(hidden)]
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self::Unavailable {
            reason: reason.into(),
            source: None,
        }
    }

    /// Creates an [`Error::Corrupt`] with a cause. `key` identifies the record's table and key.
    #[doc(hidden)]
    pub fn corrupt(key: impl Into<String>, source: impl Into<BoxError>) -> Self {
        Self::Corrupt {
            key: key.into(),
            source: Some(source.into()),
        }
    }

    /// Creates an [`Error::Backend`] with a cause.
    pub fn backend(reason: impl Into<String>, source: impl Into<BoxError>) -> Self {
        Self::Backend {
            reason: reason.into(),
            source: Some(source.into()),
        }
    }

    /// Returns whether a request was refused because its idempotency key has been used for different content.
    #[doc(hidden)]
    #[must_use]
    pub fn is_key_reused(&self) -> bool {
        matches!(self, Self::Refused { policy, .. } if *policy == Policy::KeyReused.word())
    }

    /// Returns whether the operation was refused, didn't happen, or may have happened.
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
            | Self::RateLimited { .. }
            | Self::Refused { .. }
            | Self::Stale { .. }
            | Self::TooOld { .. }
            | Self::Corrupt { .. }
            | Self::Backend { .. } => Disposition::Permanent,
        }
    }
}

/// Lets you use `?` on a payload or result that doesn't have the type you expected.
impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::Refused {
            policy: "invalid_json",
            reason: format!("could not convert JSON: {error}"),
        }
    }
}

const MAX_QUOTED_CHARS: usize = 60;

/// Quotes text for an error message, truncating it and escaping control characters.
fn quote_truncated(text: &str) -> String {
    let mut quoted: String = text
        .chars()
        .take(MAX_QUOTED_CHARS)
        .flat_map(char::escape_debug)
        .collect();
    if text.chars().nth(MAX_QUOTED_CHARS).is_some() {
        quoted.push('…');
    }
    format!("`{quoted}`")
}

/// A refusal, as returned by both the Rust and the Lua rules. It reaches the caller as an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// See [`Error::NotFound`].
    NotFound {
        /// The kind of record.
        noun: Noun,
        /// The ID or name that was given.
        id: String,
    },
    /// See [`Error::Held`].
    Held {
        /// The kind of record.
        noun: Noun,
        /// The record's ID.
        id: String,
        /// The holder's name.
        holder: String,
    },
    /// See [`Error::WrongState`].
    WrongState {
        /// The kind of record.
        noun: Noun,
        /// The record's ID.
        id: String,
        /// Its current state.
        actual: String,
        /// The state that the operation requires.
        expected: String,
    },
    /// See [`Error::Refused`]. The explanation comes from [`Policy::reason`].
    Policy {
        /// The rule.
        policy: Policy,
        /// The value that broke the rule, if that wouldn't be obvious to the caller.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        about: Option<String>,
    },
    /// An [`Error::Refused`] for a retry.
    UnsafeRetry(UnsafeRetry),
    /// See [`Error::Stale`].
    Stale {
        /// The kind of record that the caller lost.
        noun: Noun,
        /// The record's ID.
        id: String,
        /// The current holder.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        /// The current token.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        current: Option<Token>,
    },
    /// See [`Error::TooOld`].
    TooOld {
        /// The request's number.
        request: RequestNo,
    },
    /// The request number has already been used with a different body.
    Reused {
        /// The request's number.
        request: RequestNo,
    },
}

string_enum! {
    /// The rules under which a request can be refused.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    Policy::word {
        /// Only people can do this. It applies to voting, evicting and snoozing agents, assigning tasks, and pruning.
        HumansOnly = "humans_only",
        /// A person can't vote on their own request.
        OwnRequest = "own_request",
        /// The voter isn't one of the approval's eligible voters.
        NotEligible = "not_eligible",
        /// Each principal can only vote once.
        AlreadyVoted = "already_voted",
        /// The approval only accepts signed votes.
        Unsigned = "unsigned",
        /// Only the requester, or a caller that knows the request's idempotency key, can consume the verdict.
        NotRequester = "not_requester",
        /// The action that the voter saw differs from the one awaiting approval.
        DigestMismatch = "digest_mismatch",
        /// The idempotency key has already been used with different content.
        KeyReused = "key_reused",
        /// The agent lacks a capability that the task requires.
        NotCapable = "not_capable",
        /// A counter, such as the fencing token or a sequence number, has run out of values.
        Exhausted = "exhausted",
        /// The operation needs a registered session.
        NoSession = "no_session",
        /// An edit can't give a task the tag of a group that it isn't in.
        GroupTag = "group_tag",
        /// Another record already has this ID.
        IdTaken = "id_taken",
        /// An owner can't upgrade its shared lock to an exclusive one, and neither can its descendants.
        LockUpgrade = "lock_upgrade",
        /// Sessions, claims and guards are nested too deeply.
        TooDeep = "too_deep",
        /// The request is too expensive to evaluate. Either there are too many locks and waiters to determine whether
        /// it can safely wait, or a claim has too many combinations of capabilities to search.
        TooComplex = "too_complex",
        /// Only people can revoke locks.
        RevokeHumansOnly = "revoke_humans_only",
        /// Agents can't seal the audit log.
        SealedByNoAgent = "sealed_by_no_agent",
        /// Only AgentCoord itself can resolve other clients' requests.
        SystemOnly = "system_only",
    }
}

impl Policy {
    /// Builds a refusal that names the value that broke the rule.
    pub(crate) fn refuse_value(self, what: &str) -> Refusal {
        Refusal::Policy {
            policy: self,
            about: Some(what.to_owned()),
        }
    }

    /// Returns a one-sentence explanation of the rule, for people and agents.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::HumansOnly => "only a person can do this; agents cannot, whatever name they use",
            Self::OwnRequest => "the requester of an approval cannot vote on it",
            Self::NotEligible => "you are not on this approval's list of eligible voters",
            Self::AlreadyVoted => "this person has already voted on this approval",
            Self::Unsigned => "this approval accepts only signed votes; sign yours with `agentcoord approve`",
            Self::NotRequester => {
                "only the requester, or a request with the same key, can use this approval; you can read it with \
                 `approvals show`"
            }
            Self::DigestMismatch => "the digest does not match the pending action; review the action again",
            Self::KeyReused => "this idempotency key was already used for a different request",
            Self::NotCapable => "this task requires a capability that you don't have",
            Self::Exhausted => "this workspace has run out of fencing tokens; create a new workspace",
            Self::NoSession => "this operation requires a registered agent",
            Self::GroupTag => "a tag can't start with `in-group:`, and a task can only join a group when it's created",
            Self::IdTaken => {
                "this ID already belongs to another record; to reuse a `NewTask`, copy it with `with_new_id`"
            }
            Self::LockUpgrade => "cannot upgrade a shared lock to an exclusive one; release it, then lock it again",
            Self::TooDeep => {
                "commands that hold locks, tasks and guards are nested more than 16 levels deep; release some first"
            }
            Self::TooComplex => {
                "this request is too complex; if you're locking files, lock fewer or don't wait; if you're claiming a \
                 task, specify its ID"
            }
            Self::RevokeHumansOnly => "only people can revoke locks; ask the holder or a person",
            Self::SealedByNoAgent => "agents cannot seal the audit log; AgentCoord does this automatically",
            Self::SystemOnly => "only AgentCoord itself can resolve the requests of processes that have exited",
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
            Refusal::Policy {
                policy: Policy::KeyReused,
                about: Some(key),
            } => Self::Refused {
                policy: Policy::KeyReused.word(),
                reason: describe_reused_key(&key),
            },
            Refusal::Policy { policy, about } => {
                let about = about.map(|what| format!(": `{what}`")).unwrap_or_default();
                Self::Refused {
                    policy: policy.word(),
                    reason: format!("{}{about}", policy.reason()),
                }
            }
            Refusal::UnsafeRetry(retry) => retry.into(),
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
                reason: format!("request {request} was already sent with a different body"),
            },
        }
    }
}
