//! A workspace's active backend. It's opened as the mode row describes, and replaced when another one takes over.

pub(crate) mod absent;
pub(crate) mod notifications;
pub(crate) mod pages;
mod purge;
mod recover;
pub(crate) mod room;
mod switch;
mod witnessed;

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use agentcoord_core::engine::{Engine, EngineKind, Feed, Wakes};
use agentcoord_core::ids::{Epoch, Id, RequestNo};
use agentcoord_core::op::{Actor, Op, Verb};
use agentcoord_core::replica::Gap;
use agentcoord_core::script::Script;
use agentcoord_core::{Error, Result, Store, boxed};
use agentcoord_fs::{FsEngine, FsFeed, FsPages, FsWakes, ModeEngine, ModeRow, ModeWatch};
use agentcoord_redis::{RedisEngine, RedisFeed, Risk, ServerInfo};
use tokio::sync::watch;

use crate::backend::config::{BackendChoice, Config};
use crate::backend::failover::journaled::{JournaledEngine, JournaledFeed};
use crate::backend::failover::mode::{self, Located};
use crate::backend::failover::replicate;
use crate::backend::host::outage_report::reporting_process;
use crate::backend::host::{Host, clones, naming, relevant_risks, run_on_own_thread, servers};
use absent::{ABSENT_EPOCH, AbsentEngine};
use notifications::Notifications;
use pages::PageStore;
use witnessed::WitnessedEngine;

pub use crate::backend::failover::Switched;
pub use crate::backend::failover::condition::{Condition, RedisNow};
pub(crate) use purge::delete_old_copies;
pub use purge::{Extent, Purge, Purged};
pub(crate) use recover::{recover, share};
pub(crate) use switch::{ensure_no_live_sessions, switch_backend};

/// How long this process is expected to live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessLifetime {
    /// A single command, which only starts threads in order to wait.
    OneShot,
    /// An agent, or another long-running process.
    LongRunning,
}

/// The workspace's active backend, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serving {
    /// The backend.
    pub engine: EngineKind,
    /// The epoch in which it was chosen.
    pub epoch: Epoch,
    /// Whether SQLite is active even though Redis is configured or was active before.
    pub degraded: bool,
    /// Whether Redis is active and could fail without any data being lost, because SQLite would take over with all of
    /// it.
    pub protected: bool,
    /// Why SQLite is active instead of Redis.
    pub reason: Option<String>,
    /// The person who manually moved the workspace to SQLite, where it stays until it's moved back manually.
    pub by_hand: Option<String>,
    /// The Redis URL without its secrets, if Redis is active or configured.
    pub redis: Option<String>,
}

impl Serving {
    /// Returns whether Redis is active and SQLite can't take over, as on a shared server.
    #[doc(hidden)]
    #[must_use]
    pub fn is_redis_only(&self) -> bool {
        self.engine == EngineKind::Redis && !self.protected
    }
}

/// An open backend and its source of wake-ups.
pub struct Opened {
    /// Access to the backend's six components.
    pub store: Store,
    /// The active backend, for display.
    pub serving: Serving,
    pub(crate) epoch: Epoch,
    pub(crate) wakes: Arc<dyn Wakes>,
    pub(crate) feed: Arc<dyn Feed>,
    pub(crate) pages: PageStore,
    /// The Redis backend, if it's active.
    redis: Option<Arc<RedisEngine>>,
    /// The server, if it doesn't have the workspace. Reads then see an empty one.
    absent_from: Option<ServerInfo>,
    /// A serial number that increases each time a backend is opened.
    pub(crate) serial: u64,
}

impl fmt::Debug for Opened {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Opened")
            .field("serving", &self.serving)
            .finish_non_exhaustive()
    }
}

impl Opened {
    /// Returns whether this only stands in for a workspace that its server doesn't have.
    pub(crate) fn is_absent(&self) -> bool {
        self.absent_from.is_some()
    }

    /// Returns the Redis backend, but only if this host journals its replies.
    pub(crate) fn journaled(&self) -> Option<&Arc<RedisEngine>> {
        self.redis.as_ref().filter(|_| self.serving.protected)
    }

    /// Runs one of AgentCoord's own mutations on this backend, without retrying.
    async fn run_once(&self, client: Id, request: RequestNo, body: impl Verb) -> Result<()> {
        let op = Op {
            epoch: self.epoch,
            client,
            request,
            actor: Actor::System,
            fence: None,
            body,
        };
        self.store.run(&op).await.map(drop)
    }

    /// Returns the settings that could make Redis lose acknowledged changes. They aren't known until Redis has
    /// responded.
    #[must_use]
    pub fn risks(&self) -> Vec<Risk> {
        let server_risks = match (&self.redis, &self.absent_from) {
            (Some(redis), _) => redis.risks(),
            (None, Some(server)) => server.risks.clone(),
            (None, None) => Vec::new(),
        };
        relevant_risks(self.serving.protected, server_risks)
    }
}

/// Opens a workspace's active backend. Clones share the same state.
#[derive(Clone)]
pub(crate) struct ActiveEngine {
    inner: Arc<Inner>,
}

struct Inner {
    host: Host,
    lifetime: ProcessLifetime,
    serial: AtomicU64,
    /// Notifies waiting tasks when the backend changes.
    switches: watch::Sender<u64>,
    /// The thread that listens for switches. The first subscription starts it.
    mode_watch: OnceLock<Option<ModeWatch>>,
}

impl ActiveEngine {
    pub(crate) fn new(config: Config, lifetime: ProcessLifetime) -> Result<Self> {
        let inner = Inner {
            host: Host::new(config)?,
            lifetime,
            serial: AtomicU64::new(0),
            switches: watch::Sender::default(),
            mode_watch: OnceLock::new(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn host(&self) -> &Host {
        &self.inner.host
    }

    pub(crate) fn lifetime(&self) -> ProcessLifetime {
        self.inner.lifetime
    }

    /// Returns a receiver that's notified when the backend or epoch changes.
    pub(crate) fn watch_switches(&self) -> watch::Receiver<u64> {
        self.inner.mode_watch.get_or_init(|| {
            let sender = self.inner.switches.clone();
            let started = ModeWatch::start(self.host().namespace(), move || sender.send_modify(|n| *n += 1));

            // Without the thread, waiting tasks notice a switch at their next periodic check.
            started
                .inspect_err(|error| tracing::debug!(%error, "backend switches will be noticed late"))
                .ok()
        });
        self.inner.switches.subscribe()
    }

    /// Reports a failed Redis call that began at `started`.
    pub(crate) fn report_failure(&self, opened: &Opened, error: &Error, started: Instant) {
        let is_unreachable = matches!(error, Error::Unavailable { .. } | Error::OutcomeUnknown { .. });
        if !is_unreachable || opened.serving.engine != EngineKind::Redis {
            return;
        }

        let detector = self.host().detector();
        detector.suspect(opened.epoch, started);
        if let Some(gap) = Gap::from_error(error) {
            detector.record_gap(opened.epoch, gap);
        }
    }

    /// Reports a reply from Redis. Only verbs that a full Redis would refuse count, because the others succeed even on
    /// a server that accepts no writes.
    pub(crate) fn report_reply(&self, opened: &Opened, verb: &str) {
        let is_write = Script::for_verb(verb).is_some_and(|script| !script.allow_oom);
        let detector = self.host().detector();
        if is_write && opened.serving.engine == EngineKind::Redis && detector.is_suspected(opened.epoch) {
            detector.clear(opened.epoch);
        }
    }

    /// Opens the active backend. Its wake-ups go to `notifications`.
    #[boxed]
    pub(crate) async fn open(&self, notifications: &Notifications) -> Result<Opened> {
        let row = match mode::locate(self.host()).await? {
            Located::Active(row) => row,
            Located::Absent(server) => return self.open_absent(server).await,
        };
        match row.engine {
            ModeEngine::Sqlite => self.open_sqlite(&row, notifications),
            ModeEngine::Redis => self.open_redis(row, notifications).await,
        }
    }

    /// Opens an empty stand-in for the workspace that the first write will create on `server`.
    #[boxed]
    async fn open_absent(&self, server: ServerInfo) -> Result<Opened> {
        let host = self.host();
        host.record_absence();

        let engine = Arc::new(AbsentEngine::connect(host).await?);
        let serving = Serving {
            engine: EngineKind::Redis,
            epoch: ABSENT_EPOCH,
            degraded: false,
            protected: host.backend_choice() == BackendChoice::Fallback,
            reason: None,
            by_hand: None,
            redis: Some(host.redacted_url()),
        };

        Ok(Opened {
            absent_from: Some(server),
            ..self.new_opened(engine.clone(), engine.clone(), engine, serving, None)
        })
    }

    fn open_sqlite(&self, row: &ModeRow, notifications: &Notifications) -> Result<Opened> {
        let host = self.host();
        let config = host.config();
        let choice = host.backend_choice_in(Some(row));

        // Agents that are meant to coordinate with other hosts mustn't silently work in isolation.
        let is_redis_required = config.backend == BackendChoice::Redis;
        let has_yet_to_move = choice == BackendChoice::Redis && row.instance.is_none();
        if is_redis_required || has_yet_to_move {
            return Err(uses_sqlite_error(host, row));
        }

        let sqlite = FsEngine::new(host.namespace(), row.epoch, host.clock(), config.durability);
        let engine: Arc<dyn Engine> = Arc::new(sqlite);
        let wakes = notifications.sqlite_wakes(row.epoch, |sink| FsWakes::new(host.namespace(), sink));
        let feed = FsFeed::new(host.namespace(), Arc::clone(&engine));

        let serving = describe_sqlite(host, row, choice);
        Ok(Opened {
            pages: PageStore::Sqlite(Arc::new(FsPages::new(host.namespace(), row.epoch))),
            ..self.new_opened(engine, wakes, Arc::new(feed), serving, None)
        })
    }

    /// Opens Redis as the row describes it. If Redis doesn't match the row, this finds out why, which can trigger a
    /// failover.
    async fn open_redis(&self, row: ModeRow, notifications: &Notifications) -> Result<Opened> {
        let host = self.host();
        if host.config().backend == BackendChoice::Sqlite {
            return Err(Error::Refused {
                policy: "engine_is_redis",
                reason: "this workspace uses Redis; run `agentcoord store use sqlite` to move it to SQLite".to_owned(),
            });
        }

        servers::ensure_same_server(host.namespace(), &row, &host.url()?)?;

        let engine = host.redis_engine(&row)?.with_wake_sink(notifications.sink());
        if self.try_admit(&row, &engine).await? {
            return self.wrap_redis(&row, engine).await;
        }
        self.open_after_check(&row, notifications).await
    }

    /// Asks Redis to confirm that it matches `row`. Returns false if it needs a full check before it can be used.
    async fn try_admit(&self, row: &ModeRow, engine: &RedisEngine) -> Result<bool> {
        // A server that lost changes without restarting would be admitted again. Only the full check detects the loss.
        if self.host().detector().is_suspected(row.epoch) {
            return Ok(false);
        }
        if self.can_defer_admission(row)? {
            return Ok(true);
        }

        match engine.admit().await {
            Ok(()) => Ok(true),
            Err(Error::Unavailable { .. } | Error::Fenced { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns whether the admission can be sent along with a command's first read, which saves a round trip. If it
    /// fails then, the backend is reopened.
    fn can_defer_admission(&self, row: &ModeRow) -> Result<bool> {
        if self.lifetime() != ProcessLifetime::OneShot || row.is_journaled() {
            return Ok(false);
        }

        let is_first_open = self.inner.serial.load(Ordering::Relaxed) == 0;
        Ok(is_first_open && self.host().url()?.is_direct())
    }

    /// Finds out why Redis doesn't match `row`, and opens whichever backend is active afterwards.
    async fn open_after_check(&self, row: &ModeRow, notifications: &Notifications) -> Result<Opened> {
        let host = self.host();
        let located = run_on_own_thread({
            let host = host.clone();
            let row = row.clone();
            move || async move { mode::check_redis(&host, &row).await }
        })
        .await?;
        let current = match located {
            Located::Active(current) => current,
            Located::Absent(server) => return self.open_absent(server).await,
        };

        match current.engine {
            ModeEngine::Sqlite => self.open_sqlite(&current, notifications),
            ModeEngine::Redis if row.is_journaled() => self.open_redis_exactly(&current, notifications).await,
            ModeEngine::Redis => self.reopen_unjournaled(row, &current, notifications).await,
        }
    }

    /// Reopens a Redis for which this host has no journal, and records any data loss in the audit log. `before` and
    /// `after` are the mode rows from before and after the check.
    async fn reopen_unjournaled(
        &self,
        before: &ModeRow,
        after: &ModeRow,
        notifications: &Notifications,
    ) -> Result<Opened> {
        let detector = self.host().detector();

        // A new epoch can also begin without data loss, such as when a person shares the workspace.
        let was_replaced = after.run_id != before.run_id || after.instance != before.instance;
        let has_found_loss = detector.has_found_loss(before.epoch);
        detector.clear(before.epoch);

        let opened = self.open_redis_exactly(after, notifications).await?;
        if after.epoch != before.epoch && (was_replaced || has_found_loss) {
            opened.log_restart(before, after, has_found_loss).await;
        }
        Ok(opened)
    }

    /// Opens Redis exactly as the row describes it, or returns an error.
    #[boxed]
    async fn open_redis_exactly(&self, row: &ModeRow, notifications: &Notifications) -> Result<Opened> {
        let engine = self.host().redis_engine(row)?.with_wake_sink(notifications.sink());
        engine.admit().await?;
        self.wrap_redis(row, engine).await
    }

    /// Wraps the Redis backend so that lost changes are either journaled or detected.
    #[boxed]
    async fn wrap_redis(&self, row: &ModeRow, engine: RedisEngine) -> Result<Opened> {
        let host = self.host();
        let epoch = row.epoch;
        let engine = Arc::new(engine);
        let feed = RedisFeed::new(Arc::clone(&engine));
        let wakes: Arc<dyn Wakes> = Arc::clone(&engine) as _;
        let serving = Serving {
            engine: EngineKind::Redis,
            epoch,
            degraded: false,
            protected: row.is_journaled(),
            reason: None,
            by_hand: None,
            redis: Some(host.redacted_url()),
        };

        if !row.is_journaled() {
            let witnessed = WitnessedEngine::new(Arc::clone(&engine), host.clone())?;
            return Ok(self.new_opened(Arc::new(witnessed), wakes, Arc::new(feed), serving, Some(engine)));
        }

        let journal = host.journal()?;
        let replica = host.namespace().csn()?;
        journal.begin_epoch(epoch, replica);

        if self.lifetime() == ProcessLifetime::OneShot {
            let known = journal.high_watermark(epoch);
            if let Err(error) = replicate::advance_if_behind(host, &engine, known, replica).await {
                tracing::debug!(%error, "the replica is behind");
            }
        }

        let journaled = Arc::new(JournaledEngine::new(Arc::clone(&engine), host.clone(), journal));
        let feed = JournaledFeed::new(Arc::clone(&journaled), feed);
        Ok(self.new_opened(journaled, wakes, Arc::new(feed), serving, Some(engine)))
    }

    fn new_opened(
        &self,
        engine: Arc<dyn Engine>,
        wakes: Arc<dyn Wakes>,
        feed: Arc<dyn Feed>,
        serving: Serving,
        redis: Option<Arc<RedisEngine>>,
    ) -> Opened {
        let serial = self.inner.serial.fetch_add(1, Ordering::Relaxed);
        Opened {
            store: Store::new(engine),
            epoch: serving.epoch,
            serving,
            wakes,
            feed,
            pages: redis.clone().map_or(PageStore::Absent, PageStore::Redis),
            redis,
            absent_from: None,
            serial,
        }
    }
}

/// Describes a workspace that's in SQLite. If it's meant to be in Redis, the description says why it isn't.
fn describe_sqlite(host: &Host, row: &ModeRow, choice: BackendChoice) -> Serving {
    let sqlite_only = Serving {
        engine: EngineKind::Sqlite,
        epoch: row.epoch,
        degraded: false,
        protected: false,
        reason: None,
        by_hand: None,
        redis: None,
    };
    if choice == BackendChoice::Sqlite {
        return sqlite_only;
    }

    let person = row.reported_by.clone().filter(|who| reporting_process(who).is_none());
    Serving {
        degraded: true,
        reason: row.reason.clone(),
        by_hand: person,
        redis: Some(host.redacted_url()),
        ..sqlite_only
    }
}

/// Builds the error for a workspace that's in SQLite, although the settings ask for a shared server.
fn uses_sqlite_error(host: &Host, row: &ModeRow) -> Error {
    let implies_default = host.url().is_ok_and(|url| naming::implies_default(host.config(), &url));
    let reason = if implies_default && row.instance.is_none() {
        clones::describe_own_workspace(host)
    } else {
        format!(
            "this workspace uses SQLite, but you asked for {}; run `agentcoord store use redis` to move it there (or \
             `agentcoord store join` if another clone has already done that), or pass `--backend sqlite` to stay on \
             SQLite",
            host.redacted_url()
        )
    };

    Error::Refused {
        policy: "engine_is_files",
        reason,
    }
}
