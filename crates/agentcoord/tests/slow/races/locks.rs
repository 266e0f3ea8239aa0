//! Processes that race for the same locks: exclusive and shared, files and subtrees, with timed-out waits, dropped
//! futures and guards, and kills.
//!
//! The race moves to new paths every half second, so that each history is short enough to be checked as a whole.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord::core::lock::{FileLocks, LockMode, LockPath};
use agentcoord::lock::FileLock;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::history::locks::{Call, Outcome, Report, check};
use agentcoord_testkit::history::{self, Recorder};
use agentcoord_testkit::random::Random;

use agentcoord_testkit::redis_server::RedisServer;

use super::chaos::{self, Chaos, Outages, Running};
use super::{PROCESSES, ProcessPool, SEED, Worker, history_dir, print_row, soak_setting};
use crate::support::test_env::TestEnv;

const SECONDS: &str = "AGENTCOORD_SOAK_SECONDS";

/// The maximum duration of a race with outages.
const MAX_DURATION: Duration = Duration::from_secs(300);

/// The length in seconds of an episode. A longer race is run as several episodes, each with its own seed.
const EPISODE_SECONDS: u64 = 15;
/// How long the race stays on the same paths.
const ROUND_NANOS: u64 = 500_000_000;
/// How many objects are raced for at the same time.
const OBJECTS: usize = 3;
/// The files of an object.
const FILES: [&str; 3] = ["a", "b", "c"];

#[test]
fn locks_survive_races_and_kills_on_files() {
    race("races::locks::locks_survive_races_and_kills_on_files", TestEnv::sqlite);
}

#[test]
fn locks_survive_races_and_kills_on_redis() {
    race("races::locks::locks_survive_races_and_kills_on_redis", TestEnv::shared);
}

#[test]
fn locks_survive_redis_outages() {
    race_through_outages("races::locks::locks_survive_redis_outages", BackendChoice::Auto);
}

#[test]
fn locks_of_several_hosts_survive_outages_of_redis() {
    race_through_outages(
        "races::locks::locks_of_several_hosts_survive_outages_of_redis",
        BackendChoice::Redis,
    );
}

fn race_through_outages(test: &'static str, backend: BackendChoice) {
    if let Some(worker) = Worker::from_env() {
        return worker.work(work);
    }

    let processes = u32::try_from(soak_setting(PROCESSES, 4)).unwrap();
    for (index, (seed, cycles)) in chaos::episodes(backend).enumerate() {
        let server = RedisServer::start();
        let mut env = TestEnv::with_redis_at(&server.url());
        env.backend = backend;
        let chaos = Chaos::new(server, &env, seed, cycles);
        let (killed, report, outages) = run_episode(test, &env, seed, processes, None, Some(chaos));
        outages
            .unwrap()
            .print(seed, processes, killed, report.calls, report.granted, index == 0);
    }
}

fn race(test: &'static str, env: fn() -> TestEnv) {
    if let Some(worker) = Worker::from_env() {
        return worker.work(work);
    }

    let mut seconds = soak_setting(SECONDS, 4);
    let mut seed = soak_setting(SEED, 1);
    let processes = u32::try_from(soak_setting(PROCESSES, 8)).unwrap();
    let mut is_first = true;

    while seconds > 0 {
        let mut length = seconds.min(EPISODE_SECONDS);
        let (killed, report) = loop {
            let duration = Some(Duration::from_secs(length));
            let (killed, report, _) = run_episode(test, &env(), seed, processes, duration, None);
            if report.granted > 0 && report.contended > 0 {
                break (killed, report);
            }

            // On a busy machine, the processes need longer to start and to meet.
            length *= 2;
            assert!(length <= TEST_TIMEOUT.as_secs(), "nobody raced");
        };

        let cells = [
            ("seed", seed),
            ("processes", processes.into()),
            ("seconds", length),
            ("killed", killed as u64),
            ("calls", report.calls as u64),
            ("granted", report.granted as u64),
            ("contended", report.contended as u64),
            ("timed out", report.timed_out as u64),
            ("refused", report.refused as u64),
            ("unknown", report.unknown as u64),
            ("histories", report.objects as u64),
            ("longest", report.longest as u64),
        ];
        print_row(&cells, is_first);

        seconds = seconds.saturating_sub(length);
        seed += 1;
        is_first = false;
    }
}

/// Runs and checks one race, for `length` or until all outages are over. Returns how many processes were killed, the
/// report and the outage statistics.
fn run_episode(
    test: &'static str,
    env: &TestEnv,
    seed: u64,
    processes: u32,
    length: Option<Duration>,
    chaos: Option<Chaos>,
) -> (usize, Report, Option<Outages>) {
    let dir = env.dir.path();
    fs::create_dir_all(dir.join("counters")).unwrap();
    let mut pool = ProcessPool::new(test, env, seed, length.unwrap_or(MAX_DURATION));
    let mut recorder = Recorder::create(&history_dir(dir), 0);
    let first = pool.next.clone();

    if chaos.is_some() {
        pool.connect_hosts();
    }
    for slot in 0..processes {
        pool.start(slot);
    }

    let mut random = Random::new(seed);
    let mut outages = chaos.map(Chaos::start);
    while !first.is_over() && outages.as_ref().is_none_or(|outages| !outages.is_over()) {
        std::thread::sleep(Duration::from_millis(50 + random.below(300) as u64));
        if !outages.as_ref().is_some_and(Running::needs_break) {
            pool.replace_one(&mut random, |process| {
                recorder.invoke(Call::End { process });
            });
        }
    }

    fs::write(first.stop_file(), "").unwrap();
    let killed = pool.wait();
    let outages = outages.take().map(Running::join);

    let last = Worker {
        until: history::now(),
        ..first
    };
    last.work(|last| assert_all_free(last, recorder));

    let report = check(&history::read(&history_dir(dir)))
        .unwrap_or_else(|error| panic!("seed {seed} with {processes} processes: {error}"));
    (killed, report, outages)
}

/// Checks that every path can be locked after all the kills and drops, and that no lock is left behind.
async fn assert_all_free(worker: Worker, mut recorder: Recorder) {
    let session = worker.session().await;
    for round in 0..=(worker.until - worker.started_at) / ROUND_NANOS {
        for object in 0..OBJECTS {
            let paths = vec![LockPath::parse(&format!("{round}-{object}/")).unwrap()];
            let call = Call::Acquire {
                paths: paths.clone(),
                mode: LockMode::Exclusive,
                owner: String::new(),
            };
            let call_id = recorder.invoke(call);
            let lock = session.lock_file(paths[0].as_str()).wait(TEST_TIMEOUT).await.unwrap();
            recorder.complete(call_id, Outcome::Granted(lock.token()));

            let released = recorder.invoke(Call::Release {
                paths,
                token: lock.token(),
            });
            lock.release().await.unwrap();
            recorder.complete(released, Outcome::Released);
        }
    }

    let remaining = FileLocks::list(&session.store().await.unwrap()).await.unwrap();
    assert!(remaining.is_empty(), "left behind: {remaining:?}");
    session.close().await.unwrap();
}

async fn work(worker: Worker) {
    let session = worker.session().await;
    let mut racer = Racer {
        random: worker.random(),
        recorder: worker.recorder(),
        worker,
        session,
        guards: 0,
    };

    while !racer.worker.is_over() {
        racer.step(None).await;
    }

    let ended = racer.recorder.invoke(Call::End {
        process: racer.worker.process,
    });
    racer.session.close().await.unwrap();
    racer.recorder.complete(ended, Outcome::Ended);
}

struct Racer {
    worker: Worker,
    session: CoordinationClient,
    recorder: Recorder,
    random: Random,
    /// How many locks this process has requested.
    guards: u64,
}

impl Racer {
    /// Acquires a lock, changes what it protects, and releases the lock in one of several ways.
    ///
    /// Sometimes acquires another lock through the held one.
    async fn step(&mut self, outer: Option<(&FileLock, &str)>) {
        let round = (history::now() - self.worker.started_at) / ROUND_NANOS;
        let object = format!("{round}-{}", self.random.below(OBJECTS));
        let (paths, mode) = self.random_request(&object);

        self.guards += 1;
        let owner = format!("{}{}/", outer.map_or("", |(_, owner)| owner), self.guards);
        let Some(lock) = self.acquire(&paths, mode, outer.map(|(lock, _)| lock), &owner).await else {
            return;
        };

        // A lock that's covered by the outer one shares its token, which stays valid when the inner lock is released.
        if lock.token() == lock.number() {
            let verify = Call::Verify {
                path: paths[0].clone(),
                token: lock.token(),
            };
            let call_id = self.recorder.invoke(verify);
            let store = self.session.store().await.unwrap();
            let verified = store.verify(&paths[0], lock.token()).await.unwrap();
            self.recorder.complete(call_id, Outcome::Current(verified.current));
        }

        let is_counted = paths.iter().any(|p| p.is_subtree() || p.as_str().ends_with("/a"));
        if mode == LockMode::Exclusive && is_counted {
            self.increment(object).await;
        }
        if outer.is_none() && self.random.one_in(6) {
            Box::pin(self.step(Some((&lock, &owner)))).await;
        }

        let released = self.recorder.invoke(Call::Release {
            paths,
            token: lock.number(),
        });
        if self.random.one_in(4) {
            drop(lock);
            return;
        }

        match lock.release().await {
            Ok(()) => self.recorder.complete(released, Outcome::Released),
            Err(Error::Stale { .. }) => self.recorder.complete(released, Outcome::Stale),
            Err(error) => panic!("{error:?}"),
        }
    }

    /// Picks some of an object's paths, sorted, and a lock mode.
    fn random_request(&mut self, object: &str) -> (Vec<LockPath>, LockMode) {
        let mut names = if self.random.one_in(6) {
            vec![format!("{object}/")]
        } else {
            let mut files = vec![format!("{object}/{}", FILES[self.random.below(FILES.len())])];
            if self.random.one_in(3) {
                files.push(format!("{object}/{}", FILES[self.random.below(FILES.len())]));
            }
            files
        };
        names.sort();
        names.dedup();

        let mode = if self.random.one_in(3) {
            LockMode::Shared
        } else {
            LockMode::Exclusive
        };
        (names.iter().map(|name| LockPath::parse(name).unwrap()).collect(), mode)
    }

    async fn acquire(
        &mut self,
        paths: &[LockPath],
        mode: LockMode,
        outer: Option<&FileLock>,
        owner: &str,
    ) -> Option<FileLock> {
        let names = paths.iter().map(LockPath::as_str);
        let mut lock = match outer {
            Some(outer) => outer.lock_files(names),
            None => self.session.lock_files(names),
        };
        if mode == LockMode::Shared {
            lock = lock.shared();
        }

        let wait = match self.random.below(4) {
            0 => Duration::ZERO,
            1 => Duration::from_millis(self.random.below(40) as u64),
            _ => Duration::MAX,
        };
        lock = lock.wait(wait);

        let call = Call::Acquire {
            paths: paths.to_vec(),
            mode,
            owner: owner.to_owned(),
        };
        let call_id = self.recorder.invoke(call);

        let mut request = lock.into_future();
        let response = if self.random.one_in(5) {
            let timeout = Duration::from_micros(self.random.below(8_000) as u64);
            tokio::time::timeout(timeout, &mut request).await.ok()
        } else {
            Some((&mut request).await)
        };

        let outcome = match &response {
            Some(Ok(lock)) => Outcome::Granted(lock.number()),
            Some(Err(Error::Held { .. })) if wait.is_zero() => Outcome::Contended,
            Some(Err(Error::Held { .. })) => Outcome::TimedOut,
            Some(Err(Error::Deadlock { .. } | Error::Refused { .. })) => Outcome::Refused,
            Some(Err(error)) => panic!("{error:?}"),
            None => {
                // The lock may be released as soon as the request is dropped, so record this first.
                self.recorder.invoke(Call::Withdraw { acquire: call_id });
                drop(request);
                return None;
            }
        };
        self.recorder.complete(call_id, outcome);
        response?.ok()
    }

    /// Slowly increments the counter in an object's file.
    async fn increment(&mut self, file: String) {
        let path: PathBuf = self.worker.dir.join("counters").join(&file);
        let counted = self.recorder.invoke(Call::Count { file });

        let file: File = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(path)
            .unwrap();

        let mut number = [0; 8];
        // A new file is empty, which counts as 0.
        file.read_at(&mut number, 0).unwrap();
        tokio::time::sleep(Duration::from_micros(self.random.below(1_000) as u64)).await;
        let next = u64::from_le_bytes(number) + 1;
        file.write_all_at(&next.to_le_bytes(), 0).unwrap();

        self.recorder.complete(counted, Outcome::Counted(next));
    }
}
