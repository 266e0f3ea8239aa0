//! The engine that serves a workspace: opened as the mode row describes it, and followed when another one takes over.

pub(crate) mod notifications;
mod purge;
mod recover;
mod switch;
mod witnessed;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use agentcoord_core::engine::{Engine, EngineKind, Feed, Wakes};
use agentcoord_core::ids::{Epoch, Id, RequestNo};
use agentcoord_core::op::{Actor, Op, Verb};
use agentcoord_core::replica::Gap;
use agentcoord_core::script::Script;
use agentcoord_core::{Error, Result, Store, boxed};
use agentcoord_fs::{FsEngine, FsFeed, FsWakes, ModeEngine, ModeRow, ModeWatch};
use agentcoord_redis::{RedisEngine, RedisFeed, Risk};
use tokio::sync::watch;

use crate::config::{BackendChoice, Config};
use crate::failover::journaled::{JournaledEngine, JournaledFeed};
use crate::failover::replicate;
use crate::host::outage_report::reporting_process;
use crate::host::{Host, on_own_thread, risks};
use crate::mode;
use notifications::Notifications;
use witnessed::WitnessedEngine;

pub use crate::failover::Switched;
pub use crate::failover::condition::{Condition, RedisNow};
pub(crate) use purge::forget_earlier;
pub use purge::{Extent, Purge, Purged};
pub(crate) use recover::{recover, share};
pub(crate) use switch::{no_session_lives, switch};

/// How long this process is expected to live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// A single command: starts threads only for waiting.
    OneShot,
    /// An agent, or another long-running process.
    LongRunning,
}

/// The engine that serves the workspace, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serving {
    /// The engine.
    pub engine: EngineKind,
    /// The epoch of the decision.
    pub epoch: Epoch,
    /// True when Redis was asked for, or has served before, and files serve.
    pub degraded: bool,
    /// True when Redis serves and its loss would lose no data, because files would take over with everything.
    pub protected: bool,
    /// Why files serve instead of Redis.
    pub reason: Option<String>,
    /// The person that moved the workspace to files by hand; it stays there until it is moved back by hand.
    pub by_hand: Option<String>,
    /// The Redis URL without its secrets, when Redis serves or was asked for.
    pub redis: Option<String>,
}

/// An open engine with its source of wake-ups.
#[derive(Debug)]
pub struct Opened {
    /// The six components.
    pub store: Store,
    /// The engine that serves, for display.
    pub serving: Serving,
    pub(crate) epoch: Epoch,
    pub(crate) wakes: Arc<dyn Wakes>,
    pub(crate) feed: Arc<dyn Feed>,
    /// The Redis engine, if it serves.
    redis: Option<Arc<RedisEngine>>,
    /// Serial number of this opening.
    pub(crate) serial: u64,
}

impl Opened {
    /// Returns the Redis engine only if this host journals its answers.
    pub(crate) fn journaled(&self) -> Option<&Arc<RedisEngine>> {
        self.redis.as_ref().filter(|_| self.serving.protected)
    }

    /// Runs a mutation of AgentCoord itself on this engine, and does not repeat it.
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

    /// Returns the settings with which Redis loses what it has acknowledged. They are known once it has answered.
    #[must_use]
    pub fn risks(&self) -> Vec<Risk> {
        let found = self.redis.as_ref().map(|redis| redis.risks()).unwrap_or_default();
        risks(self.serving.protected, found)
    }
}

/// Opens the active engine of a workspace. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct ActiveEngine {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    host: Host,
    style: Style,
    serial: AtomicU64,
    /// Notifies waiting tasks when another engine serves.
    switches: watch::Sender<u64>,
    /// The thread that listens for switches. The first subscription starts it.
    mode_watch: OnceLock<Option<ModeWatch>>,
}

impl ActiveEngine {
    pub(crate) fn new(config: Config, style: Style) -> Result<Self> {
        let (host, serial) = (Host::new(config)?, AtomicU64::new(0));
        let inner = Inner {
            host,
            style,
            serial,
            switches: watch::Sender::default(),
            mode_watch: OnceLock::new(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn host(&self) -> &Host {
        &self.inner.host
    }

    pub(crate) fn style(&self) -> Style {
        self.inner.style
    }

    /// Returns a receiver that changes when another engine or epoch serves.
    pub(crate) fn switches(&self) -> watch::Receiver<u64> {
        self.inner.mode_watch.get_or_init(|| {
            let changed = self.inner.switches.clone();
            let started = ModeWatch::start(self.host().namespace(), move || changed.send_modify(|n| *n += 1));
            // Without the thread, waiting tasks notice a switch at their next periodic check.
            started
                .inspect_err(|error| tracing::debug!(%error, "switches of the engine will be noticed late"))
                .ok()
        });
        self.inner.switches.subscribe()
    }

    /// Reports a failed call on Redis that was begun at `begun`.
    pub(crate) fn has_failed(&self, opened: &Opened, error: &Error, begun: Instant) {
        let is_away = matches!(error, Error::Unavailable { .. } | Error::OutcomeUnknown { .. });
        if is_away && opened.serving.engine == EngineKind::Redis {
            let detector = self.host().detector();
            detector.suspect(opened.epoch, begun);
            if let Some(gap) = Gap::behind(error) {
                detector.misses(opened.epoch, gap);
            }
        }
    }

    /// Reports an answer from Redis. Only verbs that a full Redis refuses count: others succeed on a server that
    /// accepts no writes.
    pub(crate) fn has_answered(&self, opened: &Opened, verb: &str) {
        let is_write = Script::of(verb).is_some_and(|script| !script.allow_oom);
        let detector = self.host().detector();
        if is_write && opened.serving.engine == EngineKind::Redis && detector.is_suspected(opened.epoch) {
            detector.clear(opened.epoch);
        }
    }

    /// Opens the engine that serves. Its wake-ups go to `notifications`.
    #[boxed]
    pub(crate) async fn open(&self, notifications: &Notifications) -> Result<Opened> {
        let row = mode::selected(self.host()).await?;
        match row.engine {
            ModeEngine::Files => self.open_files(&row, notifications),
            ModeEngine::Redis => self.open_redis(row, notifications).await,
        }
    }

    fn open_files(&self, row: &ModeRow, notifications: &Notifications) -> Result<Opened> {
        let (host, config, choice) = (self.host(), self.host().config(), self.host().choice());
        // Agents that are to meet those of other hosts must not work alone without a word.
        if config.backend == BackendChoice::Redis || choice == BackendChoice::Redis && row.instance.is_none() {
            let reason = format!(
                "this workspace uses files, and you ask for {}, which other hosts may share; `agentcoord store use \
                 redis` moves it there, and `--backend sqlite` stays on SQLite",
                host.shown_url()
            );
            return Err(Error::Refused {
                policy: "engine_is_files",
                reason,
            });
        }
        let engine = FsEngine::new(host.namespace(), row.epoch, host.clock(), config.durability);
        let wakes = notifications.of_files(row.epoch, |sink| FsWakes::new(host.namespace(), sink));
        let asked = choice != BackendChoice::Files;
        let engine: Arc<dyn Engine> = Arc::new(engine);
        let feed = FsFeed::new(host.namespace(), Arc::clone(&engine));
        let serving = Serving {
            engine: EngineKind::Files,
            epoch: row.epoch,
            degraded: asked,
            protected: false,
            reason: row.reason.clone().filter(|_| asked),
            by_hand: row
                .reported_by
                .clone()
                .filter(|who| asked && reporting_process(who).is_none()),
            redis: asked.then(|| host.shown_url()),
        };
        Ok(self.opened(engine, wakes, Arc::new(feed), serving, None))
    }

    /// Opens Redis as the row describes it. If Redis does not match the row, finds out why, which can lead to a
    /// failover.
    async fn open_redis(&self, row: ModeRow, notifications: &Notifications) -> Result<Opened> {
        let host = self.host();
        if host.config().backend == BackendChoice::Files {
            return Err(Error::Refused {
                policy: "engine_is_redis",
                reason: "this workspace uses Redis; `agentcoord store use sqlite` moves it to SQLite".to_owned(),
            });
        }
        let engine = host.redis_engine(&row)?.waking(notifications.sink());
        let is_first = self.inner.serial.load(Ordering::Relaxed) == 0;
        let is_command = self.style() == Style::OneShot && !row.is_journaled();
        // A server that has lost changes but not restarted would be admitted again. Only the check below finds the
        // loss.
        let admitted = if host.detector().is_suspected(row.epoch) {
            None
        } else if is_first && is_command && host.url()?.names_the_server() {
            // The first read of a command travels with the admission. If that fails, the engine is opened anew.
            Some(Ok(()))
        } else {
            Some(engine.admit().await)
        };
        match admitted {
            Some(Ok(())) => return self.wired(&row, engine).await,
            None | Some(Err(Error::Unavailable { .. } | Error::Fenced { .. })) => {}
            Some(Err(error)) => return Err(error),
        }
        let (here, seen) = (host.clone(), row.clone());
        let found = on_own_thread(move || async move { mode::check_redis(&here, &seen).await }).await?;
        match found.engine {
            ModeEngine::Files => self.open_files(&found, notifications),
            ModeEngine::Redis if row.is_journaled() => self.admitted(&found, notifications).await,
            ModeEngine::Redis => {
                // Another epoch can also begin without a loss, such as when a person shares the workspace.
                let has_lost = found.run_id != row.run_id || host.detector().has_found_loss(row.epoch);
                host.detector().clear(row.epoch);
                let opened = self.admitted(&found, notifications).await?;
                if found.epoch != row.epoch && has_lost {
                    opened.note_restart(&row, &found).await;
                }
                Ok(opened)
            }
        }
    }

    /// Opens Redis exactly as the row describes it, or returns an error.
    #[boxed]
    async fn admitted(&self, row: &ModeRow, notifications: &Notifications) -> Result<Opened> {
        let engine = self.host().redis_engine(row)?.waking(notifications.sink());
        engine.admit().await?;
        self.wired(row, engine).await
    }

    #[boxed]
    async fn wired(&self, row: &ModeRow, engine: RedisEngine) -> Result<Opened> {
        let (host, epoch) = (self.host(), row.epoch);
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
            redis: Some(host.shown_url()),
        };
        if !row.is_journaled() {
            let witnessed = WitnessedEngine::new(Arc::clone(&engine), host.clone())?;
            return Ok(self.opened(Arc::new(witnessed), wakes, Arc::new(feed), serving, Some(engine)));
        }
        let (journal, replica) = (host.journal()?, host.namespace().csn()?);
        journal.begin(epoch, replica);
        if self.style() == Style::OneShot {
            let known = journal.known(epoch);
            if let Err(error) = replicate::advance_if_behind(host, &engine, known, replica).await {
                tracing::debug!(%error, "the replica is behind");
            }
        }
        let journaled = Arc::new(JournaledEngine::new(Arc::clone(&engine), host.clone(), journal));
        let feed = JournaledFeed::new(Arc::clone(&journaled), feed);
        Ok(self.opened(journaled, wakes, Arc::new(feed), serving, Some(engine)))
    }

    fn opened(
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
            redis,
            serial,
        }
    }
}
