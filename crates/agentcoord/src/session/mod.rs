//! An agent's session, and the registry of all agents.
//!
//! An agent makes its changes through a session, which [`CoordinationClient::session`] opens. When that's closed or its
//! process dies, its locks are released and its tasks return to the queue. To see who else is there, use the
//! [`AgentRegistry`].

mod builder;
mod close_signal;
mod closing;
#[doc(hidden)]
pub mod expired;
pub(crate) mod handlers;
mod heartbeat;
mod held_locks;
pub(crate) mod leader;
mod lease_clock;
mod lost_releases;
mod options;
mod reads;
mod reopen;
mod reopening_client;
pub(crate) mod run_log;
mod running_schedules;
mod standing;

use std::collections::HashMap;
use std::fmt;
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use agentcoord_core::agent::{ANY_TAG, Heartbeat, Register, Registered, UpdateAgent};
use agentcoord_core::audit::AppendAudit;
use agentcoord_core::ids::{Id, Token};
use agentcoord_core::limits;
use agentcoord_core::op::{Actor, Verb};
use agentcoord_core::owner::Owner;
use agentcoord_core::principal::Principal;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Noun, Result, Store};
pub use builder::SessionBuilder;
pub(crate) use close_signal::CloseSignal;
pub(crate) use handlers::{Handler, Handlers, Mark, MarkGuard};
use heartbeat::Heartbeats;
use held_locks::HeldLocks;
pub(crate) use held_locks::{CallSite, HeldLockEntry};
pub(crate) use lease_clock::StoppedLease;
use parking_lot::Mutex;
pub use reopening_client::ReopeningClient;
use running_schedules::RunningSchedules;
#[doc(hidden)]
pub use standing::Standing;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::backend::audit_entry::Entry;
use crate::backend::connection::Connection;

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    agent::{Agent, AgentRegistry, AgentState, Suspect, Suspicion},
};

/// The boxed future that builders return.
pub(crate) type BuilderFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// An agent's session, which gives it access to locks, tasks, the message board, approvals and the audit log.
///
/// A background thread keeps the session alive, so it won't expire if you block your executor. Clones share the same
/// session, as do the locks, tasks, approvals and mailboxes that they return. When the last of these is dropped, the
/// session is closed in the background on a best-effort basis. Call [`CoordinationClient::close`] to close it and wait
/// for confirmation.
///
/// Sessions that are opened on the same runtime with the same configuration share their threads and connections. Each
/// one adds a single file descriptor.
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
#[derive(Clone)]
pub struct CoordinationClient {
    connection: Connection,
    session: Arc<Session>,
    /// Set in a task's own copy of the client.
    claim: Option<Token>,
}

impl fmt::Debug for CoordinationClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CoordinationClient")
            .field("name", &self.name())
            .field("namespace", &self.connection.namespace())
            .finish_non_exhaustive()
    }
}

struct Session {
    actor: Actor,
    /// What a successor registers with.
    registration: Mutex<Register>,
    registered: Registered,
    opened_at: SystemTime,
    standing: watch::Sender<Standing>,
    heartbeat: Heartbeats,
    /// Whether `close` has been called.
    is_closing: watch::Sender<bool>,
    /// Whether the workers have to release their tasks. Each one holds a receiver until it has.
    stop_workers: watch::Sender<bool>,
    held_locks: HeldLocks,
    /// The tags that it claims tasks by, each with whether it does so as a service.
    enlisted_tags: Mutex<HashMap<String, bool>>,
    /// A session that has been [reopened](CoordinationClient::reopen) shares these with its successor.
    schedules: OnceLock<Arc<RunningSchedules>>,
    has_successor: AtomicBool,
    /// The directory that relative paths are resolved against.
    cwd: Box<Path>,
    temporary: Option<Arc<TempDir>>,
}

impl CoordinationClient {
    /// Starts a session for the agent called `name`. Await the builder to open it.
    ///
    /// The session joins the workspace of the directory that it runs in, and follows the same
    /// [settings](SessionBuilder) as the `agentcoord` command, such as which Redis server to use.
    ///
    /// ```
    /// use agentcoord::CoordinationClient;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let workspace = agentcoord::testing::TempWorkspace::new()?;
    /// # let project = workspace.path();
    /// let coord = CoordinationClient::session("amber")
    ///     .role("reviewer")
    ///     .dir(project)
    /// #   .state_dir(project.join(".state")).isolated()
    ///     .await?;
    /// assert_eq!(coord.name(), "amber");
    /// coord.close().await?;
    /// # Ok(()) }
    /// ```
    pub fn session(name: impl Into<String>) -> SessionBuilder {
        SessionBuilder::new(name.into())
    }

    /// Returns the underlying connection, for direct access to the components.
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Returns a handle for listing and searching everything in the workspace.
    ///
    /// ```
    /// use agentcoord::task::{TaskFilter, TaskStatus};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.create_task("Build the site").await?;
    ///
    /// let pending = TaskFilter { statuses: vec![TaskStatus::Pending], ..TaskFilter::default() };
    /// let page = coord.store().await?.tasks().list(&pending).await?;
    /// assert_eq!(page.items[0].title, "Build the site");
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn store(&self) -> Result<Store> {
        self.connection.store().await
    }

    /// Returns the agent's short ID.
    #[must_use]
    #[doc(hidden)]
    pub fn agent(&self) -> &str {
        &self.session.registered.agent
    }

    /// Returns the agent's name. If the name you asked for was taken, it has a number appended.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.session.registered.name
    }

    /// Returns this session as a lock owner. Pass it to [`SessionBuilder::parent`] to open a child session, or to a
    /// command in the `AGENTCOORD_OWNER` environment variable.
    #[must_use]
    #[doc(hidden)]
    pub fn owner(&self) -> Owner {
        self.session.registered.session.clone().into()
    }

    /// Returns the session's ID. Every session gets a new one, even if it reuses an agent's name.
    #[must_use]
    #[doc(hidden)]
    pub fn session_id(&self) -> &Id {
        &self.session.registered.session
    }

    /// Sends a raw request as this session.
    ///
    /// # Errors
    /// Any error that the request returns.
    ///
    /// # Cancel safety
    /// If you drop the future, the request may or may not happen. The same goes for every call that changes something,
    /// unless its documentation says otherwise.
    #[doc(hidden)]
    pub async fn run<V: Verb>(&self, body: V) -> Result<V::Reply> {
        let _call = self.begin_call();
        self.connection.run(self.actor(), body).await
    }

    /// Sets what the agent is working on. This counts as progress.
    ///
    /// # Errors
    /// `Stale` if the session has ended.
    pub async fn working_on(&self, what: impl Into<String> + Send) -> Result<()> {
        let what = what.into();
        let update = UpdateAgent {
            working_on: Some(what.clone()),
            ..UpdateAgent::default()
        };
        self.run(update).await?;

        self.session.registration.lock().working_on = Some(what);
        Ok(())
    }

    /// Declares that the agent will be busy for `duration`, so that it isn't flagged as stuck if it reports no progress
    /// during that time. In a worker's handler, this only covers that handler.
    ///
    /// # Errors
    /// `Stale` if the session has ended.
    pub async fn busy_for(&self, duration: Duration) -> Result<()> {
        if let Some(handler) = self.calling_handler() {
            self.run(Heartbeat::for_one(handler.token, Some(millis(duration))))
                .await?;
            handler.announce_job(duration);
            return Ok(());
        }

        let update = UpdateAgent {
            busy_for: Some(millis(duration)),
            ..UpdateAgent::default()
        };
        self.run(update).await.map(drop)
    }

    /// Records a decision in the audit log, and returns the entry's sequence number.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.log_decision("dependency", "Switched to rustls", "OpenSSL doesn't cross-compile").await?;
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` if any argument is blank.
    pub async fn log_decision(
        &self,
        decision_type: impl Into<String> + Send,
        context: impl Into<String> + Send,
        reason: impl Into<String> + Send,
    ) -> Result<u64> {
        let entry = Entry::new(
            Principal::Agent(self.name()).to_string(),
            decision_type,
            context,
            reason,
        )
        .encode()?;
        Ok(self.run(AppendAudit::new(entry)).await?.seq)
    }

    /// Waits until the session is closed, or the backend reports that it has ended.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub async fn lost(&self) {
        drop(self.standing().wait_for(|standing| *standing == Standing::Ended).await);
    }

    /// Returns whether the session has ended. This is the non-blocking version of [`CoordinationClient::lost`].
    #[must_use]
    pub fn is_lost(&self) -> bool {
        *self.session.standing.borrow() == Standing::Ended
    }

    /// Returns whether an error says that this session has ended. If so, the session counts as lost from now on, even
    /// if no heartbeat has found out yet.
    #[doc(hidden)]
    #[must_use]
    pub fn notice_end(&self, error: &Error) -> bool {
        let has_ended =
            matches!(error, Error::Stale { noun: Noun::Session, id, .. } if id == self.session_id().as_str());
        if has_ended && !self.is_lost() {
            self.session.standing.send_replace(Standing::Ended);
            self.connection.notifications().wake_client(self.connection.client());
        }
        has_ended
    }

    pub(crate) fn standing(&self) -> watch::Receiver<Standing> {
        self.session.standing.subscribe()
    }

    pub(crate) fn close_signal(&self) -> CloseSignal {
        CloseSignal {
            session: self.session_id().clone(),
            is_requested: self.session.is_closing.subscribe(),
            standing: self.standing(),
        }
    }

    /// Returns the error for using the session after it has ended.
    #[doc(hidden)]
    #[must_use]
    pub fn stale_session_error(&self) -> Error {
        self.close_signal().error()
    }

    pub(crate) fn held_locks(&self) -> &HeldLocks {
        &self.session.held_locks
    }

    pub(crate) fn running_schedules(&self) -> &Arc<RunningSchedules> {
        self.session.schedules.get_or_init(Arc::default)
    }

    pub(crate) fn actor(&self) -> &Actor {
        &self.session.actor
    }

    pub(crate) fn cwd(&self) -> &Path {
        &self.session.cwd
    }

    /// Returns a client whose writes are refused once `lock` is no longer held.
    pub(crate) fn under(&self, lock: Token) -> Self {
        Self {
            connection: self.connection.under(lock),
            session: Arc::clone(&self.session),
            claim: self.claim,
        }
    }

    /// Returns a client that doesn't wait for a full server to have room.
    pub(crate) fn failing_when_full(mut self) -> Self {
        self.connection = self.connection.failing_when_full();
        self
    }

    /// Returns a client that waits indefinitely for an unreachable backend. See [`Connection::waiting_until`].
    pub(crate) fn retrying_forever(&self) -> Self {
        Self {
            connection: self.connection.waiting_until(None),
            session: Arc::clone(&self.session),
            claim: self.claim,
        }
    }

    /// Returns a client whose calls count for the handler of this claim, whichever thread or Tokio task makes them.
    pub(crate) fn for_claim(self, token: Token) -> Self {
        Self {
            claim: Some(token),
            ..self
        }
    }

    pub(crate) fn handlers(&self) -> &Arc<Handlers> {
        &self.session.heartbeat.handlers
    }

    pub(crate) fn calling_handler(&self) -> Option<Handler> {
        self.handlers().find_caller(self.claim)
    }

    /// Marks a write or a wait. If a handler is calling, it counts as waiting until the result is dropped, and then as
    /// having made progress.
    #[must_use]
    pub(crate) fn begin_call(&self) -> Option<MarkGuard> {
        self.calling_handler().map(Handler::begin_call)
    }

    /// If a worker's handler is calling, keeps its lease from running down until the result is dropped.
    #[must_use]
    pub(crate) fn stop_lease(&self) -> Option<StoppedLease> {
        let handler = self.calling_handler()?;
        handler.with_lease_clock(|clock| clock.stop(&self.connection, self.actor(), self.standing()))
    }

    /// If a handler is calling, has the heartbeats take `mark` into account until the result is dropped.
    #[must_use]
    pub(crate) fn mark(&self, mark: Mark) -> Option<MarkGuard> {
        self.calling_handler().map(|handler| handler.mark(mark))
    }

    /// Says that the session is about to be closed because of an error. If it's a worker's, that counts as a crash.
    #[doc(hidden)]
    pub fn report_crash(&self, error: &str) {
        if !self.session.enlisted_tags.lock().is_empty() {
            self.session
                .heartbeat
                .crash
                .get_or_init(|| format!("it raised {error}"));
        }
    }

    /// Records that this session has a worker. Its next claim tells the backend, even if it has used those tags before.
    pub(crate) fn add_worker(&self) {
        if !self.handlers().has_had_worker() {
            self.session.enlisted_tags.lock().clear();
        }
        self.handlers().add_worker();
    }

    /// Records that this session claims tasks by these tags, so that people hear about it if it's lost. They also do
    /// if it's a [service](agentcoord_core::agent::LiveWorker::is_service) that exits cleanly.
    pub(crate) async fn enlist(&self, tags: &[String], wait: Option<u64>, is_service: bool) -> Result<()> {
        let mut request = Heartbeat::default();
        request.is_service = is_service;
        request.tags = if tags.is_empty() {
            vec![ANY_TAG.to_owned()]
        } else {
            tags.to_vec()
        };
        {
            let enlisted = self.session.enlisted_tags.lock();
            request
                .tags
                .retain(|tag| enlisted.get(tag).is_none_or(|was_service| is_service && !was_service));
            request.tags.truncate(limits::CLAIM_TAGS.saturating_sub(enlisted.len()));
        }

        if !request.tags.is_empty() {
            // The backend has to know that this is a worker before its first claim.
            request.worker = self.handlers().report_workers(&[], Instant::now());

            // Like the claim that follows, this outlasts an outage for as long as the caller is willing to wait.
            let deadline = wait.map(|wait| Instant::now() + Duration::from_millis(wait));
            self.connection
                .waiting_until(deadline)
                .run(self.actor(), request.clone())
                .await?;
            let tags = request.tags.into_iter().map(|tag| (tag, is_service));
            self.session.enlisted_tags.lock().extend(tags);
        }
        Ok(())
    }
}

/// Converts a timeout to milliseconds. `Duration::MAX` means no limit, and becomes `None`.
pub(crate) fn timeout_millis(wait: Duration) -> Option<u64> {
    (wait < Duration::MAX).then(|| millis(wait))
}
