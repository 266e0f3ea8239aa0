//! Outages that only some processes see. They all end up on the same backend, without flapping.

use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::task::{NewTask, TaskStatus};
use agentcoord::session::SessionBuilder;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::{
    DETECTION, RETURN_AFTER, active_backend, task_titles, wait_for_backend, wait_until_voided, with_quick_failback,
};
use crate::support::find_task;
use crate::support::test_env::TestEnv;

/// Starts a client that reaches Redis directly, and one that reaches it through a proxy.
async fn setup() -> (RedisServer, FaultProxy, TestEnv, CoordinationClient, CoordinationClient) {
    setup_with(|builder| builder).await
}

async fn setup_with(
    configure: impl FnOnce(SessionBuilder) -> SessionBuilder,
) -> (RedisServer, FaultProxy, TestEnv, CoordinationClient, CoordinationClient) {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&server.url());

    // The first client is the leader, which would start the failback.
    let direct = with_quick_failback(env.session("direct")).await.unwrap();
    let proxied = configure(with_quick_failback(env.session("far")).redis_url(proxy.url()))
        .await
        .unwrap();
    (server, proxy, env, direct, proxied)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn process_that_cannot_reach_redis_fails_the_whole_host_over() {
    let (_server, proxy, _env, direct, proxied) = setup().await;
    let lock = direct.lock_file("a").await.unwrap();

    proxy.refuse();
    let refused = proxied.lock_file("a").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    assert_eq!(active_backend(&direct).await, EngineKind::Sqlite);

    // Every other process can reach Redis, but the one that reported the outage hasn't confirmed a recovery.
    tokio::time::sleep(2 * RETURN_AFTER).await;
    let condition = direct.connection().condition().await.unwrap().unwrap();
    assert_eq!((condition.engine.word(), condition.degraded), ("sqlite", true));
    assert_eq!(condition.reported_by, Some(format!("process {}", std::process::id())));

    lock.release().await.unwrap();
    proxied.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_whose_response_is_lost_is_retried_and_applied_once() {
    let (_server, proxy, _env, direct, proxied) = setup().await;

    for number in 0..5 {
        proxy.cut_replies(Requests::containing("task_create").times(1));
        proxied.create_task(NewTask::titled(format!("{number}"))).await.unwrap();
    }

    assert!(proxy.cuts() >= 5, "responses were lost");
    assert_eq!(task_titles(&direct).await, ["0", "1", "2", "3", "4"]);
    assert_eq!(
        active_backend(&proxied).await,
        EngineKind::Redis,
        "a lost response isn't an outage"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broken_connection_does_not_cause_a_failover() {
    let (_server, proxy, _env, direct, proxied) = setup().await;

    for number in 0..5 {
        proxy.cut_requests(Requests::containing("task_create").times(1));
        proxied.create_task(NewTask::titled(format!("{number}"))).await.unwrap();
        proxy.reset();
    }

    proxy.slice_bytes(500);
    proxied.create_task(NewTask::titled("5")).await.unwrap();

    assert_eq!(task_titles(&direct).await, ["0", "1", "2", "3", "4", "5"]);
    let condition = proxied.connection().condition().await.unwrap().unwrap();
    assert_eq!(condition.engine.word(), "redis", "{condition:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_lost_with_redis_is_recovered_from_sqlite() {
    let (mut server, proxy, _env, direct, proxied) = setup().await;

    // Redis executes the request, the response is lost, and then the server is killed. The request is journaled because
    // the other client has read its effect.
    proxy.cut_replies(Requests::containing("task_create").times(1));
    let request = tokio::spawn(async move {
        let created = proxied.create_task(NewTask::titled("once")).await;
        (proxied, created)
    });
    assert!(proxy.wait_cuts(1, TEST_TIMEOUT));
    wait::until_async("the task to be stored", async || !task_titles(&direct).await.is_empty()).await;
    server.kill9();

    let (proxied, created) = request.await.unwrap();
    created.unwrap();
    wait_for_backend(&proxied, EngineKind::Sqlite).await;
    assert_eq!(task_titles(&proxied).await, ["once"]);

    server.restart_empty();
    wait_for_backend(&direct, EngineKind::Redis).await;
    assert_eq!(task_titles(&direct).await, ["once"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn black_hole_causes_a_failover_after_the_detection_window() {
    let (_server, proxy, _env, direct, proxied) = setup_with(|builder| builder.detection(DETECTION)).await;

    proxy.half_open();
    proxied.create_task(NewTask::titled("x")).await.unwrap();
    assert_eq!(active_backend(&direct).await, EngineKind::Sqlite);

    proxy.heal();
    wait_for_backend(&direct, EngineKind::Redis).await;
    assert_eq!(task_titles(&direct).await, ["x"]);
}

/// Waits until the replica is complete.
async fn wait_for_replica(client: &CoordinationClient) {
    let replica = async || client.connection().condition().await.unwrap().unwrap().replica.unwrap();
    wait::until_async("a complete replica", async || {
        let (known, replica) = replica().await;
        replica >= known
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_request_is_voided_and_does_not_pin_the_journal() {
    const DESCRIPTION_BYTES: usize = 64 << 10;
    const TASKS: usize = 60;

    let (_server, proxy, _env, direct, proxied) = setup().await;
    let since = direct.store().await.unwrap().state().await.unwrap().csn;

    proxy.hold_requests(Requests::containing("given up"));
    tokio::select! {
        created = proxied.create_task(NewTask::titled("given up")) => panic!("{created:?}"),
        () = wait::until_async("a held request", async || proxy.held() > 0) => {}
    }
    wait_until_voided(&direct, since, proxied.connection().client().as_str()).await;

    let held = proxy.held();
    proxy.release_requests();
    assert!(proxy.wait_delivered(held, TEST_TIMEOUT));

    for number in 0..TASKS {
        let mut task = NewTask::titled(format!("{number}"));
        task.description = Some("x".repeat(DESCRIPTION_BYTES));
        proxied.create_task(task).await.unwrap();
        if number % 10 == 0 {
            wait_for_replica(&proxied).await;
        }
    }

    assert_eq!(
        task_titles(&direct).await.len(),
        TASKS,
        "the voided request had no effect"
    );
    let condition = proxied.connection().condition().await.unwrap().unwrap();
    assert_eq!(condition.engine.word(), "redis");
    let total_bytes = (TASKS * DESCRIPTION_BYTES) as u64;
    assert!(
        condition.journal_bytes < total_bytes / 2,
        "{} of {total_bytes} bytes",
        condition.journal_bytes
    );
}

/// Restricts a client to Redis, and makes it wait for Redis as long as the test lasts.
fn only_redis(builder: SessionBuilder) -> SessionBuilder {
    builder
        .backend(BackendChoice::Redis)
        .detection(Duration::from_secs(60))
        .patience(Duration::from_secs(60))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_doubt_request_stays_unknown_after_later_failures() {
    let (_server, proxy, _env, direct, proxied) = setup_with(only_redis).await;

    proxy.cut_replies(Requests::containing("lock_acquire"));
    let request = tokio::spawn(async move {
        let lock = proxied.lock_file("a").await;
        (proxied, lock)
    });
    assert!(proxy.wait_cuts(1, TEST_TIMEOUT));

    direct
        .connection()
        .switch(EngineKind::Sqlite, "human:eve")
        .await
        .unwrap();

    let (_far, lock) = request.await.unwrap();
    assert!(matches!(lock, Err(Error::OutcomeUnknown { .. })), "{lock:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_doubt_claim_is_withdrawn_when_redis_is_back() {
    let (_server, proxy, _env, direct, proxied) = setup_with(only_redis).await;
    let id = proxied.create_task(NewTask::titled("Work")).await.unwrap().key;

    proxy.cut_replies(Requests::containing("task_claim"));
    let claimer = proxied.clone();
    let request = tokio::spawn(async move { claimer.claim_task([]).await.map(drop) });
    assert!(proxy.wait_cuts(1, TEST_TIMEOUT));

    direct
        .connection()
        .switch(EngineKind::Sqlite, "human:eve")
        .await
        .unwrap();
    let claimed = request.await.unwrap();
    assert!(matches!(claimed, Err(Error::OutcomeUnknown { .. })), "{claimed:?}");

    proxy.heal();
    direct
        .connection()
        .switch(EngineKind::Redis, "human:eve")
        .await
        .unwrap();

    let task = wait::until_ok_async("the claim to be withdrawn", async || {
        let task = find_task(&direct, &id).await;
        if task.status == TaskStatus::Pending {
            Ok(task)
        } else {
            Err(task.status)
        }
    })
    .await;
    assert_eq!(
        (task.attempt, task.crashes),
        (0, 0),
        "withdrawn, and not lost with its session"
    );
}
