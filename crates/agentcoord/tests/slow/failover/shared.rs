//! A namespace shared by many state directories. They all see the same state, and there's no failover.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::{Ballot, Decision};
use agentcoord::backend::{BackendChoice, Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::lock::{Acquire, AcquireLock, LockPath};
use agentcoord::core::task::{NewTask, TaskStatus};
use agentcoord::session::Standing;
use agentcoord::worker::WorkerSummary;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{task_titles, with_quick_failback};
use crate::support::log::Log;
use crate::support::test_env::TestEnv;

const EVE: &str = "human:eve";

async fn open_session(env: &TestEnv) -> Result<CoordinationClient, Error> {
    with_quick_failback(env.session("one"))
        .namespace("shop")
        .patience(Duration::from_millis(500))
        .await
}

/// Creates a task in a new session.
async fn create_task(env: &TestEnv, title: &str) {
    let client = open_session(env).await.unwrap();
    client.create_task(NewTask::titled(title)).await.unwrap();
    client.close().await.unwrap();
}

async fn list_titles(env: &TestEnv) -> Vec<String> {
    let client = open_session(env).await.unwrap();
    let found = task_titles(&client).await;
    client.close().await.unwrap();
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_shared_namespace_is_recreated_for_all_hosts() {
    let server = RedisServer::start();
    let here = TestEnv::shared_at(&server.url());
    let there = TestEnv::shared_at(&server.url());
    create_task(&here, "lost").await;
    create_task(&there, "lost, too").await;

    drop(server.command(&["FLUSHALL"]));
    create_task(&here, "first").await;
    create_task(&there, "second").await;
    assert_eq!(list_titles(&here).await, ["first", "second"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_namespace_switches_to_one_hosts_sqlite_and_back() {
    let server = RedisServer::start();
    let mut here = TestEnv::shared_at(&server.url());
    let there = TestEnv::shared_at(&server.url());
    create_task(&there, "before").await;

    let operator = open_session(&here).await.unwrap();
    let connection = operator.connection().clone();
    operator.close().await.unwrap();

    connection.switch(EngineKind::Sqlite, EVE).await.unwrap();
    let refused = open_session(&there).await;
    assert!(
        matches!(&refused, Err(Error::Unavailable { reason, .. }) if reason.contains("closed")),
        "{refused:?}"
    );

    here.backend = BackendChoice::Auto;
    create_task(&here, "meanwhile").await;

    connection.switch(EngineKind::Redis, EVE).await.unwrap();
    assert_eq!(list_titles(&there).await, ["before", "meanwhile"]);
    create_task(&there, "after").await;
    assert_eq!(list_titles(&here).await, ["after", "before", "meanwhile"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_overtaken_by_a_switch_continues_on_sqlite() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let here = TestEnv::shared_at(&proxy.url());
    let mut config = here.config();
    let connection = Connection::unopened(config.clone(), ProcessLifetime::LongRunning).unwrap();
    connection.begin_writing().await.unwrap();

    config.backend = BackendChoice::Auto;
    let late = Connection::unopened(config, ProcessLifetime::LongRunning).unwrap();

    proxy.hold_requests(Requests::all().times(1));
    let opening = tokio::spawn(async move { late.opened().await.map(|opened| opened.serving.engine) });
    assert!(proxy.wait_held(1, TEST_TIMEOUT));

    connection.switch(EngineKind::Sqlite, EVE).await.unwrap();
    proxy.release_requests();
    assert_eq!(opening.await.unwrap().unwrap(), EngineKind::Sqlite);
}

#[tokio::test]
async fn waits_outlast_an_outage_and_keep_their_place() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let here = TestEnv::shared_at(&proxy.url());
    let there = TestEnv::shared_at(&server.url());
    let mut log = Log::open();
    let agent = here
        .session("agent")
        .patience(Duration::from_millis(300))
        .ttl(TEST_TIMEOUT)
        .await
        .unwrap();
    let lead = there.session("lead").await.unwrap();
    let held = lead.lock_file("a").await.unwrap();
    let approval = agent.request_approval("deployment", "ship 2.0").await.unwrap();

    let waits = async {
        tokio::join!(
            agent.lock_file("a").wait(TEST_TIMEOUT).into_future(),
            agent.claim_task(["early"]).wait(TEST_TIMEOUT).into_future(),
            approval.decision_within(TEST_TIMEOUT),
            agent
                .connection()
                .inbox("agent:agent", 10, Some(Instant::now() + TEST_TIMEOUT)),
        )
    };

    let outage = async {
        let store = lead.store().await.unwrap();
        wait::until_async("a lock waiter", async || {
            store.state().await.unwrap().counts.lock_waiters > 0
        })
        .await;
        wait::until_async("a waiting claim", async || {
            store.state().await.unwrap().counts.task_waiters > 0
        })
        .await;

        proxy.refuse();
        let refused = agent.lock_file("b").await;
        assert!(
            matches!(refused, Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. })),
            "{refused:?}"
        );

        let late = async {
            tokio::join!(
                agent.lock_file("b").wait(TEST_TIMEOUT).into_future(),
                agent.claim_task(["late"]).wait(TEST_TIMEOUT).into_future()
            )
        };
        let recovery = async {
            for _ in 0..5 {
                log.wait_for_line("still waiting").await;
            }

            proxy.heal();
            held.release().await.unwrap();
            for tag in ["early", "late"] {
                lead.create_task(NewTask::titled(tag).tag(tag)).await.unwrap();
            }

            let request = lead.approval(approval.id()).look().await.unwrap();
            lead.connection()
                .vote("ada", &request, Ballot::approve())
                .await
                .unwrap();
            lead.post_thread("hello", "agent").to("@agent").await.unwrap();
        };
        tokio::join!(late, recovery).0
    };

    let ((lock, task, decision, inbox), (late_lock, late_task)) = tokio::join!(waits, outage);
    assert_eq!(lock.unwrap().paths()[0].as_str(), "a");
    assert_eq!(late_lock.unwrap().paths()[0].as_str(), "b");
    assert_eq!(
        [task, late_task].map(|task| task.unwrap().unwrap().title().to_owned()),
        ["early", "late"]
    );
    assert_eq!(decision.unwrap(), Decision::Approved);
    assert_eq!(inbox.unwrap().items.len(), 1);
}

#[tokio::test]
async fn worker_whose_session_was_in_doubt_records_its_result() {
    let server = RedisServer::start();
    let proxy = Arc::new(FaultProxy::start(server.port()));
    let env = TestEnv::shared_at(&server.url());
    // Heartbeats keep arriving even though their responses are lost, so the backend keeps the session alive.
    let agent = env
        .session("agent")
        .redis_url(proxy.url())
        .patience(Duration::from_millis(100));
    let agent = agent.ttl(Duration::from_secs(5)).await.unwrap();
    let key = agent.create_task(NewTask::titled("long")).await.unwrap().key;

    let client = agent.clone();
    let handler_proxy = Arc::clone(&proxy);
    let worker = agent.worker([]).limit(1).run(move |task| {
        let client = client.clone();
        let handler_proxy = Arc::clone(&handler_proxy);
        async move {
            let lock = task.lock_file("a").await?;
            let Acquire::Granted(grant) = client.run(AcquireLock::new(vec![LockPath::parse("b")?])).await? else {
                panic!("the lock is free");
            };

            handler_proxy.cut_replies(Requests::containing("agent_heartbeat"));
            lock.lost().await;
            assert_eq!(client.standing_of(&grant, Standing::Live).await, Standing::InDoubt);
            assert!(!client.is_lost(), "the backend hasn't ended the session");

            handler_proxy.heal();
            assert_eq!(client.standing_of(&grant, Standing::InDoubt).await, Standing::Live);
            lock.release().await?;
            Ok("done")
        }
    });

    assert_eq!(
        worker.await.unwrap(),
        WorkerSummary {
            completed: 1,
            ..WorkerSummary::default()
        }
    );

    let store = agent.store().await.unwrap();
    let detail = store.tasks().show(&IdPrefix::parse("id", &key).unwrap()).await.unwrap();
    assert_eq!(detail.result.as_deref(), Some("\"done\""));
    agent.close().await.unwrap();
}

#[tokio::test]
async fn worker_stopped_during_an_outage_records_its_result_afterwards() {
    let server = RedisServer::start();
    let proxy = Arc::new(FaultProxy::start(server.port()));
    let env = TestEnv::shared_at(&server.url());
    let mut log = Log::open();
    let agent = env
        .session("agent")
        .redis_url(proxy.url())
        .patience(Duration::from_millis(300))
        .ttl(TEST_TIMEOUT);
    let agent = agent.await.unwrap();
    let key = agent.create_task(NewTask::titled("done")).await.unwrap().key;

    let (stop, stopped) = oneshot::channel::<()>();
    let handler_proxy = Arc::clone(&proxy);
    let worker = agent
        .worker([])
        .until(async { drop(stopped.await) })
        .grace(Duration::ZERO)
        .run(move |_| {
            handler_proxy.refuse();
            async { Ok(()) }
        });

    let stopping = async {
        log.wait_for_line("still waiting").await;
        stop.send(()).unwrap();
    };
    let (summary, ()) = tokio::join!(worker, stopping);
    assert_eq!(summary.unwrap(), WorkerSummary::default());

    proxy.heal();
    // A new lock request first waits for every dropped request to be settled.
    let lock = agent.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();
    lock.release().await.unwrap();

    let store = agent.store().await.unwrap();
    let task = store.tasks().find(&IdPrefix::parse("id", &key).unwrap()).await.unwrap();
    assert_eq!(task.status, TaskStatus::Completed);
}
