//! Worker processes run tasks that fail and hang, while they're killed, Redis fails and recovers, and a person cancels,
//! replaces, reruns, retries and prunes. Every ending has to get exactly one cleanup, and that has to complete.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::Error;
use agentcoord::backend::{Connection, Csn, EngineKind, ProcessLifetime};
use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::{Actor, Verb};
use agentcoord::core::task::{CancelTask, CreateTasks, RedriveTask};
use agentcoord::prelude::*;
use agentcoord_testkit::cleanup_ledger::CleanupLedger;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{size, wait};

use super::{ProcessPool, SEED, Worker, chaos, soak_setting};
use crate::support::test_env::TestEnv;

const TEST: &str = "races::cleanups::every_ending_gets_one_cleanup_through_every_disturbance";
const BEHAVIORS: [&str; 4] = ["completes", "fails", "errs", "hangs"];

/// The payload is one of the behaviors, which is also the title.
const JOB: Definition<String> = Definition::new("job")
    .max_attempts(2)
    .backoff(Duration::ZERO)
    .timeout(Duration::from_millis(150))
    .with_cleanup();

async fn run_job(_: Arc<Task>, behavior: String) -> Result<(), Failure> {
    match behavior.as_str() {
        "completes" => Ok(()),
        "fails" => Err(Failure::fatal("planned")),
        "errs" => Err(Failure::retry("planned")),
        _ => std::future::pending().await,
    }
}

async fn clean_up(_: Arc<Task>, behavior: String, ended: TaskOutcome) -> Result<(), Failure> {
    assert_eq!(ended.title, Some(behavior), "the task is kept for its cleanup");
    // Long enough to be caught up in a kill.
    tokio::time::sleep(Duration::from_millis(20)).await;
    Ok(())
}

async fn work(worker: Worker) {
    let session = worker.session().await;
    let stop = async move {
        while !worker.is_over() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };

    let routes = Routes::new().route(JOB, run_job).cleanup(JOB, clean_up);
    session
        .worker([])
        .concurrency(3)
        .until(stop)
        .run_routes(routes)
        .await
        .unwrap();
    session.close().await.unwrap();
}

#[test]
fn every_ending_gets_one_cleanup_through_every_disturbance() {
    if let Some(worker) = Worker::from_env() {
        return worker.work(work);
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(simulate(soak_setting(SEED, 1)));
}

async fn simulate(seed: u64) {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let mut config = env.config();
    chaos::shorten_timeouts(&mut config);

    let mut person = Person {
        connection: Connection::open(config, ProcessLifetime::OneShot).await.unwrap(),
        pool: ProcessPool::new(TEST, &env, seed, Duration::from_secs(100_000)),
        random: Random::new(seed),
        ledger: CleanupLedger::default(),
        read: Csn::default(),
    };
    person.pool.start(0);
    person.pool.start(1);

    person.disturb().await;
    person.wait_for_backend(EngineKind::Redis).await;
    server.kill9();
    person.disturb().await;
    server.restart_empty();
    person.wait_for_backend(EngineKind::Redis).await;
    person.disturb().await;

    wait::until_async("every task to finish", async || {
        person.follow().await;
        person.ledger.tasks.values().all(|task| task.status.is_final())
    })
    .await;
    std::fs::write(person.pool.next.stop_file(), "").unwrap();
    person.pool.wait();
}

struct Person {
    connection: Connection,
    pool: ProcessPool,
    random: Random,
    ledger: CleanupLedger,
    read: Csn,
}

impl Person {
    /// Acts at random, until enough cleanups have been created and some retry has had to wait for one.
    async fn disturb(&mut self) {
        let wanted = self.ledger.created + size::pick(15, 100);
        let waited = self.ledger.waited;
        let killed = self.pool.killed;

        wait::until_async("enough endings", async || {
            self.act().await;
            self.ledger.created >= wanted && self.ledger.waited > waited && self.pool.killed > killed
        })
        .await;
    }

    async fn act(&mut self) {
        let jobs = self
            .ledger
            .tasks
            .iter()
            .filter(|(_, task)| task.tags.contains(&JOB.name().to_owned()));
        let jobs = Vec::from_iter(jobs.map(|(key, _)| key.clone()));
        let key = self
            .random
            .pick(&jobs)
            .cloned()
            .unwrap_or_else(|| "00000000".to_owned());

        let behavior = *self.random.pick(&BEHAVIORS).unwrap();
        let job = JOB.task(behavior.to_owned()).unwrap().title(behavior).untyped();
        let create = |spec| CreateTasks::new(vec![spec]);

        match self.random.below(16) {
            0 => self.pool.replace_one(&mut self.random, |_| {}),
            1 => self.send(PruneHistory { older_than: 0, keep: 0 }).await,
            2..4 => self.send(create(job.group("chat"))).await,
            4..6 => self.send(create(job.group("chat").replace())).await,
            6..9 => self.send(create(job.key(behavior).rerun())).await,
            9..11 => self.send(RedriveTask::new(key)).await,
            choice => {
                self.send(CancelTask::new(key.clone(), None)).await;
                if choice > 12 {
                    self.send(RedriveTask::resuming(key)).await;
                }
            }
        }
    }

    async fn send<V: Verb>(&mut self, request: V) {
        match self.connection.run(&Actor::Human("eve".to_owned()), request).await {
            Ok(_) | Err(Error::WrongState { .. } | Error::NotFound { .. }) => self.follow().await,
            Err(error) if error.is_unsafe_retry() => self.follow().await,
            Err(error) => panic!("{error}"),
        }
    }

    async fn follow(&mut self) {
        let store = self.connection.store().await.unwrap();
        while let events @ [_, ..] = store.events(self.read, 100).await.unwrap().as_slice() {
            for event in events {
                assert_eq!(event.csn.0, self.read.0 + 1, "an event is missing");
                self.read = event.csn;
                self.ledger.apply(event);
            }
        }

        // A cleanup may be killed three times, but never has a reason to fail.
        for cleanup in self
            .ledger
            .tasks
            .values()
            .filter(|task| task.facts().cleanup_of().is_some())
        {
            assert!(
                cleanup.error.as_ref().is_none_or(|error| error.starts_with("lost")),
                "{cleanup:?}"
            );
        }
    }

    async fn wait_for_backend(&mut self, wanted: EngineKind) {
        wait::until_async(&format!("{wanted:?} to become active"), async || {
            self.send(agentcoord::core::agent::Tick { most: 1 }).await;
            self.connection.opened().await.unwrap().serving.engine == wanted
        })
        .await;
    }
}
