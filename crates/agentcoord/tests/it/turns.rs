//! Ends of tasks that the slots of a worker send together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use agentcoord::core::agent::EvictAgent;
use agentcoord::core::ids::{Csn, IdPrefix};
use agentcoord::core::op::{Actor, Verb};
use agentcoord::core::store::Backend;
use agentcoord::core::task::{TaskDetail, TaskStatus, TurnTasks};
use agentcoord::{CoordinationClient, Error, NewTask, Result, WorkerSummary};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use tokio::sync::Barrier;

use crate::place::Place;

const SLOTS: usize = 6;

/// An agent behind a network that holds its turns, and another one beside it.
struct Stage {
    _server: RedisServer,
    _place: Place,
    proxy: Arc<FaultProxy>,
    lead: CoordinationClient,
    agent: CoordinationClient,
    keys: Vec<String>,
    /// Handlers that have ended.
    ended: Arc<AtomicUsize>,
}

impl Stage {
    async fn new() -> Self {
        let server = RedisServer::start();
        let proxy = Arc::new(FaultProxy::start(server.port()));
        let place = Place::on(&server.url());
        let lead = place.session("lead").await.unwrap();
        let agent = place
            .session("worker")
            .redis_url(proxy.url())
            .patience(Duration::from_secs(60))
            .await
            .unwrap();
        let titles = (0..SLOTS).map(|n| NewTask::titled(format!("task {n}")));
        let created = lead.create_tasks(titles.collect()).await.unwrap();
        proxy.hold_requests(Requests::containing("task_turn"));
        let keys = created.into_iter().map(|task| task.key).collect();
        Self {
            _server: server,
            _place: place,
            proxy,
            lead,
            agent,
            keys,
            ended: Arc::default(),
        }
    }

    /// Works on all tasks at the same time, and ends after this many. The result of each is its title. Two turns with
    /// one end each are under way when the other ends come.
    fn work(&self, limit: usize) -> impl Future<Output = Result<WorkerSummary>> + use<> {
        let (ended, together) = (Arc::clone(&self.ended), Arc::new(Barrier::new(SLOTS)));
        let (proxy, places) = (Arc::clone(&self.proxy), Arc::new(AtomicUsize::new(0)));
        self.agent
            .worker([])
            .concurrency(SLOTS)
            .limit(limit as u64)
            .run(move |task| {
                let (ended, together) = (Arc::clone(&ended), Arc::clone(&together));
                let (proxy, place) = (Arc::clone(&proxy), places.fetch_add(1, Ordering::SeqCst));
                async move {
                    together.wait().await;
                    while place > 0 && proxy.held() == 0 || place > 1 && ended.load(Ordering::SeqCst) < 2 {
                        tokio::task::yield_now().await;
                    }
                    if place > 1 {
                        all_run().await;
                    }
                    ended.fetch_add(1, Ordering::SeqCst);
                    Ok(task.title().to_owned())
                }
            })
    }

    async fn show(&self, key: &str) -> TaskDetail {
        self.lead
            .store()
            .await
            .unwrap()
            .tasks()
            .show(&IdPrefix::parse("id", key).unwrap())
            .await
            .unwrap()
    }

    /// Returns the number of turns in the log.
    async fn turns(&self) -> usize {
        let events = self.lead.store().await.unwrap().events(Csn(0), 1_000).await.unwrap();
        events.iter().filter(|event| event.verb == TurnTasks::NAME).count()
    }

    /// Waits until all handlers have ended and their slots wait for the answers.
    async fn all_wait(&self) {
        while self.proxy.held() == 0 || self.ended.load(Ordering::SeqCst) < SLOTS {
            tokio::task::yield_now().await;
        }
        all_run().await;
    }
}

/// Lets each slot hand in the end of its task: this thread runs all slots in turn.
async fn all_run() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn ends_that_wait_go_together_and_each_has_its_own_answer() {
    let stage = Stage::new().await;
    let releasing = async {
        stage.all_wait().await;
        stage.lead.cancel_task(&stage.keys[SLOTS - 1], None).await.unwrap();
        stage.proxy.release_requests();
    };
    let (worked, ()) = tokio::join!(stage.work(SLOTS), releasing);
    assert_eq!(
        worked.unwrap(),
        WorkerSummary {
            completed: SLOTS as u64 - 1,
            lost: 1,
            ..WorkerSummary::default()
        }
    );
    for (n, key) in stage.keys[..SLOTS - 1].iter().enumerate() {
        assert_eq!(stage.show(key).await.result, Some(format!("\"task {n}\"")));
    }
    // The two that were under way, and at most two of the others.
    assert!(stage.turns().await <= 4);
}

#[tokio::test]
async fn dropped_worker_records_the_ends_that_are_under_way_and_puts_the_others_back() {
    let stage = Stage::new().await;
    tokio::select! {
        worked = stage.work(SLOTS) => panic!("the worker has ended: {worked:?}"),
        () = stage.all_wait() => {}
    }
    stage.proxy.release_requests();
    let give_up = Instant::now() + TEST_TIMEOUT;
    loop {
        let mut tasks = Vec::new();
        for key in &stage.keys {
            let task = stage.show(key).await.task;
            tasks.push((task.status, task.attempt));
        }
        tasks.sort_by_key(|(status, _)| *status == TaskStatus::Completed);
        if tasks[..SLOTS - 2] == [(TaskStatus::Pending, 0); SLOTS - 2]
            && tasks[SLOTS - 2..] == [(TaskStatus::Completed, 1); 2]
        {
            break;
        }
        assert!(Instant::now() < give_up, "{tasks:?}");
    }
}

#[tokio::test]
async fn worker_ends_when_its_session_ends_while_ends_wait() {
    let stage = Stage::new().await;
    let evicting = async {
        stage.all_wait().await;
        let session = Some(stage.agent.session_id().clone());
        let (reason, audit) = ("it hangs".to_owned(), "{}".to_owned());
        let evict = EvictAgent {
            session,
            agent: None,
            reason,
            audit,
        };
        stage
            .lead
            .connection()
            .run(&Actor::Human("grace".to_owned()), evict)
            .await
            .unwrap();
        stage.proxy.release_requests();
    };
    let (worked, ()) = tokio::join!(stage.work(SLOTS + 1), evicting);
    assert!(matches!(worked, Err(Error::Stale { .. })), "{worked:?}");
    for key in &stage.keys {
        assert_eq!(stage.show(key).await.task.status, TaskStatus::Pending);
    }
}
