//! Workers that claim tasks until none is left. Tasks are completed, failed, released, or held past their lease, and
//! workers are killed. Some tasks are also reported on the board and in the audit log.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord::audit::Entry;
use agentcoord::core::audit::AuditLog;
use agentcoord::core::board::{Board, ThreadFilter};
use agentcoord::core::ids::{Csn, Token};
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::record::{Event, TaskRecord};
use agentcoord::core::table::Table;
use agentcoord::core::task::{Backoff, CreateTasks, NewTask, TaskStatus};
use agentcoord::{BackendChoice, Connection, CoordinationClient, Error, Failure, ProcessLifetime, Store};
use agentcoord_testkit::history::tasks::{Call, Outcome, Report, check};
use agentcoord_testkit::history::{self, Recorder};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::size;

use super::chaos::{self, Chaos, Running};
use super::{Crowd, PROCESSES, SEED, Worker, histories, row, setting};
use crate::place::Place;

const TASKS: &str = "AGENTCOORD_SOAK_TASKS";

/// The tags of the tasks.
const TAGS: [&str; 4] = ["backend", "frontend", REPORTED, "tests"];
/// The tag of the tasks that are reported before they are completed.
const REPORTED: &str = "docs";
/// The lease of some claims, which some workers let run out.
const LEASE: Duration = Duration::from_millis(30);
/// How many tasks or events are in one call.
const CHUNK: usize = 100;
/// How long the test waits without any progress.
const STANDSTILL: Duration = Duration::from_secs(30);

#[test]
fn every_task_is_completed_once_when_processes_are_killed_on_files() {
    race(
        "races::tasks::every_task_is_completed_once_when_processes_are_killed_on_files",
        Place::files,
    );
}

#[test]
fn every_task_is_completed_once_when_processes_are_killed_on_redis() {
    race(
        "races::tasks::every_task_is_completed_once_when_processes_are_killed_on_redis",
        Place::shared,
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
    if let Some(worker) = Worker::of_environment() {
        return worker.work(work);
    }
    let processes = u32::try_from(setting(PROCESSES, 4)).unwrap();
    for (at, (seed, cycles)) in chaos::episodes(size::pick(3, 8)).enumerate() {
        let server = RedisServer::start();
        let mut place = Place::on(&server.url());
        place.backend = backend;
        let chaos = Chaos::new(server, &place, seed, cycles);
        episode(test, &place, chaos, seed, processes, at == 0);
    }
}

fn episode(test: &'static str, place: &Place, chaos: Chaos, seed: u64, processes: u32, is_first: bool) {
    let crowd = Crowd::new(test, place, seed, Duration::from_secs(100_000));
    let mut supervisor = Supervisor {
        place,
        number: CHUNK,
        seed,
        done: done(&crowd.next),
        outages: None,
    };
    supervisor.outages = Some(chaos.begin());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let (killed, finals) = runtime.block_on(supervisor.watch(crowd, processes));
    let judged = check(&history::read(&histories(place.dir.path())));
    let report: Report = judged.unwrap_or_else(|what| panic!("seed {seed} with {processes} processes: {what}"));
    assert_eq!(
        report.tasks as u64,
        finals.values().sum::<u64>(),
        "every task has a history"
    );
    supervisor
        .outages
        .unwrap()
        .end()
        .print(seed, processes, killed, report.tasks, report.claimed, is_first);
}

fn race(test: &'static str, place: fn() -> Place) {
    if let Some(worker) = Worker::of_environment() {
        return worker.work(work);
    }
    let (number, seed) = (
        usize::try_from(setting(TASKS, size::pick(400, 2_000))).unwrap(),
        setting(SEED, 1),
    );
    let processes = u32::try_from(setting(PROCESSES, 8)).unwrap();
    let place = place();
    let crowd = Crowd::new(test, &place, seed, Duration::from_secs(100_000));
    let supervisor = Supervisor {
        place: &place,
        number,
        seed,
        done: done(&crowd.next),
        outages: None,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let begun = history::now();
    let (killed, finals) = runtime.block_on(supervisor.watch(crowd, processes));
    let seconds = (history::now() - begun) / 1_000_000_000;
    let judged = check(&history::read(&histories(place.dir.path())));
    let report: Report = judged.unwrap_or_else(|what| panic!("seed {seed} with {processes} processes: {what}"));
    assert_eq!(report.tasks, number, "every task has a history");
    row(
        &[
            ("seed", seed),
            ("processes", processes.into()),
            ("seconds", seconds),
            ("killed", killed as u64),
            ("tasks", number as u64),
            ("completed", finals[&"completed"]),
            ("failed", finals.get("failed").copied().unwrap_or(0)),
            ("dead", finals.get("dead").copied().unwrap_or(0)),
            ("claims", report.claimed as u64),
            ("stale", report.stale as u64),
            ("unknown", report.unknown as u64),
            ("longest", report.longest as u64),
        ],
        true,
    );
}

/// Returns the path of the file that tells the workers to stop.
fn done(worker: &Worker) -> PathBuf {
    worker.dir.join("done")
}

struct Supervisor<'a> {
    place: &'a Place,
    number: usize,
    seed: u64,
    done: PathBuf,
    /// While these continue, more tasks are created.
    outages: Option<Running>,
}

impl Supervisor<'_> {
    /// Starts the workers, creates the tasks, kills workers while there are open tasks, and checks that every task ends
    /// once. Returns how many workers were killed, and how many tasks ended in each state.
    async fn watch(&self, mut crowd: Crowd, processes: u32) -> (usize, BTreeMap<&'static str, u64>) {
        let mut judge = Recorder::create(&histories(self.place.dir.path()), 0);
        // Without a session, so that the leader is one of the processes that are killed.
        let mut config = self.place.config();
        if self.outages.is_some() {
            chaos::quick_config(&mut config);
        }
        let connection = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();
        let store = connection.store().await.unwrap();
        for slot in 0..processes {
            crowd.start(slot);
        }
        let mut random = Random::new(self.seed);
        let mut log = Log::default();
        let (mut made, mut number) = (0, self.number);
        let mut next_kill = history::now();
        let mut moved = history::now();
        while log.ends.len() < number {
            if made < number {
                made += self.create(&connection, &mut random, number - made).await;
            }
            if log.follow(&store).await {
                moved = history::now();
            } else if made == number {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            assert!(
                since(moved) < STANDSTILL,
                "seed {}: {} tasks are left",
                self.seed,
                number - log.ends.len()
            );
            if log.ends.len() + CHUNK / 2 > number && self.outages.as_ref().is_some_and(|outages| !outages.is_over()) {
                number += CHUNK;
            }
            if history::now() > next_kill && !self.outages.as_ref().is_some_and(Running::needs_calm) {
                crowd.replace_one(&mut random, |process| {
                    judge.invoke(Call::End(process));
                });
                next_kill = history::now() + 50_000_000 + random.number() % 300_000_000;
            }
        }
        fs::write(&self.done, "").unwrap();
        let killed = crowd.wait();
        while log.follow(&store).await {}
        let finals = self.read_all(&store, &log, &mut judge).await;
        (killed, finals)
    }

    /// Creates tasks of different kinds, at most `most`.
    async fn create(&self, connection: &Connection, random: &mut Random, most: usize) -> usize {
        let task = |i| {
            let mut task = NewTask::titled(format!("task {i}"));
            task.priority = 1 + u8::try_from(random.below(5)).unwrap();
            // Some are retried at once, others after a pause.
            let pause = if random.one_in(2) { 0 } else { 40 };
            task.backoff = Some(Backoff {
                first: pause,
                most: pause,
                jitter: 0,
            });
            task.tags = vec![TAGS[random.below(TAGS.len())].to_owned()];
            // Claims prefer others while a task in the same file is claimed.
            if random.one_in(2) {
                task.touches = vec![format!("file {}", random.below(3))];
            }
            task
        };
        let tasks: Vec<NewTask> = (0..most.min(CHUNK)).map(task).collect();
        let number = tasks.len();
        let human = Actor::Human("ada".to_owned());
        connection.run(&human, CreateTasks::new(tasks)).await.unwrap();
        number
    }

    /// Reads every task, and checks that it has the final state from the log and no owner, and that its reports exist.
    async fn read_all(&self, store: &Store, log: &Log, judge: &mut Recorder) -> BTreeMap<&'static str, u64> {
        let mut finals: BTreeMap<&'static str, u64> = BTreeMap::new();
        let [on_board, in_audit] = reports(store).await;
        let keys: Vec<String> = log.ends.keys().cloned().collect();
        for keys in keys.chunks(CHUNK) {
            let asked: Vec<u64> = keys.iter().map(|key| judge.invoke(Call::Read(key.clone()))).collect();
            let records = store.engine().fetch(Table::Task, keys).await.unwrap();
            for ((key, asked), record) in keys.iter().zip(asked).zip(records) {
                let task: TaskRecord = decode(&record.unwrap(), "task").unwrap();
                judge.complete(asked, Outcome::Now(task.status));
                assert_eq!((&task.status, &task.session), (&log.ends[key], &None), "{key}");
                if task.status == TaskStatus::Completed && task.tags == [REPORTED] {
                    assert!(
                        on_board.contains(key) && in_audit.contains(key),
                        "a report of {key} was lost"
                    );
                }
                *finals.entry(task.status.word()).or_default() += 1;
            }
        }
        let (counts, _) = store.now().await.unwrap();
        assert_eq!((counts.pending, counts.claimed), (0, 0), "seed {}", self.seed);
        finals
    }
}

/// Returns the tasks that were reported on the board, and in the audit log.
async fn reports(store: &Store) -> [BTreeSet<String>; 2] {
    let threads = Board::list(
        store,
        &ThreadFilter {
            limit: CHUNK,
            ..ThreadFilter::default()
        },
    )
    .await
    .unwrap()
    .items;
    let [thread] = &threads[..] else {
        panic!("one thread has all reports: {threads:?}")
    };
    let messages = Board::messages(store, thread, 0, usize::MAX).await.unwrap();
    assert_eq!(messages.len() as u64, thread.count, "a message is missing");
    let (mut in_audit, mut read) = (BTreeSet::new(), 0);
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

fn since(moment: u64) -> Duration {
    Duration::from_nanos(history::now() - moment)
}

/// The log of events, read while it grows.
#[derive(Default)]
struct Log {
    read: Csn,
    /// The final state of each task that has one.
    ends: BTreeMap<String, TaskStatus>,
}

impl Log {
    /// Reads the new events. Returns whether there were any.
    async fn follow(&mut self, store: &Store) -> bool {
        let events = store.events(self.read, CHUNK).await.unwrap();
        for event in &events {
            assert_eq!(event.csn.0, self.read.0 + 1, "an event is missing");
            self.read = event.csn;
            self.note(event);
        }
        !events.is_empty()
    }

    fn note(&mut self, event: &Event) {
        for image in event.images.iter().filter(|image| image.table == Table::Task) {
            let task: TaskRecord = decode(&image.record, "task").unwrap();
            if matches!(
                task.status,
                TaskStatus::Completed | TaskStatus::Failed | TaskStatus::Dead
            ) {
                let before = self.ends.insert(image.key.clone(), task.status);
                assert_eq!(before, None, "task {} has ended twice: {event:?}", image.key);
            } else {
                assert!(
                    !self.ends.contains_key(&image.key),
                    "task {} goes on after its end: {event:?}",
                    image.key
                );
            }
        }
    }
}

async fn work(worker: Worker) {
    let session = worker.session().await;
    let done = done(&worker);
    // With the same key, all workers get the same thread.
    let thread = session
        .post_thread("Reports", "Tasks that are completed")
        .key("reports")
        .await
        .unwrap()
        .thread;
    let mut hand = Hand {
        random: worker.random(),
        recorder: worker.recorder(),
        session,
        thread,
    };
    while !done.exists() {
        hand.turn().await;
    }
    let ended = hand.recorder.invoke(Call::End(worker.process));
    hand.session.close().await.unwrap();
    hand.recorder.complete(ended, Outcome::Ended);
}

struct Hand {
    session: CoordinationClient,
    /// The thread for reports.
    thread: String,
    recorder: Recorder,
    random: Random,
}

impl Hand {
    /// Claims a task, and completes, fails or releases it.
    async fn turn(&mut self) {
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
        let asked = self.recorder.invoke(Call::Claim { leased });
        let mut claiming = claim.into_future();
        let claimed = if self.random.one_in(20) {
            let patience = Duration::from_micros(self.random.below(5_000) as u64);
            let Ok(claimed) = tokio::time::timeout(patience, &mut claiming).await else {
                return;
            };
            claimed
        } else {
            claiming.await
        };
        let Some(task) = claimed.unwrap() else {
            return self.recorder.complete(asked, Outcome::Nothing);
        };
        let (key, token) = (task.id().to_owned(), task.token());
        self.recorder.complete(asked, Outcome::Claimed(key.clone(), token));
        if leased && self.random.one_in(2) {
            tokio::time::sleep(2 * LEASE).await;
        } else if self.random.one_in(4) {
            tokio::time::sleep(Duration::from_micros(self.random.below(2_000) as u64)).await;
        }
        let kind: fn(String, Token) -> Call = match self.random.below(100) {
            0..8 => |key, token| Call::Fail(key, token, true),
            8..10 => |key, token| Call::Fail(key, token, false),
            10..17 => Call::Release,
            _ => Call::Complete,
        };
        let call = kind(key, token);
        if matches!(call, Call::Complete(..)) && task.detail().task.tags == [REPORTED] {
            self.session.reply(&self.thread, task.id()).await.unwrap();
            self.session
                .log_decision("completion", task.id(), "the work is done")
                .await
                .unwrap();
        }
        let asked = self.recorder.invoke(&call);
        let changed = match call {
            Call::Fail(_, _, retry) => {
                let failure = if retry { Failure::retry } else { Failure::fatal };
                task.fail(failure("it did not work")).await
            }
            Call::Release(..) => task.release().await.map(|()| TaskStatus::Pending),
            _ => task.complete(()).await.map(|()| TaskStatus::Completed),
        };
        match changed {
            Ok(status) => self.recorder.complete(asked, Outcome::Now(status)),
            Err(Error::Stale { .. }) => self.recorder.complete(asked, Outcome::Stale),
            Err(error) => panic!("{error:?}"),
        }
    }
}
