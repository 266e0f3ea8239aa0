//! A workspace as this host sees it: its settings, its state directory and its Redis server.
//!
//! Both backends are accessible from here, whichever is active. Nothing here chooses between them.

mod clock;
pub(crate) mod clones;
mod detector;
pub(crate) mod left_behind;
pub(crate) mod naming;
pub(crate) mod outage_report;
mod own_thread;
pub(crate) mod servers;
pub(crate) mod upgrade;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use agentcoord_core::ids::{Id, RequestNo};
use agentcoord_core::time::Clock;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::{Journal, ModeLock, ModeRow, Namespace, StateDir, relocation};
use agentcoord_redis::{Admission, Deadlines, ProbeResult, RedisEngine, RedisUrl, Risk, ServerInfo};
use agentcoord_system::spawn::run_blocking;

use crate::backend::config::{BackendChoice, Config};
use crate::paths::workspace;
use detector::FailureDetector;
pub(crate) use own_thread::run_on_own_thread;
use parking_lot::Mutex;

/// The owner name for a namespace that several state directories share. None of them has a fallback.
pub(crate) const SHARED_OWNER: &str = "shared";

/// Access to a workspace on this host. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Host {
    inner: Arc<Inner>,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("config", self.config())
            .finish_non_exhaustive()
    }
}

struct Inner {
    config: Config,
    state_dir: StateDir,
    namespace: Namespace,
    clock: Arc<clock::HostClock>,
    detector: FailureDetector,
    /// The name under which this process reports a Redis outage.
    reporter: String,
    journal: Mutex<Option<Journal>>,
    /// Whether no backend had been chosen when the state directory was opened.
    is_new: bool,
    /// Whether this process converted the workspace when it opened the state directory.
    has_converted: bool,
    was_absent: AtomicBool,
    is_writer: AtomicBool,
}

impl Host {
    /// Opens a workspace's state directory, creating or [converting](upgrade) it if needed.
    ///
    /// # Errors
    /// `Invalid` if the state directory or Redis URL is unusable, or if the URL and the settings name different
    /// namespaces. `Refused` if the workspace needs converting, and an earlier release is still using it.
    pub(crate) fn new(mut config: Config) -> Result<Self> {
        let url = parse_configured_url(&config)?;

        if let Some(relocated) = workspace::create_relocated_state_dir(&config.root, &config.state_dir)? {
            config.state_dir = relocated;
        }
        let state_dir = StateDir::open(&config.state_dir)?;

        if let Some(named) = url.as_ref().and_then(RedisUrl::namespace) {
            adopt_url_namespace(&mut config, &state_dir, named)?;
        }

        let name = naming::choose_name(&config, url.as_ref(), &state_dir)?;
        let first_directory = Namespace::open(&state_dir, &name)?;

        // A namespace has an additional directory for each further shared server that it's used with.
        let namespace = match config.backend {
            BackendChoice::Sqlite => servers::choose_directory(first_directory, None)?,
            _ => servers::choose_directory(first_directory, url.as_ref())?,
        };
        let has_converted = upgrade::convert_local(&config, &namespace)?;

        let inner = Inner {
            is_new: namespace.mode_word().is_none(),
            has_converted,
            was_absent: AtomicBool::new(false),
            is_writer: AtomicBool::new(false),
            config,
            state_dir,
            namespace,
            clock: Arc::default(),
            detector: FailureDetector::default(),
            reporter: outage_report::new_reporter_name(),
            journal: Mutex::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns whether this host can be used instead of one that has just been opened.
    pub(crate) fn can_replace(&self, fresh: &Self) -> bool {
        self.config() == fresh.config() && self.namespace().is_same_as(fresh.namespace())
    }

    /// Returns whether this is the first process to use the workspace from this state directory.
    pub(crate) fn is_new(&self) -> bool {
        self.inner.is_new
    }

    pub(crate) fn has_converted(&self) -> bool {
        self.inner.has_converted
    }

    /// Returns whether this process has ever found that Redis didn't have the workspace.
    pub(crate) fn was_absent(&self) -> bool {
        self.inner.was_absent.load(Ordering::Acquire)
    }

    pub(crate) fn record_absence(&self) {
        self.inner.was_absent.store(true, Ordering::Release);
    }

    /// Returns whether this process has set out to change the workspace. Until it does, it never creates or claims one
    /// on a server.
    pub(crate) fn is_writer(&self) -> bool {
        self.inner.is_writer.load(Ordering::Acquire)
    }

    /// Returns false if this process already was a writer.
    pub(crate) fn become_writer(&self) -> bool {
        !self.inner.is_writer.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn config(&self) -> &Config {
        &self.inner.config
    }

    pub(crate) fn state_dir(&self) -> &StateDir {
        &self.inner.state_dir
    }

    /// Returns whether other machines use the repository but can't see its state.
    pub(crate) fn is_isolated(&self) -> bool {
        let beside = relocation::default_location(self.state_dir().path());
        beside.is_some_and(|beside| relocation::is_foreign(&beside)) && self.backend_choice() != BackendChoice::Redis
    }

    pub(crate) fn namespace(&self) -> &Namespace {
        &self.inner.namespace
    }

    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.inner.clock.clone()
    }

    pub(crate) fn skip_time(&self, millis: u64) {
        self.inner.clock.skip(millis);
    }

    pub(crate) fn detector(&self) -> &FailureDetector {
        &self.inner.detector
    }

    pub(crate) fn reporter(&self) -> &str {
        &self.inner.reporter
    }

    /// Returns this process's journal, opening it on the first call.
    pub(crate) fn journal(&self) -> Result<Journal> {
        let mut cached = self.inner.journal.lock();
        if let Some(journal) = &*cached {
            return Ok(journal.clone());
        }

        let journal = Journal::open(self.namespace())?;
        *cached = Some(journal.clone());
        Ok(journal)
    }

    pub(crate) fn journal_if_open(&self) -> Option<Journal> {
        self.inner.journal.lock().clone()
    }

    /// Abandons a request whose outcome is no longer needed, so that the journal stops waiting for its reply.
    pub(crate) fn abandon_request(&self, client: &Id, request: RequestNo) {
        if let Some(journal) = self.journal_if_open() {
            journal.abandon_request(client, request);
        }
    }

    /// Acquires the mode lock. Waiting for it blocks a thread, not the executor.
    #[boxed]
    pub(crate) async fn lock_mode(&self) -> Result<ModeLock> {
        upgrade::follow_shared(self).await?;

        let namespace = self.namespace().clone();
        let joined = run_blocking(move || ModeLock::take(&namespace)).await;
        joined.map_err(|error| Error::backend("interrupted while waiting for the mode lock", error))?
    }

    /// Returns the configured Redis URL, or else the one that was used before.
    pub(crate) fn url(&self) -> Result<RedisUrl> {
        if let Some(url) = &self.config().redis_url {
            return RedisUrl::parse(url);
        }
        match self.namespace().redis_url()? {
            Some(url) => RedisUrl::parse(&url),
            None => Err(Error::missing("redis url", "a server URL in AGENTCOORD_REDIS_URL")),
        }
    }

    /// Saves the URL for processes that aren't given one.
    pub(crate) fn save_url(&self) -> Result<()> {
        self.namespace().save_redis_url(&self.url()?.to_string())
    }

    /// Returns which backends this workspace uses, which is never [`BackendChoice::Auto`]. The settings apply until the
    /// workspace has been created in Redis, and from then on its creator's choice does.
    pub(crate) fn backend_choice(&self) -> BackendChoice {
        self.backend_choice_in(self.namespace().peek_mode_row().ok().flatten().as_ref())
    }

    /// Like [`Self::backend_choice`], for a caller that has just read the mode.
    pub(crate) fn backend_choice_in(&self, row: Option<&ModeRow>) -> BackendChoice {
        let created_in_redis = row.filter(|row| row.instance.is_some());

        match (self.config().backend, created_in_redis) {
            (BackendChoice::Sqlite, _) => BackendChoice::Sqlite,
            (_, Some(row)) if row.owner.is_some() => BackendChoice::Fallback,
            (_, Some(_)) => BackendChoice::Redis,
            // The workspace is known to be shared, so a local address is a tunnel.
            (_, None) if self.namespace().is_additional() => BackendChoice::Redis,
            (BackendChoice::Auto, None) => match self.url() {
                // SQLite has been standing in for a private server, which it keeps doing however the namespace is given.
                Ok(url) if url.is_local() && row.is_some_and(|row| row.reason.is_some()) => BackendChoice::Fallback,
                Ok(url) => naming::implied_backend(BackendChoice::Auto, self.config().namespace.as_deref(), &url),
                Err(_) => BackendChoice::Sqlite,
            },
            (chosen, None) => chosen,
        }
    }

    /// Returns the Redis URL without its secrets.
    pub(crate) fn redacted_url(&self) -> String {
        self.url()
            .map_or_else(|_| "an unreadable Redis URL".to_owned(), |url| url.to_string())
    }

    /// Probes Redis without joining the namespace.
    #[boxed]
    pub(crate) async fn probe(&self) -> Result<ProbeResult> {
        agentcoord_redis::probe_server(&self.url()?, self.namespace().name(), self.deadlines()).await
    }

    /// Like [`Host::probe`], but a server that's out of memory counts as available. The data that it has can still be
    /// used, moved and deleted.
    #[boxed]
    pub(crate) async fn probe_allowing_full(&self) -> Result<ProbeResult> {
        match self.probe().await? {
            ProbeResult::Unresponsive(error) if agentcoord_redis::is_out_of_memory(&error) => {
                let server =
                    agentcoord_redis::server_info(&self.url()?, self.namespace().name(), self.deadlines()).await;
                Ok(server.map_or_else(ProbeResult::Unresponsive, ProbeResult::Ready))
            }
            other => Ok(other),
        }
    }

    /// Probes Redis, and fails unless it's a primary. It may be out of memory.
    #[boxed]
    pub(crate) async fn probe_primary(&self) -> Result<ServerInfo> {
        self.probe_allowing_full().await?.into_server_info()
    }

    /// Returns the timeouts for Redis. If SQLite may take over, a call times out after half the detection window, to
    /// leave time for a retry. A slow connection to Redis therefore needs a longer window.
    pub(crate) fn deadlines(&self) -> Deadlines {
        let defaults = Deadlines::default();
        if self.backend_choice() != BackendChoice::Fallback {
            return defaults;
        }

        let window = self.config().detection;
        Deadlines {
            connect: (window / 4).min(defaults.call),
            call: defaults.call.min(window / 2),
        }
    }

    /// Returns the timeouts for copying the entire state, where a page takes longer than an ordinary call.
    pub(crate) fn copy_deadlines(&self) -> Deadlines {
        let Deadlines { connect, call } = self.deadlines();
        Deadlines {
            connect,
            call: call.max(Deadlines::default().call),
        }
    }

    pub(crate) fn redis_engine(&self, row: &ModeRow) -> Result<RedisEngine> {
        self.redis_engine_for(self.namespace(), row)
    }

    fn redis_engine_for(&self, namespace: &Namespace, row: &ModeRow) -> Result<RedisEngine> {
        let admission = Admission {
            run_id: row.run_id.clone().unwrap_or_default(),
            instance: row.instance.clone().unwrap_or_default(),
            epoch: row.epoch,
            generation: row.generation.to_string(),
            owner: owner_name(row),
        };

        RedisEngine::new(self.url()?, namespace.name(), admission, self.deadlines(), self.clock())
    }
}

fn parse_configured_url(config: &Config) -> Result<Option<RedisUrl>> {
    let Some(text) = &config.redis_url else {
        return Ok(None);
    };

    match RedisUrl::parse(text) {
        Ok(url) => Ok(Some(url)),
        // A bad URL in the environment mustn't break a workspace that never uses it.
        Err(_) if config.backend == BackendChoice::Sqlite => Ok(None),
        Err(error) => Err(error),
    }
}

/// Selects the namespace that the Redis URL names. Fails if the settings name a different one.
fn adopt_url_namespace(config: &mut Config, state_dir: &StateDir, named: &str) -> Result<()> {
    if let Some(other) = config.namespace.as_ref().filter(|other| *other != named) {
        let allowed = format!("`{named}`, the namespace in the Redis URL");
        return Err(Error::invalid("namespace", other, allowed));
    }

    // Record it, so that processes without the URL use the same namespace.
    state_dir.default_namespace(Some(named))?;
    config.namespace = Some(named.to_owned());
    Ok(())
}

/// Returns the server's risks that matter to a workspace. Most don't if this host journals the replies, because it then
/// has whatever the server loses, and it's the only host that takes over.
pub(crate) fn relevant_risks(is_journaled: bool, mut risks: Vec<Risk>) -> Vec<Risk> {
    risks.retain(|risk| *risk == Risk::Evicts || !is_journaled);
    risks
}

/// Returns this machine's hostname, which isn't necessarily unique.
#[must_use]
pub fn machine_name() -> String {
    agentcoord_system::machine::host_name()
}

/// Returns the namespace's owner as it's stored in Redis.
pub(crate) fn owner_name(row: &ModeRow) -> String {
    row.owner
        .as_ref()
        .map_or_else(|| SHARED_OWNER.to_owned(), Id::to_string)
}

/// Returns an error's message without the `unavailable:` prefix.
pub(crate) fn error_reason(error: &Error) -> String {
    match error {
        Error::Unavailable { reason, .. } => reason.clone(),
        other => other.to_string(),
    }
}

pub(crate) fn closed_error() -> Error {
    Error::unavailable("this workspace is closed because it is being deleted; run `agentcoord store purge` to finish")
}

pub(crate) fn missing_mode_error() -> Error {
    Error::unavailable("the workspace's mode record is missing; was its state directory removed?")
}
