//! Why the caller can't be identified, or may not do what it asked.

use std::fmt;

use agentcoord::core::agent::Identity;
use agentcoord::core::limits;
use agentcoord::core::lock::LockPath;
use agentcoord::settings::SettingsError;
use agentcoord_util::duration::format_ago;

use crate::variables::OWNER;

/// Why the caller can't be identified, or may not do what it asked.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum CallerError {
    #[error("this command needs an agent name, and none is set")]
    NoAgent,

    #[error("{}", agentcoord::Error::not_found(agentcoord::Noun::Agent, name))]
    UnknownAgent { name: String, suggestion: Option<String> },

    #[error("{0}")]
    SessionEnded(EndedSession),

    #[error("the agent name {name} belongs to another conversation (last call: {})", format_ago(*last_seen))]
    NameTaken {
        name: String,
        agent_id: String,
        last_seen: u64,
        free_name: String,
    },

    #[error("invalid {OWNER} {given}: expected {allowed}; unset it")]
    InvalidOwner { given: String, allowed: String },

    #[error("{OWNER} refers to session {0}, which has ended and can't take locks")]
    OwnerSessionEnded(String),

    #[error("{OWNER} refers to a claim on task {0}, which has ended and can't take locks")]
    OwnerClaimEnded(String),

    #[error("AGENTCOORD_LOCK is `{}`, not NAMESPACE/ID; unset it", given.escape_debug())]
    InvalidLock { given: String },

    #[error("{path} is locked by {holder} on behalf of this command's parent, so {waiter} would wait forever")]
    WouldDeadlock {
        path: LockPath,
        holder: String,
        waiter: String,
    },

    #[error(
        "`{}` is not a valid name for a person: expected 1 to {} bytes, with no control characters and no leading or \
         trailing spaces",
        .0.escape_debug(),
        limits::NAME_BYTES
    )]
    InvalidPersonName(String),

    // This deliberately doesn't say which variable gave the agent away, or it would unset it.
    #[error("`{0}` is for people only; run it without --as, in a terminal that was not started by an agent")]
    HumansOnly(String),

    #[error("no backend has been chosen")]
    NoBackendChosen,

    #[error(transparent)]
    Settings(#[from] SettingsError),

    #[error(transparent)]
    Backend(#[from] agentcoord::Error),
}

/// An agent whose session is over.
#[derive(Clone, Debug)]
pub struct EndedSession {
    /// The agent's name.
    pub name: String,
    /// The agent's short id.
    pub agent_id: String,
    /// Why the session ended, or `None` if it expired.
    pub reason: Option<String>,
    /// The time of its last call, in milliseconds since the Unix epoch.
    pub last_seen: u64,
}

impl From<&Identity> for EndedSession {
    fn from(agent: &Identity) -> Self {
        Self {
            name: agent.name.clone(),
            agent_id: agent.key.clone(),
            reason: agent.ended_because.clone(),
            last_seen: agent.last_seen,
        }
    }
}

impl fmt::Display for EndedSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = self.reason.as_deref().unwrap_or("inactive for longer than its TTL");
        let when = format_ago(self.last_seen);
        write!(
            f,
            "{}'s session ended {when} ({reason}); its locks and claims were released",
            self.name
        )
    }
}
