//! Workers that claim tasks until none is left. Tasks are completed, failed, released, or held past their lease, and
//! workers are killed. Some tasks are also reported on the board and in the audit log.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord::audit::Entry;
use agentcoord::backend::{BackendChoice, Connection, ProcessLifetime, Store};
use agentcoord::core::audit::AuditLog;
use agentcoord::core::board::{Board, ThreadFilter};
use agentcoord::core::ids::{Csn, Token};
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::record::{Event, TaskRecord};
use agentcoord::core::table::Table;
use agentcoord::core::task::{Backoff, CreateTasks, NewTask, TaskStatus};
use agentcoord::{CoordinationClient, Error, Failure};
use agentcoord_testkit::history::tasks::{Call, Outcome, Report, check};
use agentcoord_testkit::history::{self, Recorder};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::size;

use super::chaos::{self, Chaos, Running};
use super::{PROCESSES, ProcessPool, SEED, Worker, history_dir, print_row, soak_setting};
use crate::support::test_env::TestEnv;

const TASKS: &str = "AGENTCOORD_SOAK_TASKS";

/// The tags of the tasks.
const TAGS: [&str; 4] = ["backend", "frontend", REPORTED, "tests"];
/// The tag of the tasks that are reported before they are completed.
const REPORTED: &str = "docs";
/// The lease on some claims, which workers sometimes let expire.
const LEASE: Duration = Duration::from_millis(30);
/// How many tasks or events to handle in one call.
const CHUNK: usize = 100;
/// How long the test waits without any progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn every_task_is_completed_once_when_processes_are_killed_on_files() {
    race(
        "races::tasks::every_task_is_completed_once_when_processes_are_killed_on_files",
        TestEnv::sqlite,
    );
}

#[test]
fn every_task_is_completed_once_when_processes_are_killed_on_redis() {
    race(
        "races::tasks::every_task_is_completed_once_when_processes_are_killed_on_redis",
        TestEnv::shared,
    );
}

#[test]
fn every_task_is_completed_once_when_redis_fails() {
    race_through_outages(
        "races::tasks::every_task_is_completed_once_when_redis_fails",
        BackendChoice::Auto,
    );
}

#[test]
fn every_task_of_several_hosts_is_completed_once_when_redis_fails() {
    let test = "races::tasks::every_task_of_several_hosts_is_completed_once_when_redis_fails";
    race_through_outages(test, BackendChoice::Redis);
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
        run_episode(test, &env, chaos, seed, processes, index == 0);
    }
}

fn run_episode(test: &'static str, env: &TestEnv, chaos: Chaos, seed: u64, processes: u32, is_first: bool) {
    let pool = ProcessPool::new(test, env, seed, Duration::from_secs(100_000));
    pool.connect_hosts();

    let supervisor = Supervisor {
        env,
        task_count: CHUNK,
        seed,
        done: done_file(&pool.next),
        outages: Some(chaos.start()),
    };

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let (killed, final_counts) = runtime.block_on(supervisor.run(pool, processes));

    let verdict = check(&history::read(&history_dir(env.dir.path())));
    let report: Report = verdict.unwrap_or_else(|error| panic!("seed {seed} with {processes} processes: {error}"));
    assert_eq!(
        report.tasks as u64,
        final_counts.values().sum::<u64>(),
        "every task has a history"
    );

    supervisor
        .outages
        .unwrap()
        .join()
        .print(seed, processes, killed, report.tasks, report.claimed, is_first);
}

fn race(test: &'static str, env: fn() -> TestEnv) {
    if let Some(worker) = Worker::from_env() {
        return worker.work(work);
    }

    let task_count = usize::try_from(soak_setting(TASKS, size::pick(400, 800))).unwrap();
    let seed = soak_setting(SEED, 1);
    let processes = u32::try_from(soak_setting(PROCESSES, 8)).unwrap();
    let env = env();
    let pool = ProcessPool::new(test, &env, seed, Duration::from_secs(100_000));
    let supervisor = Supervisor {
        env: &env,
        task_count,
        seed,
        done: done_file(&pool.next),
        outages: None,
    };

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let start = history::now();
    let (killed, final_counts) = runtime.block_on(supervisor.run(pool, processes));
    let seconds = (history::now() - start) / 1_000_000_000;

    let verdict = check(&history::read(&history_dir(env.dir.path())));
    let report: Report = verdict.unwrap_or_else(|error| panic!("seed {seed} with {processes} processes: {error}"));
    assert_eq!(report.tasks, task_count, "every task has a history");

    print_row(
        &[
            ("seed", seed),
            ("processes", processes.into()),
            ("seconds", seconds),
            ("killed", killed as u64),
            ("tasks", task_count as u64),
            ("completed", final_counts[&"completed"]),
            ("failed", final_counts.get("failed").copied().unwrap_or(0)),
            ("dead", final_counts.get("dead").copied().unwrap_or(0)),
            ("claims", report.claimed as u64),
            ("stale", report.stale as u64),
            ("unknown", report.unknown as u64),
            ("longest", report.longest as u64),
        ],
        true,
    );
}

/// Returns the path of the file that tells the workers to stop.
fn done_file(worker: &Worker) -> PathBuf {
    worker.dir.join("done")
}

struct Supervisor<'a> {
    env: &'a TestEnv,
    task_count: usize,
    seed: u64,
    done: PathBuf,
    /// More tasks are created for as long as these continue.
    outages: Option<Running>,
}

impl Supervisor<'_> {
    /// Starts the workers, creates the tasks, kills workers while tasks remain, and checks that every task finishes
    /// once. Returns how many workers were killed, and how many tasks finished with each status.
    async fn run(&self, mut pool: ProcessPool, processes: u32) -> (usize, BTreeMap<&'static str, u64>) {
        let mut recorder = Recorder::create(&history_dir(self.env.dir.path()), 0);

        // Don't open a session, so that the leader is one of the processes that get killed.
        let mut config = self.env.config();
        if self.outages.is_some() {
            chaos::shorten_timeouts(&mut config);
        }
        let connection = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();
        let store = connection.store().await.unwrap();

        for slot in 0..processes {
            pool.start(slot);
        }

        let mut random = Random::new(self.seed);
        let mut log = Log::default();
        let mut created = 0;
        let mut task_count = self.task_count;
        let mut next_kill = history::now();
        let mut last_progress = history::now();

        while log.final_statuses.len() < task_count {
            if created < task_count {
                created += self.create_tasks(&connection, &mut random, task_count - created).await;
            }

            if log.follow(&store).await {
                last_progress = history::now();
            } else if created == task_count {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            assert!(
                elapsed_since(last_progress) < STALL_TIMEOUT,
                "seed {}: {} tasks are left",
                self.seed,
                task_count - log.final_statuses.len()
            );

            if log.final_statuses.len() + CHUNK / 2 > task_count
                && self.outages.as_ref().is_some_and(|outages| !outages.is_over())
            {
                task_count += CHUNK;
            }

            if history::now() > next_kill && !self.outages.as_ref().is_some_and(Running::needs_break) {
                pool.replace_one(&mut random, |process| {
                    recorder.invoke(Call::End(process));
                });
                next_kill = history::now() + 50_000_000 + random.number() % 300_000_000;
            }
        }

        fs::write(&self.done, "").unwrap();
        let killed = pool.wait();
        while log.follow(&store).await {}
        let final_counts = self.verify_tasks(&store, &log, &mut recorder).await;
        (killed, final_counts)
    }

    /// Creates up to `limit` assorted tasks. Returns how many it created.
    async fn create_tasks(&self, connection: &Connection, random: &mut Random, limit: usize) -> usize {
        let task = |i| {
            let mut task = NewTask::titled(format!("task {i}"));
            task.priority = 1 + u8::try_from(random.below(5)).unwrap();
            // Some are retried immediately, and others after a delay.
            let pause = if random.one_in(2) { 0 } else { 40 };
            task.backoff = Some(Backoff {
                first: pause,
                most: pause,
                jitter: 0,
            });
            task.tags = vec![TAGS[random.below(TAGS.len())].to_owned()];
            // Claims avoid a task while another that touches the same file is claimed.
            if random.one_in(2) {
                task.touches = vec![format!("file {}", random.below(3))];
            }
            task
        };

        let tasks: Vec<NewTask> = (0..limit.min(CHUNK)).map(task).collect();
        let task_count = tasks.len();
        let human = Actor::Human("ada".to_owned());
        connection.run(&human, CreateTasks::new(tasks)).await.unwrap();
        task_count
    }

    /// Checks that every task has the final status from the log and no owner, and that its reports exist.
    async fn verify_tasks(&self, store: &Store, log: &Log, recorder: &mut Recorder) -> BTreeMap<&'static str, u64> {
        let mut final_counts: BTreeMap<&'static str, u64> = BTreeMap::new();
        let [on_board, in_audit] = read_reports(store).await;
        let keys: Vec<String> = log.final_statuses.keys().cloned().collect();

        for keys in keys.chunks(CHUNK) {
            let call_ids: Vec<u64> = keys
                .iter()
                .map(|key| recorder.invoke(Call::Read(key.clone())))
                .collect();
            let records = store.engine().fetch(Table::Task, keys).await.unwrap();
            for ((key, call_id), record) in keys.iter().zip(call_ids).zip(records) {
                let task: TaskRecord = decode(&record.unwrap(), "task").unwrap();
                recorder.complete(call_id, Outcome::Now(task.status));
                assert_eq!(
                    (&task.status, &task.session),
                    (&log.final_statuses[key], &None),
                    "{key}"
                );

                if task.status == TaskStatus::Completed && task.tags == [REPORTED] {
                    assert!(
                        on_board.contains(key) && in_audit.contains(key),
                        "a report of {key} was lost"
                    );
                }
                *final_counts.entry(task.status.word()).or_default() += 1;
            }
        }

        let (counts, _) = store.now().await.unwrap();
        assert_eq!((counts.pending, counts.claimed), (0, 0), "seed {}", self.seed);
        final_counts
    }
}

/// Returns the tasks that were reported on the board, and in the audit log.
async fn read_reports(store: &Store) -> [BTreeSet<String>; 2] {
    let filter = ThreadFilter {
        limit: CHUNK,
        ..ThreadFilter::default()
    };
    let threads = Board::list(store, &filter).await.unwrap().items;
    let [thread] = &threads[..] else {
        panic!("one thread has all reports: {threads:?}")
    };
    let messages = Board::messages(store, thread, 0, usize::MAX).await.unwrap();
    assert_eq!(messages.len() as u64, thread.count, "a message is missing");

    let mut in_audit = BTreeSet::new();
    let mut read = 0;
    loop {
        let entries = AuditLog::read(store, read, CHUNK).await.unwrap().items;
        let Some(last) = entries.last() else { break };
        read = last.seq;
        in_audit.extend(
            entries
                .iter()
                .map(|stored| Entry::decode(&stored.entry).unwrap().context),
        );
    }

    [messages.into_iter().map(|message| message.content).collect(), in_audit]
}

fn elapsed_since(moment: u64) -> Duration {
    Duration::from_nanos(history::now() - moment)
}

/// Follows the event log as it grows.
#[derive(Default)]
struct Log {
    read: Csn,
    /// The final state of each task that has one.
    final_statuses: BTreeMap<String, TaskStatus>,
}

impl Log {
    /// Reads the new events. Returns whether there were any.
    async fn follow(&mut self, store: &Store) -> bool {
        let events = store.events(self.read, CHUNK).await.unwrap();
        for event in &events {
            assert_eq!(event.csn.0, self.read.0 + 1, "an event is missing");
            self.read = event.csn;
            self.record(event);
        }
        !events.is_empty()
    }

    fn record(&mut self, event: &Event) {
        for image in event.images.iter().filter(|image| image.table == Table::Task) {
            let task: TaskRecord = decode(&image.record, "task").unwrap();
            if matches!(
                task.status,
                TaskStatus::Completed | TaskStatus::Failed | TaskStatus::Dead
            ) {
                let before = self.final_statuses.insert(image.key.clone(), task.status);
                assert_eq!(before, None, "task {} finished twice: {event:?}", image.key);
            } else {
                assert!(
                    !self.final_statuses.contains_key(&image.key),
                    "task {} changed after it finished: {event:?}",
                    image.key
                );
            }
        }
    }
}

async fn work(worker: Worker) {
    let session = worker.session().await;
    let done = done_file(&worker);
    // The shared key gives every worker the same thread.
    let thread = session
        .post_thread("Reports", "Tasks that are completed")
        .key("reports")
        .await
        .unwrap()
        .thread;

    let mut claimant = Claimant {
        random: worker.random(),
        recorder: worker.recorder(),
        session,
        thread,
    };

    while !done.exists() {
        claimant.step().await;
    }

    let ended = claimant.recorder.invoke(Call::End(worker.process));
    claimant.session.close().await.unwrap();
    claimant.recorder.complete(ended, Outcome::Ended);
}

struct Claimant {
    session: CoordinationClient,
    /// The thread for reports.
    thread: String,
    recorder: Recorder,
    random: Random,
}

impl Claimant {
    /// Claims a task, and completes, fails or releases it.
    async fn step(&mut self) {
        let tags: Vec<&str> = if self.random.one_in(2) {
            Vec::new()
        } else {
            vec![TAGS[self.random.below(TAGS.len())]]
        };
        let leased = self.random.one_in(20);
        let mut claim = self.session.claim_task(tags).wait(Duration::from_millis(200));
        if leased {
            claim = claim.lease(LEASE);
        }

        let call_id = self.recorder.invoke(Call::Claim { leased });
        let mut claiming = claim.into_future();
        let claimed = if self.random.one_in(20) {
            let timeout = Duration::from_micros(self.random.below(5_000) as u64);
            let Ok(claimed) = tokio::time::timeout(timeout, &mut claiming).await else {
                return;
            };
            claimed
        } else {
            claiming.await
        };

        let Some(task) = claimed.unwrap() else {
            return self.recorder.complete(call_id, Outcome::Nothing);
        };
        let key = task.id().to_owned();
        let token = task.token();
        self.recorder.complete(call_id, Outcome::Claimed(key.clone(), token));

        if leased && self.random.one_in(2) {
            tokio::time::sleep(2 * LEASE).await;
        } else if self.random.one_in(4) {
            tokio::time::sleep(Duration::from_micros(self.random.below(2_000) as u64)).await;
        }

        let make_call: fn(String, Token) -> Call = match self.random.below(100) {
            0..8 => |key, token| Call::Fail(key, token, true),
            8..10 => |key, token| Call::Fail(key, token, false),
            10..17 => Call::Release,
            _ => Call::Complete,
        };
        let call = make_call(key, token);

        if matches!(call, Call::Complete(..)) && task.detail().task.tags == [REPORTED] {
            self.session.reply(&self.thread, task.id()).await.unwrap();
            self.session
                .log_decision("completion", task.id(), "the work is done")
                .await
                .unwrap();
        }

        let call_id = self.recorder.invoke(&call);
        let result = match call {
            Call::Fail(_, _, retry) => {
                let failure = if retry { Failure::retry } else { Failure::fatal };
                task.fail(failure("it did not work")).await
            }
            Call::Release(..) => task.release().await.map(|()| TaskStatus::Pending),
            _ => task.complete(()).await.map(|()| TaskStatus::Completed),
        };

        match result {
            Ok(status) => self.recorder.complete(call_id, Outcome::Now(status)),
            Err(Error::Stale { .. }) => self.recorder.complete(call_id, Outcome::Stale),
            Err(error) => panic!("{error:?}"),
        }
    }
}
