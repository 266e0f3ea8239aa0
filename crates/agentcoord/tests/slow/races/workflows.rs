//! Worker processes run workflows while they're killed, Redis fails and recovers, and a person cancels, retries and
//! prunes. The event log and the workers' histories then have to show that:
//!
//! 1. A saved step never runs again.
//! 2. A waiting task holds nothing, uses no attempt and outlives every worker.
//! 3. A person is asked once, and the task acts on exactly what they saw.
//! 4. No wake is lost, and the handler doesn't run again until its wait is over.
//!
//! The workers' progress sets the pace, so a busy machine only makes the test take longer. The seed picks the order
//! of the disturbances, and each one is tried until it has had an effect.

mod handlers;
mod ledger;

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use agentcoord::Error;
use agentcoord::approval::Ballot;
use agentcoord::backend::{Connection, EngineKind, ProcessLifetime, Store};
use agentcoord::core::agent::Tick;
use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::{Actor, Verb};
use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::{CancelTask, CreateTasks, RedriveTask};
use agentcoord::core::workflow::{RestartTask, StoredKind};
use agentcoord_testkit::actor::id_prefix;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{history, size, wait};

use self::ledger::{Ledger, is_report, waits_for};
use super::{ProcessPool, SEED, Worker, chaos, history_dir, print_row, soak_setting};
use crate::support::test_env::TestEnv;

const TEST: &str = "races::workflows::workflows_keep_their_promises_through_every_disturbance";
const PERSON: &str = "eve";
const WORKERS: u32 = 2;
/// How many reports are under way at once. It's more than the workers have slots for.
const REPORTS: usize = WORKERS as usize * handlers::SLOTS + 1;

#[derive(Clone, Copy, Debug)]
enum Disturbance {
    KillAnyWorker,
    KillInsideStep,
    /// Kills all the workers while every report awaits approval.
    Deploy,
    Reject,
    CancelRunning,
    CancelWaiting(StoredKind),
    CancelSubtask,
    RetrySubtask,
    Restart,
    Prune,
}

impl Disturbance {
    /// Returns the step to hold up, so that the state that the disturbance needs doesn't pass unnoticed.
    fn step_to_hold(self) -> Option<&'static str> {
        match self {
            Self::CancelRunning => Some("body"),
            Self::CancelWaiting(StoredKind::Subtasks) | Self::CancelSubtask | Self::RetrySubtask => Some("research"),
            _ => None,
        }
    }

    /// Returns how many reports have to await approval first.
    fn requests_needed(self) -> usize {
        match self {
            Self::Deploy => REPORTS,
            // Such a report also has finished subtasks that pruning has to keep.
            Self::Reject | Self::CancelWaiting(StoredKind::Approval) | Self::Restart | Self::Prune => 1,
            _ => 0,
        }
    }
}

const DISTURBANCES: [Disturbance; 11] = [
    Disturbance::KillAnyWorker,
    Disturbance::KillInsideStep,
    Disturbance::Deploy,
    Disturbance::Reject,
    Disturbance::CancelRunning,
    Disturbance::CancelWaiting(StoredKind::Approval),
    Disturbance::CancelWaiting(StoredKind::Subtasks),
    Disturbance::CancelSubtask,
    Disturbance::RetrySubtask,
    Disturbance::Restart,
    Disturbance::Prune,
];

/// What the log has to show by the end of a run.
const EXPECTED: [&str; 13] = [
    "published",
    "crashed",
    "cancelled",
    "cancelled with parent",
    "retried",
    "retried by parent",
    "asked again",
    "restarted",
    "pruned",
    "kept",
    "woken by vote",
    "woken by subtask",
    "woken by timer",
];

#[test]
fn workflows_keep_their_promises_through_every_disturbance() {
    if let Some(worker) = Worker::from_env() {
        return worker.work(handlers::work);
    }

    for (index, seed) in (soak_setting(SEED, 1)..).take(size::pick(1, 2)).enumerate() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let mut row = vec![("seed", seed)];
        row.extend(runtime.unwrap().block_on(simulate(seed)));
        print_row(&row, index == 0);
    }
}

/// Runs and checks one simulation. Returns how often each thing happened.
async fn simulate(seed: u64) -> BTreeMap<&'static str, u64> {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let mut supervisor = Supervisor::start(&env, seed).await;

    for _ in 0..size::pick(1, 2) {
        server.back_up();
        supervisor.disturb_in_every_way().await;
        // A busy machine can cause a failover by itself.
        supervisor.switch_backend(EngineKind::Redis, || {}).await;
        supervisor.switch_backend(EngineKind::Sqlite, || server.kill9()).await;

        supervisor.disturb_in_every_way().await;
        let recoveries = [
            RedisServer::restart,
            RedisServer::restart_empty,
            RedisServer::restart_from_backup,
        ];
        let recover = *supervisor.random.pick(&recoveries).unwrap();
        supervisor
            .switch_backend(EngineKind::Redis, || recover(&mut server))
            .await;
    }

    // A disturbance can lose a race, as when a cancelled task is pruned before it's retried.
    wait::until_ok_async("every kind of event", async || {
        let missing = EXPECTED
            .iter()
            .find(|what| !supervisor.ledger.counts.contains_key(**what));
        if missing.is_some() {
            supervisor.disturb_in_every_way().await;
        }
        missing.map_or(Ok(()), Err)
    })
    .await;
    supervisor.finish().await
}

/// Plays the people who create, review and retry reports, and causes the disturbances.
struct Supervisor {
    pool: ProcessPool,
    connection: Connection,
    store: Store,
    random: Random,
    ledger: Ledger,
    /// The payload that was shown for each request that has been approved.
    approved: BTreeMap<String, String>,
}

impl Supervisor {
    async fn start(env: &TestEnv, seed: u64) -> Self {
        // Don't open a session, so that the leader is one of the processes that get killed.
        let mut config = env.config();
        chaos::shorten_timeouts(&mut config);
        let connection = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();

        let mut pool = ProcessPool::new(TEST, env, seed, Duration::from_secs(100_000));
        for slot in 0..WORKERS {
            pool.start(slot);
        }
        Self {
            pool,
            store: connection.store().await.unwrap(),
            connection,
            random: Random::new(seed),
            ledger: Ledger::default(),
            approved: BTreeMap::new(),
        }
    }

    /// Lets the remaining tasks finish, and checks the workers' histories.
    async fn finish(mut self) -> BTreeMap<&'static str, u64> {
        wait::until_ok_async("every task to finish", async || {
            self.vote(true).await;
            self.keep_reports_going(0).await;
            let unfinished = self.pick(|task| !task.status.is_final() || is_stopped_report(task));
            unfinished.map_or(Ok(()), |key| Err(format!("{:?}", self.ledger.tasks[&key])))
        })
        .await;

        let histories = history_dir(&self.pool.next.dir);
        fs::write(self.pool.next.stop_file(), "").unwrap();
        let killed = self.pool.wait();

        self.ledger.check_histories(&history::read(&histories), &self.approved);
        self.ledger.counts.insert("killed", killed as u64);
        self.ledger.counts
    }

    /// Checks the new events, retries the reports that have stopped, and creates more until `wanted` are under way.
    async fn keep_reports_going(&mut self, wanted: usize) {
        let failure = fs::read_to_string(self.pool.next.failure_file());
        assert!(failure.is_err(), "a worker has failed: {failure:?}");

        self.ledger.follow(&self.store).await;
        for key in self.ledger.find(is_stopped_report) {
            self.send(RedriveTask::new(key)).await;
        }
        let under_way = self.ledger.find(|task| is_report(task) && !task.status.is_final());
        for _ in under_way.len()..wanted {
            self.send(CreateTasks::new(vec![handlers::new_task("report")])).await;
        }
    }

    async fn serve(&mut self) {
        self.vote(true).await;
        self.keep_reports_going(REPORTS).await;
    }

    /// Withholds votes until `count` reports await approval.
    async fn gather_requests(&mut self, count: usize) {
        wait::until_async("reports to await approval", async || {
            self.keep_reports_going(REPORTS).await;
            self.ledger.find(|task| waits_for(task, StoredKind::Approval)).len() >= count
        })
        .await;
    }

    /// Calls `cause`, and waits until `wanted` is the active backend. At least one report waits all the while.
    async fn switch_backend(&mut self, wanted: EngineKind, cause: impl FnOnce()) {
        self.gather_requests(1).await;
        self.keep_reports_going(REPORTS + 2).await;
        cause();

        wait::until_async(&format!("{wanted:?} to become active"), async || {
            self.connection.run(&Actor::System, Tick { most: 1 }).await.unwrap();
            self.connection.opened().await.unwrap().serving.engine == wanted
        })
        .await;
    }

    async fn disturb_in_every_way(&mut self) {
        let mut remaining = DISTURBANCES.to_vec();
        while !remaining.is_empty() {
            let disturbance = remaining.swap_remove(self.random.below(remaining.len()));
            let start = self.ledger.read.0 + self.random.number() % size::pick(10, 60);
            wait::until_async("the workers to make progress", async || {
                self.serve().await;
                self.ledger.read.0 >= start
            })
            .await;

            let hold_file = handlers::hold_file(&self.pool.next);
            fs::write(&hold_file, disturbance.step_to_hold().unwrap_or_default()).unwrap();
            wait::until_async(&format!("a chance to {disturbance:?}"), async || {
                self.gather_requests(disturbance.requests_needed()).await;
                let has_happened = self.disturb(disturbance).await.is_some();
                if !has_happened {
                    self.vote(true).await;
                }
                has_happened
            })
            .await;
            fs::remove_file(hold_file).unwrap();
        }
    }

    /// Returns `None` if no task is in the right state.
    async fn disturb(&mut self, disturbance: Disturbance) -> Option<()> {
        match disturbance {
            Disturbance::KillAnyWorker => self.pool.replace_one(&mut self.random, |_| {}),
            Disturbance::KillInsideStep => self.kill_inside_step().await,
            Disturbance::Deploy => self.replace_workers(|_| true),
            Disturbance::Reject => self.vote(false).await?,
            Disturbance::CancelRunning => drop(self.cancel(|task| is_report(task) && task.token.is_some()).await?),
            Disturbance::CancelWaiting(kind) => drop(self.cancel(|task| waits_for(task, kind)).await?),
            Disturbance::CancelSubtask => drop(self.cancel(is_open_subtask).await?),
            Disturbance::RetrySubtask => {
                let key = self.cancel(is_open_subtask).await?;
                self.send(RedriveTask::new(key)).await?;
            }
            Disturbance::Restart => {
                let key = self.pick(|task| task.facts().wait().is_some())?;
                self.send(RestartTask { key }).await?;
            }
            Disturbance::Prune => {
                let everything = PruneHistory { older_than: 0, keep: 0 };
                while self.send(everything).await?.more {}
            }
        }
        Some(())
    }

    async fn kill_inside_step(&mut self) {
        let is_trapped = |worker: &Worker| handlers::trapped_file(worker).exists();
        fs::write(handlers::trap_file(&self.pool.next), "").unwrap();
        wait::until_async("a step to start", async || {
            self.serve().await;
            self.pool.running.iter().any(|(worker, _)| is_trapped(worker))
        })
        .await;

        self.replace_workers(is_trapped);
    }

    /// Kills the matching workers, and only then starts their successors.
    fn replace_workers(&mut self, matches: impl Fn(&Worker) -> bool) {
        let mut slots = Vec::new();
        for (worker, mut child) in self.pool.running.extract_if(.., |(worker, _)| matches(worker)) {
            child.kill().unwrap();
            child.wait().unwrap();
            slots.push(worker.slot);
        }

        self.pool.killed += slots.len();
        for slot in slots {
            self.pool.start(slot);
        }
    }

    /// Reads one of the pending requests, and votes on it.
    async fn vote(&mut self, approves: bool) -> Option<()> {
        let key = self.random.pick(&self.ledger.pending_requests())?.clone();
        let shown = self.store.approvals().show(&id_prefix(&key)).await.unwrap();
        let ballot = if approves {
            Ballot::approve()
        } else {
            Ballot::reject("not yet")
        };

        self.connection.vote(PERSON, &shown.approval, ballot).await.unwrap();
        if approves {
            self.approved.insert(key, shown.payload.unwrap());
        }
        self.ledger.follow(&self.store).await;
        Some(())
    }

    /// Cancels one of the matching tasks, and returns its key.
    async fn cancel(&mut self, matches: impl Fn(&TaskRecord) -> bool) -> Option<String> {
        let key = self.pick(matches)?;
        Some(self.send(CancelTask::new(key, None)).await?.key)
    }

    fn pick(&mut self, matches: impl Fn(&TaskRecord) -> bool) -> Option<String> {
        self.random.pick(&self.ledger.find(matches)).cloned()
    }

    /// Sends a person's request. Returns `None` if a worker has changed the task's state first.
    async fn send<V: Verb>(&mut self, request: V) -> Option<V::Reply> {
        let result = self.connection.run(&Actor::Human(PERSON.to_owned()), request).await;
        self.ledger.follow(&self.store).await;
        match result {
            Err(Error::WrongState { .. }) => None,
            other => Some(other.unwrap()),
        }
    }
}

fn is_stopped_report(task: &TaskRecord) -> bool {
    is_report(task) && task.status.is_retriable()
}

fn is_open_subtask(task: &TaskRecord) -> bool {
    !is_report(task) && !task.status.is_final()
}
