//! Races between many processes, some of which are killed with `kill -9`. The processes also read their state directory
//! and fork. Their histories are checked afterwards.
//!
//! Each process is this test binary, re-executed with the same test name and its instructions in [`WORKER`].

mod chaos;
mod cleanups;
mod evidence;
mod locks;
mod tasks;
mod workflows;

use std::fs;
use std::future::Future;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::{disturbance, history};
use serde::{Deserialize, Serialize};

use crate::support::test_env::{SHARED, TestEnv};

/// The environment variable with the instructions for a process of a race.
const WORKER: &str = "AGENTCOORD_SOAK_WORKER";

/// How many hosts there are in a race on a shared Redis.
const HOSTS: u32 = 3;

/// Set by `cargo xtask soak`.
const PROCESSES: &str = "AGENTCOORD_SOAK_PROCESSES";
const SEED: &str = "AGENTCOORD_SOAK_SEED";

/// Returns a number set by `cargo xtask soak`, or `default`.
fn soak_setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| {
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is not a number: {text}"))
    })
}

/// Prints a row of the results table, preceded by the header if it's the first.
fn print_row(cells: &[(&str, u64)], is_first: bool) {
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
    /// Its number in the history, which is never reused.
    process: u32,
    /// Its index among the processes that run at the same time.
    slot: u32,
    seed: u64,
    dir: PathBuf,
    redis_url: Option<String>,
    /// Whether the workspace can fail over to SQLite.
    falls_back: bool,
    /// The start and the end of the race, by [`history::now`].
    started_at: u64,
    until: u64,
}

impl Worker {
    /// Returns the instructions for this process, if it belongs to a race.
    fn from_env() -> Option<Self> {
        let worker: Self = serde_json::from_str(&std::env::var(WORKER).ok()?).unwrap();
        let failure = worker.failure_file();
        let default_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            // Write this first: if the process is killed while printing its backtrace, its exit code is lost.
            drop(fs::write(&failure, panic.to_string()));
            default_hook(panic);
        }));

        disturbance::start(&worker.dir.join(worker.state_dir_name()), worker.random().number());
        Some(worker)
    }

    fn is_over(&self) -> bool {
        history::now() >= self.until || self.stop_file().exists()
    }

    /// Returns the path of the file that tells the workers to stop.
    fn stop_file(&self) -> PathBuf {
        self.dir.join("stop")
    }

    /// Returns the path of the file that records a process's panic.
    fn failure_file(&self) -> PathBuf {
        self.dir.join("failure")
    }

    fn random(&self) -> Random {
        Random::new(self.seed ^ (u64::from(self.process) << 32))
    }

    fn recorder(&self) -> history::Recorder {
        history::Recorder::create(&history_dir(&self.dir), self.process)
    }

    async fn session(&self) -> CoordinationClient {
        let session = CoordinationClient::session(format!("worker-{}", self.slot))
            .isolated()
            .role("Engineer")
            .dir(&self.dir)
            .state_dir(self.dir.join(self.state_dir_name()))
            .patience(TEST_TIMEOUT);

        let session = match &self.redis_url {
            Some(url) if self.falls_back => chaos::with_short_timeouts(session.redis_url(url)),
            Some(url) => session.redis_url(url).backend(BackendChoice::Redis).namespace(SHARED),
            None => session.backend(BackendChoice::Sqlite),
        };
        session.await.unwrap()
    }

    /// Returns its host's state directory. Processes that share a Redis are spread over several hosts.
    fn state_dir_name(&self) -> String {
        let is_shared = self.redis_url.is_some() && !self.falls_back;
        if is_shared {
            format!("state-{}", self.slot % HOSTS)
        } else {
            "state".to_owned()
        }
    }

    /// Runs `work` on a new runtime.
    fn work<F: Future>(&self, work: impl FnOnce(Self) -> F) -> F::Output {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(work(self.clone()))
    }
}

fn history_dir(dir: &Path) -> PathBuf {
    dir.join("histories")
}

/// The processes of a race. Killed on drop.
struct ProcessPool {
    test: &'static str,
    next: Worker,
    running: Vec<(Worker, Child)>,
    killed: usize,
}

impl ProcessPool {
    /// Prepares the processes for a test of the given length, without starting any.
    fn new(test: &'static str, env: &TestEnv, seed: u64, length: Duration) -> Self {
        let dir = env.dir.path().to_owned();
        fs::create_dir_all(history_dir(&dir)).unwrap();

        let started_at = history::now();
        let until = started_at + u64::try_from(length.as_nanos()).unwrap();
        let next = Worker {
            process: 1,
            slot: 0,
            seed,
            dir,
            redis_url: env.redis_url.clone(),
            falls_back: env.backend == BackendChoice::Auto,
            started_at,
            until,
        };
        Self {
            test,
            next,
            running: Vec::new(),
            killed: 0,
        }
    }

    /// Connects each host once. Call this before any outage, because a host that finds a replica on its very first
    /// connection reports a wrong address instead of waiting.
    fn connect_hosts(&self) {
        for slot in 0..HOSTS {
            let worker = Worker {
                slot,
                ..self.next.clone()
            };
            worker.work(|worker| async move { worker.session().await.close().await.unwrap() });
        }
    }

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

    /// Kills a random process, after passing its number to `before_kill`, and starts another in its slot.
    fn replace_one(&mut self, random: &mut Random, before_kill: impl FnOnce(u32)) {
        let (worker, mut child) = self.running.swap_remove(random.below(self.running.len()));
        before_kill(worker.process);
        child.kill().unwrap();
        child.wait().unwrap();

        self.killed += 1;
        self.start(worker.slot);
    }

    /// Waits for every process to exit successfully. Returns how many were killed earlier.
    fn wait(mut self) -> usize {
        let deadline = history::now() + u64::try_from(TEST_TIMEOUT.as_nanos()).unwrap();
        while !self.running.is_empty() {
            self.running.retain_mut(|(worker, child)| {
                let status = child.try_wait().unwrap();
                let is_ok = status.is_none_or(|status| status.success());
                assert!(is_ok, "process {} of seed {}: {status:?}", worker.process, worker.seed);
                status.is_none()
            });

            if history::now() > deadline {
                let saved = evidence::save(self.test, &self.next, &self.running);
                let remaining: Vec<u32> = self.running.iter().map(|(worker, _)| worker.process).collect();
                panic!(
                    "processes {remaining:?} of seed {} did not exit; see {}",
                    self.next.seed,
                    saved.display()
                );
            }
            std::thread::sleep(Duration::from_millis(10));
        }

        // A process may have been killed after it panicked.
        let failure = fs::read_to_string(self.next.failure_file());
        assert!(
            failure.is_err(),
            "a process of seed {} has failed: {}",
            self.next.seed,
            failure.unwrap_or_default()
        );
        self.killed
    }
}

impl Drop for ProcessPool {
    fn drop(&mut self) {
        for (_, child) in &mut self.running {
            // These only fail if the process has already exited.
            drop(child.kill());
            drop(child.wait());
        }
    }
}
