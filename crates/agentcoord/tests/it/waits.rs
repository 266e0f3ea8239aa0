//! Waits run alongside a client's other requests, and are cleaned up when they're dropped.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::limits::REPLAY_WINDOW;
use agentcoord::core::lock::FileLocks;
use agentcoord::core::task::{CreateTasks, NewTask, TaskStatus};
use agentcoord::internal::lock_path;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use tokio::task::JoinSet;

use crate::support::test_env::TestEnv;
use crate::support::{ENDLESS_TTL, without_timers};

on_both_backends!(
    long_wait_does_not_block_other_requests,
    client_can_have_more_waits_than_the_replay_window,
    wait_dropped_after_many_requests_is_withdrawn,
);

/// Panics if `work` hangs.
async fn with_timeout<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT, work).await.expect("should not hang")
}

/// Sends more requests than the backend's replay window holds.
async fn overflow_replay_window(client: &CoordinationClient) {
    for number in 0..2 * REPLAY_WINDOW + 100 {
        client.working_on(number.to_string()).await.unwrap();
    }
}

async fn create_tasks(client: &CoordinationClient, tasks: usize) -> Vec<String> {
    let mut keys = Vec::new();
    for _ in 0..tasks {
        let created = client.run(CreateTasks::new(vec![NewTask::titled("t")])).await.unwrap();
        keys.extend(created.items.into_iter().map(|task| task.key));
    }
    keys
}

async fn long_wait_does_not_block_other_requests(env: &TestEnv) {
    let holder = env.session("holder").await.unwrap();
    let agent = env.session("agent").await.unwrap();
    let held = holder.lock_file("a").await.unwrap();

    let others = async {
        overflow_replay_window(&agent).await;
        create_tasks(&agent, 1).await;
        held.release().await.unwrap();
    };
    let waits = async {
        tokio::join!(
            agent.claim_task([]).wait(TEST_TIMEOUT).into_future(),
            agent.lock_file("a").wait(TEST_TIMEOUT).into_future()
        )
    };
    let ((task, lock), ()) = with_timeout(async { tokio::join!(waits, others) }).await;

    task.unwrap().unwrap().complete(()).await.unwrap();
    lock.unwrap().release().await.unwrap();

    with_timeout(agent.close()).await.unwrap();
    holder.close().await.unwrap();
}

async fn client_can_have_more_waits_than_the_replay_window(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let agent = Arc::new(env.session("agent").await.unwrap());
    let waits = usize::try_from(REPLAY_WINDOW).unwrap() + 50;

    let mut claims = JoinSet::new();
    for _ in 0..waits {
        let agent = Arc::clone(&agent);
        claims.spawn(async move {
            let task = agent.claim_task([]).wait(TEST_TIMEOUT).await.unwrap().unwrap();
            task.complete(()).await
        });
    }

    with_timeout(async {
        create_tasks(&lead, waits).await;
        for completed in claims.join_all().await {
            completed.unwrap();
        }
    })
    .await;

    with_timeout(Arc::into_inner(agent).unwrap().close()).await.unwrap();
    lead.close().await.unwrap();
}

async fn wait_dropped_after_many_requests_is_withdrawn(env: &TestEnv) {
    let holder = env.session("holder").await.unwrap();
    let agent = env.session("agent").await.unwrap();
    let held = holder.lock_file("a").await.unwrap();

    with_timeout(async {
        tokio::select! {
            _ = agent.claim_task([]).wait(TEST_TIMEOUT).into_future() => panic!("there is no task"),
            _ = agent.lock_file("a").wait(TEST_TIMEOUT).into_future() => panic!("the lock is held"),
            () = overflow_replay_window(&agent) => {}
        }
        // A new lock request first waits for every dropped request to be withdrawn.
        agent.lock_file("b").await.unwrap().release().await.unwrap();
    })
    .await;

    let root = env.dir.path().canonicalize().unwrap();
    let path = lock_path(&root, &root, "a").unwrap();
    let store = holder.store().await.unwrap();
    assert!(store.at(&path).await.unwrap().waiters.is_empty());

    let key = create_tasks(&holder, 1).await.remove(0);
    let task = store.tasks().find(&IdPrefix::parse("id", &key).unwrap()).await.unwrap();
    assert_eq!(task.status, TaskStatus::Pending);

    held.release().await.unwrap();
    with_timeout(agent.close()).await.unwrap();
    holder.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_dropped_during_an_outage_is_withdrawn_after_it() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::shared_at(&server.url()).patient();
    let direct = env.session("near").await.unwrap();
    let proxied = env
        .session("far")
        .redis_url(proxy.url())
        .ttl(ENDLESS_TTL)
        .patience(Duration::from_millis(100))
        .await
        .unwrap();
    let lock = proxied.lock_file("a").await.unwrap();

    proxy.refuse();
    drop(lock);
    for _ in 0..3 {
        let refused = with_timeout(proxied.lock_file("b").into_future()).await;
        assert!(matches!(refused, Err(Error::Unavailable { .. })), "{refused:?}");
    }

    proxy.heal();
    // This wait is much shorter than the proxied session's TTL.
    let lock = direct.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();
    lock.release().await.unwrap();
    let lock = with_timeout(proxied.lock_file("b").into_future()).await.unwrap();
    lock.release().await.unwrap();

    with_timeout(proxied.close()).await.unwrap();
    direct.close().await.unwrap();
}

#[tokio::test]
async fn task_created_while_subscribing_is_claimed_immediately() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let lead = env.session("lead").await.unwrap();
    let agent = Arc::new(env.session("agent").redis_url(proxy.url()).await.unwrap());
    let claim = |tag: &'static str| {
        let agent = Arc::clone(&agent);
        tokio::spawn(async move { agent.claim_task([tag]).wait(TEST_TIMEOUT).await })
    };

    proxy.hold_requests(Requests::naming("SUBSCRIBE"));
    let _other = claim("other");
    wait::until_async("the proxy to hold a request", async || {
        proxy.wait_held(1, Duration::ZERO)
    })
    .await;
    let claimed = claim("t");
    wait::until_async("two waiting claims", async || {
        lead.store().await.unwrap().state().await.unwrap().counts.task_waiters >= 2
    })
    .await;

    let task = NewTask::titled("t").tag("t");
    lead.create_task(task).await.unwrap();
    proxy.release_requests();

    let claimed = without_timers(claimed).await;
    claimed.unwrap().unwrap().unwrap().complete(()).await.unwrap();
}
