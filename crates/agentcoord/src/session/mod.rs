//! The client: an agent's session in a workspace.

mod builder;
mod heartbeat;
mod options;
mod reads;
mod standing;

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::agent::{Registered, UpdateAgent};
use agentcoord_core::audit::AppendAudit;
use agentcoord_core::ids::{Id, Token};
use agentcoord_core::op::{Actor, Verb};
use agentcoord_core::owner::Owner;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Noun, Result, Store};
pub use builder::SessionBuilder;
use heartbeat::HeartbeatThread;
pub use standing::Standing;
use tokio::sync::watch;

use crate::audit_entry::Entry;
use crate::connection::Connection;

/// The boxed future that builders return.
pub(crate) type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// An agent's session: locks, tasks, board, approvals and audit.
///
/// Its own thread keeps the session alive, so a blocked executor does no harm. Clones share the session, and so do the
/// locks, tasks, approvals and mailboxes that they return. When the last of them is dropped, the session ends in the
/// background, on a best-effort basis; [`CoordinationClient::close`] waits for the end.
///
/// ```no_run
/// # async fn example() -> agentcoord::Result<()> {
/// use agentcoord::CoordinationClient;
///
/// let coord = CoordinationClient::session("Agent-1").role("Engineer").working_on("Building features").await?;
/// let lock = coord.lock_file("backend/main.py").intent("Add /health endpoint").await?;
/// // Safe to edit here.
/// lock.release().await?;
/// coord.close().await
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct CoordinationClient {
    connection: Connection,
    session: Arc<Session>,
}

#[derive(Debug)]
struct Session {
    actor: Actor,
    registered: Registered,
    standing: watch::Receiver<Standing>,
    heartbeat: HeartbeatThread,
    /// Base of relative paths.
    cwd: Box<Path>,
}

impl CoordinationClient {
    /// Describes a session of an agent with a name; awaiting it opens it.
    pub fn session(name: impl Into<String>) -> SessionBuilder {
        SessionBuilder::new(name.into())
    }

    /// Returns the connection below, for direct access to the components.
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Returns the six components for reads: `client.store().await?.tasks().list(..)`.
    ///
    /// # Errors
    /// `Unavailable` when the engine cannot be reached.
    pub async fn store(&self) -> Result<Store> {
        self.connection.store().await
    }

    /// Returns the agent's short id.
    #[must_use]
    pub fn agent(&self) -> &str {
        &self.session.registered.agent
    }

    /// Returns the agent's name: the requested one, with a number when it was taken.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.session.registered.name
    }

    /// Returns the session as an owner of locks, for a session below it, or for a command in its environment as
    /// `AGENTCOORD_OWNER`.
    #[must_use]
    pub fn owner(&self) -> Owner {
        self.session.registered.session.clone().into()
    }

    /// Returns the session's id. Each process that opens a session gets a new one, also under the same name.
    #[must_use]
    pub fn session_id(&self) -> &Id {
        &self.session.registered.session
    }

    /// Runs any verb as this session.
    ///
    /// # Errors
    /// Those of the verb.
    pub async fn run<V: Verb>(&self, body: V) -> Result<V::Reply> {
        self.connection.run(self.actor(), body).await
    }

    /// Sets what the agent works on; counts as progress.
    ///
    /// # Errors
    /// `Stale` when the session has ended.
    pub async fn working_on(&self, what: impl Into<String> + Send) -> Result<()> {
        self.run(UpdateAgent {
            working_on: Some(what.into()),
            ..UpdateAgent::default()
        })
        .await
        .map(drop)
    }

    /// Announces work without progress calls for `duration`: the agent does not count as stuck meanwhile.
    ///
    /// # Errors
    /// `Stale` when the session has ended.
    pub async fn busy_for(&self, duration: Duration) -> Result<()> {
        self.run(UpdateAgent {
            busy_for: Some(millis(duration)),
            ..UpdateAgent::default()
        })
        .await
        .map(drop)
    }

    /// Logs a decision. Returns its position in the log.
    ///
    /// # Errors
    /// `Invalid` for empty fields.
    pub async fn log_decision(
        &self,
        decision_type: impl Into<String> + Send,
        context: impl Into<String> + Send,
        reason: impl Into<String> + Send,
    ) -> Result<u64> {
        let entry = Entry::new(format!("agent:{}", self.name()), decision_type, context, reason).encode()?;
        Ok(self.run(AppendAudit { entry }).await?.seq)
    }

    /// Resolves when the session has ended: the store says so, or it was closed.
    pub async fn lost(&self) {
        drop(self.standing().wait_for(|now| *now == Standing::Ended).await);
    }

    /// Returns true when [`CoordinationClient::lost`] would resolve.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        *self.session.standing.borrow() == Standing::Ended
    }

    pub(crate) fn standing(&self) -> watch::Receiver<Standing> {
        self.session.standing.clone()
    }

    pub(crate) fn lost_session(&self) -> Error {
        Error::Stale {
            noun: Noun::Session,
            id: self.session_id().to_string(),
            owner: None,
            current: None,
        }
    }

    pub(crate) fn actor(&self) -> &Actor {
        &self.session.actor
    }

    pub(crate) fn cwd(&self) -> &Path {
        &self.session.cwd
    }

    /// Returns a client that writes only until a lock has ended; see [`Connection::under`].
    pub(crate) fn under(&self, lock: Token) -> Self {
        Self {
            connection: self.connection.under(lock),
            session: Arc::clone(&self.session),
        }
    }

    /// Returns a client that waits for an unreachable engine without limit; see [`Connection::waiting_until`].
    pub(crate) fn patient(&self) -> Self {
        Self {
            connection: self.connection.waiting_until(None),
            session: Arc::clone(&self.session),
        }
    }

    /// Ends the session, for all clones, and waits for that: its locks are released, and its tasks return to the queue.
    ///
    /// # Errors
    /// `Unavailable` or `OutcomeUnknown` when the engine cannot be reached; the session then ends by its time to live.
    pub async fn close(&self) -> Result<()> {
        self.session.heartbeat.close().await
    }
}

/// Returns how long a request waits, in milliseconds; none for `Duration::MAX`, which has no limit.
pub(crate) fn waits(wait: Duration) -> Option<u64> {
    (wait < Duration::MAX).then(|| millis(wait))
}
