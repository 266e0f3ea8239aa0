//! A process's connection to the workspace's active backend. Requests are numbered, and retried until their outcome is
//! known.
//!
//! This file covers opening a connection. The other methods are in [`sending`] (mutations), [`acquire`] (locks and
//! tasks), [`approvals`], [`reads`], [`switching`] (backends), [`upgrade`] and [`housekeeping`].

mod acquire;
mod advisories;
mod approvals;
mod background;
mod cancellations;
mod claims;
mod consumer;
mod events;
mod first_write;
mod heirs;
mod housekeeping;
mod in_doubt;
mod link;
mod progress;
mod queued;
mod reads;
mod requests;
mod retry_limit;
mod schedule_checks;
mod sending;
mod spellings;
pub(crate) mod stream_pages;
pub(crate) mod streams;
mod subscription;
mod switching;
mod task_watch;
mod ticket_watcher;
mod upgrade;
mod waits;
mod withdrawals;
mod writes;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) use acquire::{FinishResult, UnreadClaim};
pub use advisories::Advisory;
pub(crate) use advisories::warn_once;
use agentcoord_core::engine::{Channel, EngineKind};
use agentcoord_core::ids::{Id, Token};
use agentcoord_core::{Disposition, Error, Result, boxed};
use agentcoord_fs::ModeEngine;
use agentcoord_system::polling::keep_polling;
use agentcoord_system::spawn::spawn_on;
pub use approvals::{Asked, Ballot};
use background::Background;
pub(crate) use cancellations::Cancellation;
use cancellations::Cancellations;
pub use events::{EventStream, StreamItem};
use futures_util::future::{BoxFuture, join_all};
pub(crate) use housekeeping::Blockers;
pub(crate) use in_doubt::resolve_all as resolve_all_in_doubt;
use link::Link;
pub(crate) use link::WeakUpkeep;
use requests::{RequestNumberGuard, Requests};
use schedule_checks::NextCheck;
use stream_pages::outbox::Outbox;
pub(crate) use task_watch::{Notice, TaskChange, TaskListener, TaskState, ended_tasks};
pub(crate) use ticket_watcher::TicketWatcher;
use tokio::sync::Mutex as AsyncMutex;
pub use upgrade::{OnEarlierProcesses, Upgraded};
use waits::Waits;

use crate::backend::config::Config;
use crate::backend::engine::notifications::Notifications;
use crate::backend::engine::{ActiveEngine, Opened, ProcessLifetime};
use crate::backend::host::Host;
use crate::backend::host::naming::DEFAULT_NAMESPACE;

/// The interval of the check that covers for lost wake-ups, and so the longest delay that losing one can cause.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The longest that a leader takes to learn of a new deadline.
pub(crate) const LEADER_INTERVAL: Duration = Duration::from_secs(2);

/// This process's connection to its workspace. Clones share it.
///
/// Most programs only need a [`CoordinationClient`](crate::CoordinationClient), which opens a connection itself. Use
/// this type to read a workspace without registering as an agent, or to cast a person's vote.
#[derive(Clone)]
pub struct Connection {
    inner: Arc<Inner>,
    /// The lock that its writes depend on.
    fence: Option<Token>,
    /// Calls are retried at least until this time, or forever if `None`.
    retries_until: Option<Instant>,
    /// Whether a shared server that's full counts as an outage, and is waited for.
    waits_for_room: bool,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("state_dir", &self.config().state_dir)
            .field("namespace", &self.namespace())
            .finish_non_exhaustive()
    }
}

/// One client's use of a link.
struct Inner {
    link: Arc<Link>,
    shared: Arc<Shared>,
    /// The serial number of the opened backend on which this client's tickets are subscribed.
    subscribed: AsyncMutex<Option<u64>>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        if self.subscribed.get_mut().is_some() {
            self.link.departed.lock().push(self.shared.requests.client().clone());
        }
    }
}

/// State shared by all connections of one client, on any runtime.
#[derive(Debug)]
struct Shared {
    requests: Requests,
    cancellations: Cancellations,
    waits: Waits,
    outbox: Outbox,
}

impl Shared {
    fn new(host: &Host) -> Self {
        let host = host.clone();
        let requests = Requests::new(move |client, request| host.abandon_request(client, request));

        Self {
            requests,
            cancellations: Cancellations::new(),
            waits: Waits::default(),
            outbox: Outbox::default(),
        }
    }
}

#[doc(hidden)]
impl Connection {
    /// Opens a workspace on its active backend, choosing one if there isn't one yet.
    ///
    /// A workspace that Redis doesn't have yet reads as empty. The first write creates it.
    ///
    /// # Errors
    /// `Invalid` if the state directory is unusable. `Unavailable` if the active backend is unreachable. `Refused` if
    /// it isn't the one that `config.backend` requires.
    pub async fn open(config: Config, style: ProcessLifetime) -> Result<Self> {
        let connection = Self::unopened(config, style)?;
        connection.ready().await?;
        connection.log_advisories().await;
        Ok(connection)
    }

    /// Opens the active backend, unless it's already open.
    ///
    /// # Errors
    /// `Unavailable` if the active backend is unreachable. `Refused` if it isn't the one that `config.backend`
    /// requires.
    pub async fn ready(&self) -> Result<()> {
        let store = self.store().await?;

        // Opening a backend doesn't necessarily contact it.
        if self.retries_until.is_none_or(|until| until > Instant::now()) {
            store.now().await?;
        }

        self.housekeeping().await;
        Ok(())
    }

    /// Creates a connection without opening a backend. Use this to complete a switch during which neither backend is
    /// active, or to wait for the backend.
    ///
    /// # Errors
    /// `Invalid` if the state directory is unusable.
    pub fn unopened(config: Config, style: ProcessLifetime) -> Result<Self> {
        let engine = ActiveEngine::new(config, style)?;
        Ok(Self::new_client(Link::new(engine, Notifications::default())))
    }

    /// Opens a workspace for a session. The session is a client of its own, but shares its link with the others.
    pub(crate) async fn for_session(config: Config) -> Result<Self> {
        let connection = Self::new_client(Link::shared(ActiveEngine::new(config, ProcessLifetime::LongRunning)?));
        connection.ready().await?;
        Ok(connection)
    }

    fn new_client(link: Arc<Link>) -> Self {
        let shared = Arc::new(Shared::new(link.engine.host()));
        Self::from_parts(link, shared)
    }

    /// Creates a connection for the same client on another runtime. It shares the request numbers, but has its own link
    /// to the backend.
    pub(crate) fn sibling(&self) -> Self {
        Self::from_parts(self.inner.link.sibling(), Arc::clone(&self.inner.shared))
    }

    fn from_parts(link: Arc<Link>, shared: Arc<Shared>) -> Self {
        let inner = Inner {
            link,
            shared,
            subscribed: AsyncMutex::default(),
        };

        Self {
            inner: Arc::new(inner),
            fence: None,
            // This is in the past by the first call, so only the configured patience applies.
            retries_until: Some(Instant::now()),
            waits_for_room: true,
        }
    }

    /// Returns a connection whose writes depend on a lock. Once the lock expires or is released, its writes to tasks,
    /// threads, approvals and the audit log are refused as stale. Lock requests, session requests and cancellations
    /// aren't affected.
    #[must_use]
    pub fn under(&self, lock: Token) -> Self {
        Self {
            fence: Some(lock),
            ..self.clone()
        }
    }

    /// Returns a connection for waiting. During an outage, or while the disk is full, its calls are retried until
    /// `deadline`, or forever if that's `None`, and always for at least as long as other calls.
    #[must_use]
    pub fn waiting_until(&self, deadline: Option<tokio::time::Instant>) -> Self {
        let extend = |current: Instant| deadline.map(|at| current.max(at.into_std()));
        Self {
            retries_until: self.retries_until.and_then(extend),
            ..self.clone()
        }
    }

    /// Creates a connection for a new client of the same workspace, with its own link to the backend.
    pub(crate) fn with_new_client(&self) -> Self {
        Self::new_client(Link::new(self.engine().clone(), Notifications::default()))
    }

    /// Runs a job on the background thread that this connection's sessions share, with a connection for the same client.
    /// The thread runs for as long as it has a job.
    pub(crate) fn spawn_background(&self, job: impl FnOnce(Self) -> BoxFuture<'static, ()>) -> Result<()> {
        let (upkeep, is_new) = self.inner.link.ensure_upkeep()?;
        let runtime = upkeep.thread.runtime.clone();
        if is_new {
            spawn_on(
                &runtime,
                Self::new_client(Arc::clone(&upkeep.link)).run_failover_duties(),
            );
        }

        let connection = Self::from_parts(Arc::clone(&upkeep.link), Arc::clone(&self.inner.shared));
        let job = job(connection);
        spawn_on(&runtime, async move {
            job.await;
            drop(upkeep);
        });
        Ok(())
    }

    pub(crate) fn weak_upkeep(&self) -> WeakUpkeep {
        self.inner.link.weak_upkeep()
    }

    /// Returns a background thread, and a connection for this client on that thread's link. It reuses `upkeep`'s,
    /// or starts new ones if its sessions have ended.
    pub(crate) fn share_upkeep(&self, upkeep: &WeakUpkeep) -> Result<(Arc<Background>, Self)> {
        let Some(upkeep) = upkeep.upgrade() else {
            return Ok((Arc::new(Background::start()?), self.sibling()));
        };
        let connection = Self::from_parts(Arc::clone(&upkeep.link), Arc::clone(&self.inner.shared));
        Ok((Arc::clone(&upkeep.thread), connection))
    }

    pub(crate) fn engine(&self) -> &ActiveEngine {
        &self.inner.link.engine
    }

    pub(crate) fn host(&self) -> &Host {
        self.inner.link.engine.host()
    }

    /// Returns the configuration with which the workspace was opened.
    #[must_use]
    pub fn config(&self) -> &Config {
        self.host().config()
    }

    /// Returns the configured Redis URL without its secrets.
    #[must_use]
    pub fn shown_redis_url(&self) -> String {
        self.host().redacted_url()
    }

    /// Returns the namespace's name, even if the configuration doesn't specify one.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.host().namespace().name()
    }

    /// Returns the namespace's name, unless it's a random one.
    #[must_use]
    pub fn chosen_namespace(&self) -> Option<&str> {
        let name = self.namespace();
        (self.host().config().namespace.is_some() || name == DEFAULT_NAMESPACE).then_some(name)
    }

    /// Returns the random client ID under which this process numbers its requests. Clones share it.
    #[must_use]
    pub fn client(&self) -> &Id {
        self.inner.shared.requests.client()
    }

    /// Opens the active backend, unless it's already open. Unlike [`Connection::store`], this doesn't retry on failure.
    pub async fn opened(&self) -> Result<Arc<Opened>> {
        // SQLite's reads never have to wait, so a loop of them would otherwise keep its thread.
        tokio::task::coop::consume_budget().await;

        let current = self.inner.link.opened.try_lock().ok().and_then(|opened| opened.clone());
        match current.filter(|opened| !self.is_outdated(opened)) {
            Some(opened) => Ok(opened),
            None => self.open_in_turn().await,
        }
    }

    #[boxed]
    async fn open_in_turn(&self) -> Result<Arc<Opened>> {
        let this = self.clone();
        keep_polling(async move { this.open_if_needed().await }).await
    }

    /// Returns whether the last backend to be opened is Redis. It never waits, so it's only a hint.
    pub(crate) fn was_on_redis(&self) -> bool {
        let opened = self.inner.link.opened.try_lock();
        opened.is_ok_and(|opened| {
            opened
                .as_ref()
                .is_some_and(|opened| opened.serving.engine == EngineKind::Redis)
        })
    }

    #[boxed]
    async fn open_if_needed(&self) -> Result<Arc<Opened>> {
        let link = &self.inner.link;
        let called_at = Instant::now();

        // Hold the lock until the backend is open, so that tasks arriving in the meantime share it.
        let mut opened = link.opened.lock().await;
        if let Some(opened) = opened.as_ref().filter(|opened| !self.is_outdated(opened)) {
            return Ok(Arc::clone(opened));
        }

        // They share a failure too, or each would wait for the timeouts of all those ahead of it.
        if let Some((_, reason)) = link.last_outage.lock().as_ref().filter(|(at, _)| *at > called_at) {
            return Err(Error::unavailable(reason));
        }

        let fresh = link.engine.open(&link.notifications).await.inspect_err(|error| {
            if let Error::Unavailable { reason, .. } = error {
                *link.last_outage.lock() = Some((Instant::now(), reason.clone()));
            }
        })?;

        Ok(Arc::clone(opened.insert(Arc::new(fresh))))
    }

    /// If this state directory turned out to be a copy when it was opened, returns the path of the original. The copy
    /// starts out as a separate workspace.
    #[must_use]
    pub fn copied_from(&self) -> Option<&std::path::Path> {
        self.host().state_dir().copied_from()
    }

    /// Returns whether the state directory's disk has room for changes. If it doesn't, SQLite is read-only.
    #[must_use]
    pub fn has_space(&self) -> bool {
        self.host().state_dir().has_space()
    }

    /// Returns a warning for people and agents if the repository is on a file system that other machines may use, but
    /// its state isn't. Returns `None` if everyone who uses the repository sees the same state.
    #[must_use]
    pub fn unseen(&self) -> Option<&'static str> {
        self.host().is_isolated().then_some(
            "other machines that use this repository do not see these locks and tasks; to share them, set \
             AGENTCOORD_REDIS_URL to a Redis server that they can all reach",
        )
    }

    /// Reports that a call that began at `started` failed on this backend. The backend will be reopened for the next
    /// call, unless it already has been.
    #[boxed]
    pub(crate) async fn report_failure(&self, failed: &Arc<Opened>, error: &Error, started: Instant) {
        // Reopening would give the same result.
        if error.disposition() == Disposition::Permanent {
            return;
        }
        self.inner.link.report_failure(failed, error, started);

        // Another task may have reopened the backend already, and that connection hasn't failed.
        let failed = Arc::clone(failed);
        let close = move |opened: &mut Option<_>| drop(opened.take_if(|current| Arc::ptr_eq(current, &failed)));
        self.inner.link.with_opened(close).await;
    }

    /// Returns whether the backend or epoch has changed. If the mode word is unreadable, either may have, so this
    /// returns true and the row is read again.
    pub(crate) fn is_outdated(&self, opened: &Opened) -> bool {
        if opened.is_absent() {
            // A writer needs the real workspace, and another process may have started it on SQLite during an outage.
            let word = self.host().namespace().mode_word();
            return self.host().is_writer() || word.is_some_and(|word| word.engine == ModeEngine::Sqlite);
        }

        let engine = match opened.serving.engine {
            EngineKind::Redis => ModeEngine::Redis,
            EngineKind::Sqlite | EngineKind::Memory => ModeEngine::Sqlite,
        };
        let mode_word = self.host().namespace().mode_word();
        mode_word.is_none_or(|word| !word.serves(opened.epoch, engine))
    }

    #[boxed]
    pub(crate) async fn reserve_request_number(&self) -> RequestNumberGuard {
        self.inner.shared.requests.next().await
    }

    fn waits(&self) -> &Waits {
        &self.inner.shared.waits
    }

    pub(crate) fn next_schedule_check(&self) -> &NextCheck {
        &self.inner.link.next_schedule_check
    }

    pub(crate) fn notifications(&self) -> &Notifications {
        &self.inner.link.notifications
    }

    /// Returns the serial number of the opened backend on which this client's tickets are subscribed.
    pub(crate) fn subscribed_serial(&self) -> Option<u64> {
        // Wake-ups can be missed while another task is still subscribing.
        self.inner.subscribed.try_lock().ok().and_then(|subscribed| *subscribed)
    }

    /// Subscribes to this client's tickets. Returns the serial number of the opened backend.
    #[boxed]
    pub(crate) async fn subscribe_to_tickets(&self) -> Result<u64> {
        let this = self.clone();
        keep_polling(async move { this.subscribe_if_needed().await }).await
    }

    async fn subscribe_if_needed(&self) -> Result<u64> {
        let started = Instant::now();
        let opened = self.opened().await?;

        // Hold the lock until the backend confirms. A wait that relied on the subscription any sooner would miss its
        // wake-up.
        let mut subscribed = self.inner.subscribed.lock().await;
        if *subscribed == Some(opened.serial) {
            return Ok(opened.serial);
        }

        self.inner.link.unsubscribe_departed(&opened).await;
        if let Err(error) = opened.wakes.subscribe(&Channel::Client(self.client().clone())).await {
            self.report_failure(&opened, &error, started).await;
            return Err(error);
        }

        *subscribed = Some(opened.serial);
        Ok(opened.serial)
    }

    /// Queues a cancellation for a dropped future or guard. Never blocks.
    pub(crate) fn cancel_later(&self, cancellation: Cancellation) {
        self.inner.shared.cancellations.add(cancellation);
    }

    pub(crate) fn cancellations(&self) -> &Cancellations {
        &self.inner.shared.cancellations
    }

    /// Withdraws what dropped futures and guards have left behind.
    ///
    /// # Errors
    /// Returns the first failure. A cancellation that gets no reply is kept, and is retried once the backend is back,
    /// unless the session is over by then.
    ///
    /// # Cancel safety
    /// Cancel-safe. Outstanding cancellations are kept.
    pub async fn settle(&self) -> Result<()> {
        while let Some(batch) = self.cancellations().start_batch() {
            for outcome in join_all(batch.into_iter().map(|running| running.run(self))).await {
                outcome?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::ids::Epoch;

    use super::*;
    use crate::backend::config::BackendChoice;

    fn fenced() -> Error {
        Error::Fenced {
            epoch: Epoch(1),
            reason: "another epoch".to_owned(),
        }
    }

    #[tokio::test]
    async fn late_failure_report_keeps_the_reopened_backend() -> Result<()> {
        let dir = tempfile::tempdir().map_err(|e| Error::backend("no directory", e))?;
        let mut config = Config::new(dir.path(), dir.path().join("state"));
        config.backend = BackendChoice::Sqlite;
        let connection = Connection::open(config, ProcessLifetime::OneShot).await?;

        let failed = connection.opened().await?;
        connection.report_failure(&failed, &fenced(), Instant::now()).await;
        let fresh = connection.opened().await?;
        assert!(!Arc::ptr_eq(&failed, &fresh));

        connection.report_failure(&failed, &fenced(), Instant::now()).await;
        assert!(Arc::ptr_eq(&fresh, &connection.opened().await?));
        Ok(())
    }
}
