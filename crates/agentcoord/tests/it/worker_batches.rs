//! A worker's slots send their task completions in batches.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use agentcoord::core::agent::EvictAgent;
use agentcoord::core::ids::Csn;
use agentcoord::core::lock::RevokeLock;
use agentcoord::core::op::{Actor, Verb};
use agentcoord::core::task::{TaskDetail, TaskStatus, TurnTasks};
use agentcoord::worker::WorkerSummary;
use agentcoord::{CoordinationClient, Error, NewTask, Result};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use tokio::sync::{Barrier, Mutex};

use crate::support::test_env::TestEnv;
use crate::support::{show_task, without_timers};

const SLOTS: usize = 6;

/// A worker behind a proxy that holds its batches back, and a lead that's connected directly.
struct Fixture {
    _server: RedisServer,
    _env: TestEnv,
    proxy: Arc<FaultProxy>,
    lead: CoordinationClient,
    agent: CoordinationClient,
    keys: Vec<String>,
    /// How many handlers have returned.
    finished: Arc<AtomicUsize>,
}

impl Fixture {
    async fn new() -> Self {
        let server = RedisServer::start();
        let proxy = Arc::new(FaultProxy::start(server.port()));
        let env = TestEnv::with_redis_at(&server.url()).patient();
        let lead = env.session("lead").await.unwrap();
        let agent = env.session("worker").redis_url(proxy.url()).await.unwrap();

        let titles = (0..SLOTS).map(|n| NewTask::titled(format!("task {n}")));
        let created = lead.create_tasks(titles.collect()).await.unwrap();
        proxy.hold_requests(Requests::containing("task_turn"));
        let keys = created.into_iter().map(|task| task.key).collect();

        Self {
            _server: server,
            _env: env,
            proxy,
            lead,
            agent,
            keys,
            finished: Arc::default(),
        }
    }

    /// Runs all the tasks concurrently, stopping after `limit`. Each task's result is its title.
    ///
    /// Two batches of one completion each are in flight by the time the other handlers return.
    fn work(&self, limit: usize) -> impl Future<Output = Result<WorkerSummary>> + use<> {
        let finished = Arc::clone(&self.finished);
        let barrier = Arc::new(Barrier::new(SLOTS));
        let proxy = Arc::clone(&self.proxy);
        let positions = Arc::new(AtomicUsize::new(0));

        self.agent
            .worker([])
            .concurrency(SLOTS)
            .limit(limit as u64)
            .run(move |task| {
                let finished = Arc::clone(&finished);
                let barrier = Arc::clone(&barrier);
                let proxy = Arc::clone(&proxy);
                let position = positions.fetch_add(1, Ordering::SeqCst);
                async move {
                    barrier.wait().await;
                    let deadline = wait::Deadline::new("the earlier slots");
                    while (position > 0 && proxy.held() == 0) || (position > 1 && finished.load(Ordering::SeqCst) < 2) {
                        deadline.pause(position).await;
                    }
                    if position > 1 {
                        yield_to_slots().await;
                    }

                    finished.fetch_add(1, Ordering::SeqCst);
                    Ok(task.title().to_owned())
                }
            })
    }

    async fn show(&self, key: &str) -> TaskDetail {
        show_task(&self.lead, key).await
    }

    /// Waits until every handler has returned, and its slot is waiting for a response.
    async fn wait_until_slots_block(&self) {
        wait::until_async("all slots to block", async || {
            self.proxy.held() > 0 && self.finished.load(Ordering::SeqCst) >= SLOTS
        })
        .await;
        yield_to_slots().await;
    }
}

/// Counts the batches in the event log.
async fn count_batches(client: &CoordinationClient) -> usize {
    let events = client.store().await.unwrap().events(Csn(0), 1_000).await.unwrap();
    events.iter().filter(|event| event.verb == TurnTasks::NAME).count()
}

/// Gives every slot the chance to queue its completion. They all run on this thread.
async fn yield_to_slots() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn queued_completions_are_batched_and_get_their_own_results() {
    let fixture = Fixture::new().await;

    let releasing = async {
        fixture.wait_until_slots_block().await;
        fixture.lead.cancel_task(&fixture.keys[SLOTS - 1], None).await.unwrap();
        fixture.proxy.release_requests();
    };
    let (summary, ()) = tokio::join!(fixture.work(SLOTS), releasing);

    assert_eq!(
        summary.unwrap(),
        WorkerSummary {
            completed: SLOTS as u64 - 1,
            lost: 1,
            ..WorkerSummary::default()
        }
    );
    for (n, key) in fixture.keys[..SLOTS - 1].iter().enumerate() {
        assert_eq!(fixture.show(key).await.result, Some(format!("\"task {n}\"")));
    }
    // The two that were in flight, and at most two for the rest.
    assert!(count_batches(&fixture.lead).await <= 4);
}

/// With the clock stopped, a batch lingers for as long as it has a reason to.
#[tokio::test]
async fn handlers_that_finish_one_at_a_time_fill_their_batches() {
    const TASKS: usize = 500;

    let env = TestEnv::shared();
    let client = env.session("worker").await.unwrap();
    let tasks = (0..TASKS).map(|_| NewTask::titled("Send"));
    client.create_tasks(tasks.collect()).await.unwrap();

    // The handlers take turns, as they do in Python's event loop.
    let turn = Arc::new(Mutex::new(()));
    // The first 50 finish together. Otherwise, the size of their batches would depend on how quickly Redis replies.
    let first = Arc::new(tokio::sync::Barrier::new(50));
    let started = std::sync::atomic::AtomicUsize::new(0);
    let worker = client.worker([]).concurrency(50).limit(TASKS as u64).run(move |_| {
        let (turn, first) = (Arc::clone(&turn), Arc::clone(&first));
        let is_first = started.fetch_add(1, std::sync::atomic::Ordering::Relaxed) < 50;
        async move {
            if is_first {
                first.wait().await;
            } else {
                let _turn = turn.lock().await;
                yield_to_slots().await;
            }
            Ok(())
        }
    });
    assert_eq!(without_timers(worker).await.unwrap().completed, TASKS as u64);

    // The first 50 tasks weren't handed out by a batch, so each of them may be sent alone.
    let batches = count_batches(&client).await;
    assert!(batches <= 50 + TASKS / 20, "{batches}");
}

#[tokio::test]
async fn lone_tasks_do_not_linger_for_a_slow_one() {
    let env = TestEnv::shared();
    let client = env.session("worker").await.unwrap();
    client.create_task("Slow").await.unwrap();

    let worker = client.worker([]).concurrency(SLOTS).run(async |task| {
        if task.title() == "Slow" {
            std::future::pending::<()>().await;
        }
        Ok(())
    });
    let one_by_one = async {
        for _ in 0..10 {
            let key = client.create_task("Quick").await.unwrap().key;
            while show_task(&client, &key).await.task.status != TaskStatus::Completed {}
        }
    };

    tokio::select! {
        summary = worker => panic!("the worker has ended: {summary:?}"),
        () = without_timers(one_by_one) => {}
    }
}

#[tokio::test]
async fn dropped_worker_records_completions_in_flight_and_releases_the_rest() {
    let fixture = Fixture::new().await;

    tokio::select! {
        summary = fixture.work(SLOTS) => panic!("the worker has ended: {summary:?}"),
        () = fixture.wait_until_slots_block() => {}
    }
    fixture.proxy.release_requests();

    wait::until_ok_async("the unsent tasks to be released", async || {
        let mut tasks = Vec::new();
        for key in &fixture.keys {
            let task = fixture.show(key).await.task;
            tasks.push((task.status, task.attempt));
        }

        tasks.sort_by_key(|(status, _)| *status == TaskStatus::Completed);
        if tasks[..SLOTS - 2] == [(TaskStatus::Pending, 0); SLOTS - 2]
            && tasks[SLOTS - 2..] == [(TaskStatus::Completed, 1); 2]
        {
            Ok(())
        } else {
            Err(tasks)
        }
    })
    .await;
}

#[tokio::test]
async fn worker_stops_when_evicted_with_completions_queued() {
    let fixture = Fixture::new().await;

    let evicting = async {
        fixture.wait_until_slots_block().await;
        let evict = EvictAgent {
            session: Some(fixture.agent.session_id().clone()),
            agent: None,
            reason: "it hangs".to_owned(),
            audit: "{}".to_owned(),
        };
        fixture
            .lead
            .connection()
            .run(&Actor::Human("grace".to_owned()), evict)
            .await
            .unwrap();
        fixture.proxy.release_requests();
    };
    let (summary, ()) = tokio::join!(fixture.work(SLOTS + 1), evicting);

    assert!(matches!(summary, Err(Error::Stale { .. })), "{summary:?}");
    for key in &fixture.keys {
        assert_eq!(fixture.show(key).await.task.status, TaskStatus::Pending);
    }
}

#[tokio::test]
async fn outcome_of_a_dropped_worker_is_refused_once_its_lock_is_revoked() {
    let server = RedisServer::start();
    let proxy = Arc::new(FaultProxy::start(server.port()));
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let lead = env.session("lead").await.unwrap();
    let session = env.session("worker").redis_url(proxy.url()).await.unwrap();

    let id = lead.create_task("Work").await.unwrap();
    let lock = session.lock_file("a").await.unwrap();
    let handler_proxy = Arc::clone(&proxy);
    let fenced = env
        .session("fenced")
        .on(session.connection().under(lock.number()))
        .await
        .unwrap();
    let worker = fenced.worker([]).limit(1).run(move |_| {
        handler_proxy.hold_requests(Requests::containing("task_turn"));
        async { Ok(()) }
    });
    tokio::select! {
        summary = worker => panic!("the outcome should be held: {summary:?}"),
        () = wait::until_async("a held request", async || proxy.held() > 0) => {}
    }

    let revoke = RevokeLock {
        number: None,
        path: lock.paths()[0].clone(),
        reason: "urgent".to_owned(),
        audit: "{}".to_owned(),
    };
    let person = Actor::Human("grace".to_owned());
    lead.connection().run(&person, revoke).await.unwrap();
    proxy.release_requests();
    fenced.close().await.unwrap();

    assert_eq!(lead.task(id.id()).await.unwrap().task.status, TaskStatus::Pending);
}
