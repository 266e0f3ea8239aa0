//! Injects Redis faults while processes race: it's killed, suspended, flushed, emptied, restored from an old backup or
//! made to refuse writes, and then recovers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::agent::Tick;
use agentcoord::core::op::Actor;
use agentcoord::session::SessionBuilder;
use agentcoord_testkit::history;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, size, wait};

use super::{SEED, print_row, soak_setting};
use crate::support::test_env::TestEnv;

/// How long Redis may be unresponsive before it counts as down.
const DETECTION: Duration = Duration::from_millis(400);
/// How long Redis must be healthy before the failback.
const RETURN_AFTER: Duration = Duration::from_millis(200);

/// How long to keep killing processes while waiting for a failback.
const FAILBACK_GRACE: Duration = Duration::from_secs(3);

/// Shortens a session's timeouts.
pub(super) fn with_short_timeouts(session: SessionBuilder) -> SessionBuilder {
    session.detection(DETECTION).return_after(RETURN_AFTER)
}

/// The environment variable with the number of outages.
const CYCLES: &str = "AGENTCOORD_SOAK_CYCLES";
/// How many outages an episode has before everything starts over. Each history is checked as a whole, and the stored
/// data keeps growing while the processes that would copy it are killed.
const CYCLES_PER_EPISODE: u64 = 10;

/// Returns each episode's seed and number of outages. Unless [`CYCLES`] is set, every fault occurs at least once.
pub(super) fn episodes(backend: BackendChoice) -> impl Iterator<Item = (u64, u64)> {
    let cycles = soak_setting(CYCLES, size::pick(list_faults(backend).len() as u64, 12));
    let seed = soak_setting(SEED, 1);
    let starts = (0..cycles).step_by(usize::try_from(CYCLES_PER_EPISODE).unwrap());
    starts
        .zip(seed..)
        .map(move |(start, seed)| (seed, CYCLES_PER_EPISODE.min(cycles - start)))
}

pub(super) fn shorten_timeouts(config: &mut Config) {
    config.detection = DETECTION;
    config.return_after = RETURN_AFTER;
    config.patience = TEST_TIMEOUT;
}

const FAULTS: [&str; 8] = [
    "killed", "stopped", "flushed", "emptied", "set back", "replica", "full", "hiccup",
];

/// The faults that lose no data. Hosts that share a Redis have no other copy.
const LOSSLESS_FAULTS: [&str; 5] = ["killed", "stopped", "replica", "full", "hiccup"];

fn list_faults(backend: BackendChoice) -> &'static [&'static str] {
    if backend == BackendChoice::Redis {
        &LOSSLESS_FAULTS
    } else {
        &FAULTS
    }
}

/// The outages of an episode.
pub(super) struct Chaos {
    server: RedisServer,
    config: Config,
    random: Random,
    cycles: u64,
    recovered_at: Arc<AtomicU64>,
}

/// An episode's outages while they're in progress.
pub(super) struct Running {
    is_finished: Arc<AtomicBool>,
    /// When Redis recovered, by [`history::now`], or 0 if no failback is pending.
    recovered_at: Arc<AtomicU64>,
    thread: JoinHandle<Outages>,
}

/// Statistics about an episode's outages.
pub(super) struct Outages {
    /// Keeps the server alive.
    _server: RedisServer,
    counts: BTreeMap<&'static str, u64>,
    failovers: u64,
    /// The longest time until Redis was active again.
    longest_ms: u64,
}

impl Chaos {
    pub(super) fn new(server: RedisServer, env: &TestEnv, seed: u64, cycles: u64) -> Self {
        let mut config = env.config();
        shorten_timeouts(&mut config);
        Self {
            server,
            config,
            random: Random::new(seed ^ 0x000c_4a05),
            cycles,
            recovered_at: Arc::default(),
        }
    }

    pub(super) fn start(self) -> Running {
        let is_finished = Arc::new(AtomicBool::new(false));
        let finished_flag = Arc::clone(&is_finished);
        let recovered_at = Arc::clone(&self.recovered_at);
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            let outages = runtime.block_on(self.run());
            finished_flag.store(true, Ordering::Release);
            outages
        });

        Running {
            is_finished,
            recovered_at,
            thread,
        }
    }

    async fn run(mut self) -> Outages {
        let connection = Connection::unopened(self.config.clone(), ProcessLifetime::OneShot).unwrap();
        let mut counts = BTreeMap::new();
        let mut failovers = 0;
        let mut longest_ms = 0;
        // On a busy machine, the first connection may time out, so the race can start on SQLite.
        self.wait_for_failback(&connection).await;

        let faults = list_faults(self.config.backend);
        for cycle in 0..self.cycles {
            self.server.back_up();
            tokio::time::sleep(Duration::from_millis(self.random.below(400) as u64)).await;

            let fault = faults[usize::try_from(cycle).unwrap() % faults.len()];
            *counts.entry(fault).or_default() += 1;

            let start = Instant::now();
            let epoch = connection.condition().await.unwrap().unwrap().epoch;
            let pause = Duration::from_millis(self.random.below(900) as u64);
            self.inject(fault, pause).await;

            tokio::time::sleep(Duration::from_millis(self.random.below(300) as u64)).await;
            self.wait_for_failback(&connection).await;

            let condition = connection.condition().await.unwrap().unwrap();
            failovers += u64::from(condition.epoch > epoch);
            longest_ms = longest_ms.max(u64::try_from(start.elapsed().as_millis()).unwrap());
        }

        Outages {
            _server: self.server,
            counts,
            failovers,
            longest_ms,
        }
    }

    /// Waits until Redis is active. If that takes long, [`Running::needs_break`] pauses the killing.
    async fn wait_for_failback(&self, connection: &Connection) {
        self.recovered_at.store(history::now(), Ordering::Release);
        wait_for_redis(connection).await;
        self.recovered_at.store(0, Ordering::Release);
    }

    /// Injects a fault, and undoes it after about `pause` if it's a lasting one.
    async fn inject(&mut self, fault: &str, pause: Duration) {
        match fault {
            "killed" => {
                self.server.kill9();
                tokio::time::sleep(pause).await;
                self.server.restart();
            }
            "stopped" => {
                self.server.pause();
                tokio::time::sleep(pause + DETECTION).await;
                self.server.resume();
            }
            "hiccup" => {
                self.server.pause();
                tokio::time::sleep(pause.min(DETECTION / 2)).await;
                self.server.resume();
            }
            "flushed" => drop(self.server.command(&["FLUSHALL"])),
            "emptied" => self.server.restart_empty(),
            "set back" => self.server.restart_from_backup(),
            "replica" => {
                // A replica of a server that does not exist.
                drop(self.server.command(&["REPLICAOF", "127.0.0.1", "1"]));
                tokio::time::sleep(pause + DETECTION).await;
                drop(self.server.command(&["REPLICAOF", "NO", "ONE"]));
            }
            _ => {
                drop(self.server.command(&["CONFIG", "SET", "maxmemory", "1"]));
                tokio::time::sleep(pause + DETECTION).await;
                drop(self.server.command(&["CONFIG", "SET", "maxmemory", "0"]));
            }
        }
    }
}

/// Waits until Redis is the active backend.
async fn wait_for_redis(connection: &Connection) {
    if connection.config().backend == BackendChoice::Redis {
        connection.run(&Actor::System, Tick { most: 1 }).await.unwrap();
        return;
    }

    wait::until_ok_async("Redis to become active", async || {
        match connection.condition().await.unwrap() {
            Some(condition) if condition.engine.word() == "redis" && condition.phase == "serving" => Ok(()),
            other => Err(other),
        }
    })
    .await;
}

impl Running {
    pub(super) fn is_over(&self) -> bool {
        self.is_finished.load(Ordering::Acquire) || self.thread.is_finished()
    }

    /// Returns whether to stop killing processes until the failback is done. On a busy machine, copying the state back
    /// can take longer than a process lives, and the state keeps growing in the meantime.
    pub(super) fn needs_break(&self) -> bool {
        let recovered_at = self.recovered_at.load(Ordering::Acquire);
        recovered_at > 0 && history::now() - recovered_at > FAILBACK_GRACE.as_nanos() as u64
    }

    /// Waits until all outages are over.
    pub(super) fn join(self) -> Outages {
        self.thread.join().unwrap()
    }
}

impl Outages {
    pub(super) fn print(&self, seed: u64, processes: u32, killed: usize, calls: usize, granted: usize, is_first: bool) {
        let mut cells = vec![
            ("seed", seed),
            ("processes", processes.into()),
            ("processes killed", killed as u64),
            ("calls", calls as u64),
            ("granted", granted as u64),
            ("taken over", self.failovers),
            ("longest ms", self.longest_ms),
        ];
        cells.extend(
            FAULTS
                .into_iter()
                .map(|fault| (fault, self.counts.get(fault).copied().unwrap_or(0))),
        );
        print_row(&cells, is_first);
    }
}
