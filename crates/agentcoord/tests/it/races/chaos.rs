//! Faults of Redis while processes race: killed, stopped, flushed, emptied, restored from an old copy, refusing writes,
//! and back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use agentcoord::core::agent::Tick;
use agentcoord::core::op::Actor;
use agentcoord::{BackendChoice, Config, Connection, ProcessLifetime, SessionBuilder};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::history;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;

use super::{SEED, row, setting};
use crate::place::Place;

/// How long Redis may be silent before it counts as lost.
const DETECTION: Duration = Duration::from_millis(400);
/// How long Redis must be healthy before the failback.
const RETURN_AFTER: Duration = Duration::from_millis(200);

/// How long processes are killed while Redis should serve again.
const RETURN: Duration = Duration::from_secs(3);

/// Sets short times for a session.
pub(super) fn with_short_timeouts(session: SessionBuilder) -> SessionBuilder {
    session.detection(DETECTION).return_after(RETURN_AFTER)
}

/// The environment variable with the number of outages.
const CYCLES: &str = "AGENTCOORD_SOAK_CYCLES";
/// Outages in one episode, after which everything starts anew. Each history is checked as a whole, and the stored data
/// grow while the processes that would copy them are killed.
const CYCLES_AN_EPISODE: u64 = 10;

/// Returns the seed and the number of outages of each episode. Without a setting there are `usual` outages.
pub(super) fn episodes(usual: u64) -> impl Iterator<Item = (u64, u64)> {
    let (cycles, seed) = (setting(CYCLES, usual), setting(SEED, 1));
    let begun = (0..cycles).step_by(usize::try_from(CYCLES_AN_EPISODE).unwrap());
    begun
        .zip(seed..)
        .map(move |(begun, seed)| (seed, CYCLES_AN_EPISODE.min(cycles - begun)))
}

pub(super) fn quick_config(config: &mut Config) {
    config.detection = DETECTION;
    config.return_after = RETURN_AFTER;
    config.patience = TEST_TIMEOUT;
}

/// The faults of Redis.
const FAULTS: [&str; 8] = [
    "killed", "stopped", "flushed", "emptied", "set back", "replica", "full", "hiccup",
];

/// The faults in which Redis loses no data. Hosts that share it have no other copy.
const WITHOUT_LOSS: [&str; 5] = ["killed", "stopped", "replica", "full", "hiccup"];

/// The outages of an episode.
pub(super) struct Chaos {
    server: RedisServer,
    config: Config,
    random: Random,
    cycles: u64,
    awaited: Arc<AtomicU64>,
}

/// The running outages of an episode.
pub(super) struct Running {
    over: Arc<AtomicBool>,
    /// Since when Redis should serve again, by [`history::now`]; 0 when it does.
    awaited: Arc<AtomicU64>,
    thread: JoinHandle<Outages>,
}

/// Counts of the outages.
pub(super) struct Outages {
    /// Keeps the server alive.
    _server: RedisServer,
    counts: BTreeMap<&'static str, u64>,
    /// The number of failovers, and the longest time in milliseconds until Redis served again.
    taken_over: u64,
    longest: u64,
}

impl Chaos {
    pub(super) fn new(server: RedisServer, place: &Place, seed: u64, cycles: u64) -> Self {
        let mut config = place.config();
        quick_config(&mut config);
        Self {
            server,
            config,
            random: Random::new(seed ^ 0x000c_4a05),
            cycles,
            awaited: Arc::default(),
        }
    }

    pub(super) fn begin(self) -> Running {
        let over = Arc::new(AtomicBool::new(false));
        let (told, awaited) = (Arc::clone(&over), Arc::clone(&self.awaited));
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            let outages = runtime.block_on(self.run());
            told.store(true, Ordering::Release);
            outages
        });
        Running { over, awaited, thread }
    }

    async fn run(mut self) -> Outages {
        let connection = Connection::unopened(self.config.clone(), ProcessLifetime::OneShot).unwrap();
        let (mut counts, mut taken_over, mut longest) = (BTreeMap::new(), 0, 0);
        served_by_redis(&connection).await;
        let is_shared = self.config.backend == BackendChoice::Redis;
        let faults = if is_shared { &WITHOUT_LOSS[..] } else { &FAULTS };
        for cycle in 0..self.cycles {
            self.server.back_up();
            tokio::time::sleep(Duration::from_millis(self.random.below(400) as u64)).await;
            // Each fault occurs about equally often.
            let fault = faults[(usize::try_from(cycle).unwrap() + self.random.below(2)) % faults.len()];
            *counts.entry(fault).or_default() += 1;
            let begun = Instant::now();
            let epoch = connection.condition().await.unwrap().unwrap().epoch;
            let pause = Duration::from_millis(self.random.below(900) as u64);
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
            tokio::time::sleep(Duration::from_millis(self.random.below(300) as u64)).await;
            self.awaited.store(history::now(), Ordering::Release);
            served_by_redis(&connection).await;
            self.awaited.store(0, Ordering::Release);
            let now = connection.condition().await.unwrap().unwrap();
            taken_over += u64::from(now.epoch > epoch);
            longest = longest.max(u64::try_from(begun.elapsed().as_millis()).unwrap());
        }
        Outages {
            _server: self.server,
            counts,
            taken_over,
            longest,
        }
    }
}

/// Waits until Redis serves.
async fn served_by_redis(connection: &Connection) {
    if connection.config().backend == BackendChoice::Redis {
        connection.run(&Actor::System, Tick { most: 1 }).await.unwrap();
        return;
    }
    let give_up = Instant::now() + TEST_TIMEOUT;
    loop {
        let now = connection.condition().await.unwrap();
        if now
            .as_ref()
            .is_some_and(|now| now.engine == "redis" && now.phase == "serving")
        {
            return;
        }
        assert!(Instant::now() < give_up, "Redis did not come to serve: {now:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

impl Running {
    pub(super) fn is_over(&self) -> bool {
        self.over.load(Ordering::Acquire) || self.thread.is_finished()
    }

    /// Returns whether processes should live on until Redis serves. On a busy machine, copying the state back can take
    /// longer than a process lives between two kills, and the state grows meanwhile.
    pub(super) fn needs_calm(&self) -> bool {
        let awaited = self.awaited.load(Ordering::Acquire);
        awaited > 0 && history::now() - awaited > RETURN.as_nanos() as u64
    }

    /// Waits until all outages are over.
    pub(super) fn end(self) -> Outages {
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
            ("taken over", self.taken_over),
            ("longest ms", self.longest),
        ];
        cells.extend(
            FAULTS
                .into_iter()
                .map(|fault| (fault, self.counts.get(fault).copied().unwrap_or(0))),
        );
        row(&cells, is_first);
    }
}
