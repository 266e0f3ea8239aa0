//! The setting for one measurement: a fresh directory, pinned cores, and rounds in which the two sides alternate.

use std::ops::Range;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::backend::{BackendChoice, Durability};
use agentcoord::session::SessionBuilder;
use agentcoord_testkit::redis_server::RedisServer;
use tempfile::TempDir;

use crate::{Outcome, Rounds};

/// The server's core.
const SERVER: usize = 0;
/// The clients' core, unless they share all cores with the server. Nothing affects one client's latency more.
const CLIENTS: usize = 1;
/// More cores than a machine has.
const ALL_CORES: Range<usize> = 0..1024;
/// The time for a waiting agent to become idle.
const REST: Duration = Duration::from_millis(1);

/// The file that agents lock.
pub(crate) const FILE: &str = "src/main.rs";

/// The setting for one measurement.
pub(crate) struct Place {
    dir: TempDir,
    quick: bool,
    /// The `agentcoord` to run when timing whole commands.
    pub(crate) program: PathBuf,
}

impl Place {
    /// Creates a new directory on the repository's disk, and lets this process use all cores.
    pub(crate) fn new(quick: bool, program: PathBuf) -> Outcome<Self> {
        run_on(ALL_CORES)?;
        Ok(Self {
            dir: tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?,
            quick,
            program,
        })
    }

    /// Starts Redis on one core, and keeps this process on another one.
    pub(crate) fn redis(&self) -> Outcome<RedisServer> {
        run_on([SERVER])?;
        let server = start_redis();
        run_on([CLIENTS])?;
        Ok(server)
    }

    /// Lets this process use the server's core too.
    pub(crate) fn share_servers_core(&self) -> Outcome<()> {
        run_on([SERVER, CLIENTS])
    }

    /// Creates a directory for one of several workspaces, with the file that agents lock.
    pub(crate) fn workspace(&self, name: &str) -> Outcome<PathBuf> {
        let dir = self.dir.path().join(name);
        std::fs::create_dir_all(dir.join("src"))?;
        std::fs::write(dir.join(FILE), "")?;
        Ok(dir)
    }

    /// Opens a session in a workspace, on SQLite.
    pub(crate) async fn on_sqlite(&self, workspace: &str, agent: &str) -> Outcome<CoordinationClient> {
        Ok(session(self.workspace(workspace)?, agent)
            .backend(BackendChoice::Sqlite)
            .await?)
    }

    /// Opens a session in a workspace, on Redis alone.
    pub(crate) async fn on_redis(&self, server: &RedisServer, agent: &str) -> Outcome<CoordinationClient> {
        self.on_host(server, "redis", agent).await
    }

    /// Opens a session on one of several hosts that share a workspace on Redis.
    pub(crate) async fn on_host(&self, server: &RedisServer, host: &str, agent: &str) -> Outcome<CoordinationClient> {
        let session = session(self.workspace(host)?, agent).redis_url(server.url());
        Ok(session.backend(BackendChoice::Redis).namespace("bench").await?)
    }

    /// Returns how many records a large workspace has.
    pub(crate) fn many(&self) -> usize {
        if self.quick { 5_000 } else { 100_000 }
    }

    /// Returns the number of rounds that are reported, at most `most`.
    pub(crate) fn rounds(&self, most: usize) -> usize {
        if self.quick { 1 } else { most }
    }

    /// Returns the number of operations in a round.
    pub(crate) fn times(&self, usual: usize) -> usize {
        if self.quick { usual / 5 } else { usual }
    }

    /// Alternates between two operations. Returns the median time of each for every round after the first one.
    pub(crate) async fn in_turn(
        &self,
        times: usize,
        mut ours: impl AsyncFnMut() -> Outcome<Duration>,
        mut other: impl AsyncFnMut() -> Outcome<Duration>,
    ) -> Outcome<Rounds> {
        let mut rounds = Vec::new();
        for _ in 0..=self.rounds(7) {
            let mut of_ours = Vec::new();
            let mut of_other = Vec::new();
            for _ in 0..self.times(times) {
                of_ours.push(ours().await?.as_secs_f64());
                of_other.push(other().await?.as_secs_f64());
            }
            rounds.push([median(of_ours), median(of_other)]);
        }
        Ok(rounds.split_off(1))
    }
}

/// Starts Redis on the cores of this process. It does not rewrite its append-only file, which would slow down some
/// rounds.
pub(crate) fn start_redis() -> RedisServer {
    let server = RedisServer::start();
    server.command(&["CONFIG", "SET", "auto-aof-rewrite-percentage", "0"]);
    server
}

/// Reads a number from a server's `INFO`.
pub(crate) fn read_statistic(server: &RedisServer, name: &str) -> Outcome<f64> {
    let mut connection = redis::Client::open(server.url())?.get_connection()?;
    let info: redis::InfoDict = redis::cmd("INFO").query(&mut connection)?;
    Ok(info.get(name).ok_or("Redis hides its statistics")?)
}

/// Describes a session in a directory.
pub(crate) fn session(dir: PathBuf, agent: &str) -> SessionBuilder {
    CoordinationClient::session(agent)
        .isolated()
        // The baselines don't wait for the disk either.
        .durability(Durability::Process)
        .state_dir(dir.join("state"))
        .dir(dir)
}

/// Lets this thread, and the processes and threads that it starts from now on, use only these cores.
#[cfg(target_os = "linux")]
fn run_on(cores: impl IntoIterator<Item = usize>) -> Outcome<()> {
    let mut set = rustix::thread::CpuSet::new();
    cores.into_iter().for_each(|core| set.set(core));
    rustix::thread::sched_setaffinity(None, &set)
        .map_err(|error| format!("could not pin the benchmark to its cores: {error}").into())
}

/// Does nothing: the cores cannot be selected here, so the results vary more.
#[cfg(not(target_os = "linux"))]
fn run_on(_: impl IntoIterator<Item = usize>) -> Outcome<()> {
    Ok(())
}

/// Returns the median of some numbers, of which there is at least one.
pub(crate) fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    numbers[numbers.len() / 2]
}

/// Returns how long `work` takes.
pub(crate) async fn timed<T, E>(work: impl Future<Output = Result<T, E>>) -> Result<Duration, E> {
    let begun = Instant::now();
    work.await?;
    Ok(begun.elapsed())
}

/// Returns the time from just before `event` until the code after `wait` runs, and the result of `wait`. The event
/// happens after `waits` has returned true.
pub(crate) async fn reaction<T>(
    waits: impl AsyncFn() -> agentcoord::Result<bool>,
    event: impl Future<Output = agentcoord::Result<()>>,
    wait: impl Future<Output = agentcoord::Result<T>>,
) -> agentcoord::Result<(Duration, T)> {
    let event = async {
        while !waits().await? {
            tokio::task::yield_now().await;
        }
        tokio::time::sleep(REST).await;
        let begun = Instant::now();
        event.await?;
        Ok::<_, agentcoord::Error>(begun)
    };
    let wait = async { Ok::<_, agentcoord::Error>((wait.await?, Instant::now())) };
    let (begun, (result, runs)) = tokio::try_join!(event, wait)?;
    Ok((runs - begun, result))
}

/// Runs `work` on a thread for each item. If several fail, reports them all, since one error often causes the others.
pub(crate) fn map_concurrently<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Outcome<R> + Sync,
) -> Outcome<Vec<R>> {
    let mut results = Vec::new();
    let mut errors = Vec::new();
    thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        for thread in threads {
            match thread.join() {
                Ok(Ok(result)) => results.push(result),
                Ok(Err(error)) => errors.push(error.to_string()),
                Err(_) => errors.push("a thread panicked".to_owned()),
            }
        }
    });

    if errors.is_empty() {
        Ok(results)
    } else {
        Err(errors.join("\n").into())
    }
}
