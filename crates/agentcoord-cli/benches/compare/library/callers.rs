//! Processes whose callers share a limiter, and log each call as a provider would see it.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agentcoord::CoordinationClient;
use agentcoord::backend::{BackendChoice, EngineKind};
use agentcoord::flow::Limiter;
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use clap::ValueEnum;
use futures_util::future::try_join_all;
use tokio::time::{sleep, timeout};

use crate::Outcome;
use crate::place::{Place, session, start_redis};
use crate::process::Process;

pub(crate) const TOKENS_PER_MINUTE: u64 = 450_000;
pub(crate) const LONG_CALL: u64 = 30_000;

/// What a process's callers do.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Load {
    /// Share two requests a second.
    Requests,
    /// The same, but give up after a second or two and try again.
    Impatient,
    /// Share a request every two seconds.
    Scarce,
    /// Take four times the tokens that they use, and run a tool between calls.
    ToolLoop,
    /// Make short calls with exact estimates.
    Short,
    /// Make long calls with exact estimates.
    Long,
}

impl Load {
    fn open_limiter(self, client: &CoordinationClient) -> Limiter {
        let limiter = client.limiter("model", Duration::from_secs(60));
        match self {
            Self::Requests | Self::Impatient => limiter.requests(120),
            Self::Scarce => limiter.requests(30),
            Self::ToolLoop | Self::Short | Self::Long => limiter.requests(1_000).tokens(TOKENS_PER_MINUTE),
        }
    }

    /// Returns a call's estimate, and the tokens that it uses.
    fn count_tokens(self) -> (u64, u64) {
        match self {
            Self::Requests | Self::Impatient | Self::Scarce => (0, 0),
            Self::ToolLoop => (10_000, 2_500),
            Self::Short => (200, 200),
            Self::Long => (LONG_CALL, LONG_CALL),
        }
    }
}

/// A call that has started.
pub(crate) struct LoggedCall {
    /// The time, as [`read_clock`] gives it.
    pub(crate) at: f64,
    pub(crate) tokens: u64,
}

/// Returns a time in seconds that all processes agree on.
pub(crate) fn read_clock() -> Outcome<f64> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64())
}

/// A workspace on SQLite, or on a Redis server that's 10 ms away.
pub(crate) struct Service {
    dir: PathBuf,
    log: PathBuf,
    pub(crate) redis: Option<(RedisServer, FaultProxy)>,
    started: usize,
}

impl Service {
    pub(crate) fn new(place: &Place, name: &str, backend: EngineKind) -> Outcome<Self> {
        let redis = (backend == EngineKind::Redis).then(|| {
            let server = start_redis();
            let proxy = FaultProxy::start(server.port());
            proxy.delay(Duration::from_millis(5));
            (server, proxy)
        });

        let dir = place.workspace(name)?;
        let log = dir.join("calls");
        File::create(&log)?;
        Ok(Self {
            dir,
            log,
            redis,
            started: 0,
        })
    }

    /// Starts a process, whose callers wait for the order `start`. On Redis, each process is a host of its own.
    pub(crate) fn prepare(&mut self, load: Load) -> Outcome<Process> {
        self.started += 1;
        let load = load.to_possible_value().ok_or("the load has no name")?;

        let mut command = Command::new(std::env::current_exe()?);
        command.args(["call", load.get_name()]);
        match &self.redis {
            Some((_, proxy)) => {
                let host = self.dir.join(self.started.to_string());
                std::fs::create_dir(&host)?;
                command.arg(host).arg(&self.log).arg(proxy.url())
            }
            None => command.arg(&self.dir).arg(&self.log),
        };
        Process::start(&mut command)
    }

    /// Starts a process with this many callers. The order `stop` closes its session.
    pub(crate) fn start(&mut self, load: Load, callers: usize) -> Outcome<Process> {
        let mut process = self.prepare(load)?;
        process.order("start", callers)?;
        Ok(process)
    }

    /// Returns the calls from `since` on, in order.
    pub(crate) fn read_calls(&self, since: f64) -> Outcome<Vec<LoggedCall>> {
        let mut calls = Vec::new();
        for line in std::fs::read_to_string(&self.log)?.lines() {
            let (at, tokens) = line.split_once(' ').ok_or("the log of calls is damaged")?;
            calls.push(LoggedCall {
                at: at.parse()?,
                tokens: tokens.parse()?,
            });
        }

        calls.retain(|call| call.at >= since);
        calls.sort_by(|a, b| a.at.total_cmp(&b.at));
        Ok(calls)
    }

    /// Waits for the first call from `since` on, and returns its time.
    pub(crate) async fn wait_for_call(&self, since: f64) -> Outcome<f64> {
        while read_clock()? < since + 120.0 {
            if let Some(call) = self.read_calls(since)?.first() {
                return Ok(call.at);
            }
            sleep(Duration::from_millis(20)).await;
        }
        Err("no call started for two minutes".into())
    }
}

/// Runs as many callers as the first line on stdin asks for, until the second line.
pub(crate) async fn call_on_order(load: Load, dir: PathBuf, log: &Path, redis_url: Option<String>) -> Outcome<()> {
    let builder = session(dir, "caller");
    let client = match redis_url {
        Some(url) => builder.redis_url(url).backend(BackendChoice::Redis).namespace("bench"),
        None => builder.backend(BackendChoice::Sqlite),
    };
    let client = client.await?;
    let limiter = load.open_limiter(&client);
    let log = OpenOptions::new().append(true).open(log)?;
    println!("ready");

    let count: u64 = read_order().await?.trim_start_matches("start ").parse()?;
    let first_seed = u64::from(std::process::id()) * count;
    let callers = (0..count).map(|index| keep_calling(&limiter, load, &log, Random::new(first_seed + index)));
    tokio::select! {
        order = read_order() => drop(order?),
        outcome = try_join_all(callers) => drop(outcome?),
    }

    client.close().await?;
    println!("stopped");
    Ok(())
}

async fn read_order() -> Outcome<String> {
    let line = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await?;
    Ok(line.ok_or("no order")??)
}

async fn keep_calling(limiter: &Limiter, load: Load, mut log: &File, mut random: Random) -> Outcome<()> {
    let mut pick_time =
        |shortest: u64, longest: u64| Duration::from_millis(shortest + random.number() % (longest - shortest));
    let (estimate, used) = load.count_tokens();

    loop {
        let patience = if load == Load::Impatient {
            pick_time(1_000, 2_000)
        } else {
            Duration::MAX
        };
        let Ok(call) = timeout(patience, limiter.take(estimate)).await else {
            continue;
        };
        let mut call = call?;
        log.write_all(format!("{} {used}\n", read_clock()?).as_bytes())?;

        if load == Load::ToolLoop {
            sleep(pick_time(2_000, 6_000)).await;
            call.used(used).await;
            sleep(pick_time(0, 4_000)).await;
        } else {
            sleep(pick_time(100, 200)).await;
        }
    }
}
