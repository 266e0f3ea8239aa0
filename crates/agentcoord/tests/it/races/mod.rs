//! Races of many processes, which also read their state directory and fork, and some of which are killed by `kill -9`.
//! Their histories are checked afterwards.
//!
//! A process of a race is this test binary, started again with the same test and its instructions in [`WORKER`].

mod chaos;
mod evidence;
mod locks;
mod tasks;

use std::fs;
use std::future::Future;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use agentcoord::{BackendChoice, CoordinationClient};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::{disturbance, history};
use serde::{Deserialize, Serialize};

use crate::place::{Place, SHARED};

/// The environment variable with the instructions for a process of a race.
const WORKER: &str = "AGENTCOORD_SOAK_WORKER";

/// How many hosts there are in a race on a shared Redis.
const HOSTS: u32 = 3;

/// Set by `cargo xtask soak`.
const PROCESSES: &str = "AGENTCOORD_SOAK_PROCESSES";
const SEED: &str = "AGENTCOORD_SOAK_SEED";

/// Returns a number that `cargo xtask soak` has set, or the usual one.
fn setting(name: &str, usual: u64) -> u64 {
    std::env::var(name).map_or(usual, |text| {
        text.parse().unwrap_or_else(|_| panic!("{name} is no number: {text}"))
    })
}

/// Prints a row of the table of results, after the names of its columns if it is the first.
fn row(cells: &[(&str, u64)], is_first: bool) {
    let line = |cell: &dyn Fn(&(&str, u64)) -> String| {
        let cells = cells.iter().map(|c| format!("{:>1$}", cell(c), c.0.len().max(6)));
        let mut out = std::io::stdout();
        writeln!(out, "{}", cells.collect::<Vec<_>>().join("  ")).unwrap();
    };
    if is_first {
        line(&|(name, _)| (*name).to_owned());
    }
    line(&|(_, number)| number.to_string());
}

/// The instructions for one process of a race.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Worker {
    /// Its number in the history, new for every start.
    process: u32,
    /// Its place among the processes that run at the same time.
    slot: u32,
    seed: u64,
    dir: PathBuf,
    redis_url: Option<String>,
    /// Whether files may take over from Redis.
    falls_back: bool,
    /// The start and the end of the race, by [`history::now`].
    begun: u64,
    until: u64,
}

impl Worker {
    /// Returns the instructions for this process, if it belongs to a race.
    fn of_environment() -> Option<Self> {
        let worker: Self = serde_json::from_str(&std::env::var(WORKER).ok()?).unwrap();
        let (failure, usual) = (worker.failure(), std::panic::take_hook());
        std::panic::set_hook(Box::new(move |panic| {
            // This comes first: a process can be killed while it prints its stack, and its exit code is lost then.
            drop(fs::write(&failure, panic.to_string()));
            usual(panic);
        }));
        disturbance::start(&worker.dir.join(worker.host()), worker.random().number());
        Some(worker)
    }

    fn is_over(&self) -> bool {
        history::now() >= self.until || self.stop().exists()
    }

    /// Returns the path of the file that tells the workers to stop.
    fn stop(&self) -> PathBuf {
        self.dir.join("stop")
    }

    /// Returns the path of the file with the failure of a process.
    fn failure(&self) -> PathBuf {
        self.dir.join("failure")
    }

    /// Returns the random numbers of this process.
    fn random(&self) -> Random {
        Random::new(self.seed ^ (u64::from(self.process) << 32))
    }

    fn recorder(&self) -> history::Recorder {
        history::Recorder::create(&histories(&self.dir), self.process)
    }

    async fn session(&self) -> CoordinationClient {
        let session = CoordinationClient::session(format!("worker-{}", self.slot))
            .role("Engineer")
            .dir(&self.dir)
            .state_dir(self.dir.join(self.host()))
            .patience(TEST_TIMEOUT);
        match &self.redis_url {
            Some(url) if self.falls_back => chaos::with_short_timeouts(session.redis_url(url)),
            Some(url) => session.redis_url(url).backend(BackendChoice::Redis).namespace(SHARED),
            None => session.backend(BackendChoice::Files),
        }
        .await
        .unwrap()
    }

    /// Returns the state directory of its host. Processes on a shared Redis are spread over several hosts.
    fn host(&self) -> String {
        let is_shared = self.redis_url.is_some() && !self.falls_back;
        if is_shared {
            format!("state-{}", self.slot % HOSTS)
        } else {
            "state".to_owned()
        }
    }

    /// Runs the work on a runtime of its own.
    fn work<F: Future>(&self, work: impl FnOnce(Self) -> F) -> F::Output {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(work(self.clone()))
    }
}

fn histories(dir: &Path) -> PathBuf {
    dir.join("histories")
}

/// The processes of a race. Killed on drop.
struct Crowd {
    test: &'static str,
    next: Worker,
    running: Vec<(Worker, Child)>,
    killed: usize,
}

impl Crowd {
    /// Prepares the processes for a test of the given length, without starting any.
    fn new(test: &'static str, place: &Place, seed: u64, length: Duration) -> Self {
        let dir = place.dir.path().to_owned();
        fs::create_dir_all(histories(&dir)).unwrap();
        let begun = history::now();
        let until = begun + u64::try_from(length.as_nanos()).unwrap();
        let next = Worker {
            process: 1,
            slot: 0,
            seed,
            dir,
            redis_url: place.redis_url.clone(),
            falls_back: place.backend == BackendChoice::Auto,
            begun,
            until,
        };
        Self {
            test,
            next,
            running: Vec::new(),
            killed: 0,
        }
    }

    /// Starts a process.
    fn start(&mut self, slot: u32) {
        let worker = Worker {
            slot,
            ..self.next.clone()
        };
        self.next.process += 1;
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([self.test, "--exact", "--nocapture", "--test-threads=1"]);
        command.env(WORKER, serde_json::to_string(&worker).unwrap());
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        self.running.push((worker, child));
    }

    /// Kills a process with `kill -9`, after `told` has recorded which one, and starts another in its slot.
    fn replace_one(&mut self, random: &mut Random, told: impl FnOnce(u32)) {
        let (worker, mut child) = self.running.swap_remove(random.below(self.running.len()));
        told(worker.process);
        child.kill().unwrap();
        child.wait().unwrap();
        self.killed += 1;
        self.start(worker.slot);
    }

    /// Waits until all processes have ended successfully. Returns how many were killed before.
    fn wait(mut self) -> usize {
        let give_up = history::now() + u64::try_from(TEST_TIMEOUT.as_nanos()).unwrap();
        while !self.running.is_empty() {
            self.running.retain_mut(|(worker, child)| {
                let ended = child.try_wait().unwrap();
                let is_well = ended.is_none_or(|status| status.success());
                assert!(is_well, "process {} of seed {}: {ended:?}", worker.process, worker.seed);
                ended.is_none()
            });
            if history::now() > give_up {
                let kept = evidence::save(self.test, &self.next, &self.running);
                let left: Vec<u32> = self.running.iter().map(|(worker, _)| worker.process).collect();
                panic!(
                    "processes {left:?} of seed {} did not end; see {}",
                    self.next.seed,
                    kept.display()
                );
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        // A process that has failed may have been killed afterwards.
        let failure = fs::read_to_string(self.next.failure());
        assert!(
            failure.is_err(),
            "a process of seed {} has failed: {}",
            self.next.seed,
            failure.unwrap_or_default()
        );
        self.killed
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        for (_, child) in &mut self.running {
            // They fail only when the process has already ended.
            drop(child.kill());
            drop(child.wait());
        }
    }
}
