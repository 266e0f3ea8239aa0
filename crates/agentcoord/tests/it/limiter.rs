//! The rate limiter's waits. Quotas are so small that only a refund can end one.

use std::future::IntoFuture;
use std::time::{Duration, Instant};

use agentcoord::core::ids::{Csn, IdPrefix};
use agentcoord::core::limiter::{AdmitCalls, WaitingCall};
use agentcoord::flow::Limiter;
use agentcoord::{CoordinationClient, Error, Failure, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use futures_util::future::try_join_all;
use futures_util::poll;

use crate::support::cloning;
use crate::support::test_env::TestEnv;

const HOUR: Duration = Duration::from_secs(3_600);

on_both_backends!(
    a_pause_holds_up_a_caller_that_is_already_waiting,
    a_refund_in_another_session_reaches_a_waiting_caller,
    callers_that_fit_in_the_burst_need_not_wait,
    dropped_callers_cost_nothing_and_are_forgotten,
    callers_that_are_not_polled_hold_nobody_up,
    waiting_is_added_to_a_handlers_lease_once,
    short_waits_add_up,
);

/// Returns a limiter that earns one token an hour.
pub(crate) fn limit_tokens(client: &CoordinationClient) -> Limiter {
    client.limiter("model", HOUR * 100).tokens(100).burst(Duration::ZERO)
}

/// Waits until a caller that can't wait would be behind another one.
pub(crate) async fn wait_for_oldest_caller(client: &CoordinationClient) {
    let probe = AdmitCalls::new("model", "probe", vec![WaitingCall::default()]);
    wait::until_async("the limiter to remember a caller", async || {
        client.run(probe.clone()).await.unwrap().is_behind
    })
    .await;
}

async fn a_pause_holds_up_a_caller_that_is_already_waiting(env: &TestEnv) {
    let client = env.session("caller").await.unwrap();
    let limiter = limit_tokens(&client);
    limiter.take(1).await.unwrap();

    let waiter = tokio::spawn(limiter.take(1).wait(HOUR * 2).into_future());
    wait_for_oldest_caller(&client).await;
    limiter.pause(HOUR * 10).await.unwrap();

    let outcome = wait::for_future("the caller to be refused", waiter).await.unwrap();
    assert!(matches!(outcome, Err(Error::RateLimited { retry_after, .. }) if retry_after > HOUR * 9));
}

async fn a_refund_in_another_session_reaches_a_waiting_caller(env: &TestEnv) {
    let amber = env.session("amber").await.unwrap();
    let basil = env.session("basil").await.unwrap();
    let mut call = limit_tokens(&amber).take(10).await.unwrap();

    let waiter = tokio::spawn(limit_tokens(&basil).take(10).into_future());
    wait_for_oldest_caller(&amber).await;
    call.used(0).await;

    wait::for_future("the caller's turn", waiter).await.unwrap().unwrap();
}

async fn callers_that_fit_in_the_burst_need_not_wait(env: &TestEnv) {
    let client = env.session("caller").await.unwrap();
    let limiter = client.limiter("model", HOUR * 200).requests(200).burst(HOUR * 200);
    let take = || limiter.take(0).wait(Duration::ZERO).into_future();

    try_join_all((0..200).map(|_| take())).await.unwrap();

    assert!(matches!(take().await, Err(Error::RateLimited { .. })));
}

async fn dropped_callers_cost_nothing_and_are_forgotten(env: &TestEnv) {
    let client = env.session("caller").await.unwrap();
    let limiter = limit_tokens(&client);
    limiter.take(1).await.unwrap();

    let mut callers = Box::pin(try_join_all((0..30).map(|_| limiter.take(1).into_future())));
    assert!(poll!(&mut callers).is_pending());
    wait_for_oldest_caller(&client).await;
    drop(callers);

    // The limiter would also forget them after two seconds, but without a write.
    let store = client.store().await.unwrap();
    wait::until_async("the line to leave", async || {
        let events = store.events(Csn(0), 1_000).await.unwrap();
        let last = events.iter().rfind(|event| event.verb == "limiter/admit").unwrap();
        let mut records = last.images.iter().map(|image| String::from_utf8_lossy(&image.record));
        records.any(|record| record.contains(r#""oldest_line":"""#))
    })
    .await;

    let next = limiter.take(0).wait(Duration::ZERO).await;
    assert!(matches!(next, Err(Error::RateLimited { retry_after, .. }) if retry_after <= HOUR));
}

async fn callers_that_are_not_polled_hold_nobody_up(env: &TestEnv) {
    let client = env.session("caller").await.unwrap();
    let limiter = limit_tokens(&client);
    let mut first = limiter.take(10).await.unwrap();

    let mut neglected = limiter.take(10).into_future();
    assert!(poll!(&mut neglected).is_pending());
    first.used(0).await;
    let mut second = wait::for_future("a later caller's turn", limiter.take(10).into_future())
        .await
        .unwrap();

    // Its own turn has lapsed, so it can't start along with that call.
    assert!(poll!(&mut neglected).is_pending());
    second.used(0).await;
    wait::for_future("its next turn", neglected).await.unwrap();
}

async fn waiting_is_added_to_a_handlers_lease_once(env: &TestEnv) {
    let client = env.session("worker").await.unwrap();
    let limiter = limit_tokens(&client);
    let mut call = limiter.take(10).await.unwrap();
    let key = client.create_task(NewTask::titled("Ask many times")).await.unwrap().key;

    let started = Instant::now();
    let working = client.worker([]).lease(HOUR).run(move |_| {
        let takes = try_join_all((0..20).map(|_| limiter.take(0).into_future()));
        async move {
            takes.await?;
            std::future::pending::<Result<(), Failure>>().await
        }
    });
    let working = tokio::spawn(working);

    let store = client.store().await.unwrap();
    let read_addition = async || {
        let task = store
            .tasks()
            .show(&IdPrefix::parse("id", &key).unwrap())
            .await
            .unwrap()
            .task;
        let lease = task
            .deadline_at
            .zip(task.claimed_at)
            .map(|(until, since)| until - since);
        Duration::from_millis(lease.unwrap_or(0)).saturating_sub(HOUR)
    };
    wait::until_async("the wait to count", async || {
        read_addition().await >= Duration::from_millis(90)
    })
    .await;

    // The rest is added when the wait ends.
    tokio::time::sleep(Duration::from_secs(1)).await;
    call.used(0).await;
    wait::until_async("the rest to count", async || {
        read_addition().await >= Duration::from_secs(1)
    })
    .await;
    assert!(read_addition().await <= started.elapsed() + Duration::from_millis(100));
    working.abort();
}

async fn short_waits_add_up(env: &TestEnv) {
    let client = env.session("worker").await.unwrap();
    let limiter = client.limiter("model", Duration::from_secs(1)).requests(40);
    let key = client.create_task("Ask many times").await.unwrap().key;

    let (report, mut reports) = tokio::sync::mpsc::channel(1);
    let working = tokio::spawn(client.worker([]).lease(HOUR).run(cloning(async move |_| {
        let started = Instant::now();
        for _ in 0..40 {
            limiter.take(0).await?;
        }
        report.send(started.elapsed()).await?;
        std::future::pending::<anyhow::Result<()>>().await
    })));

    let waited = reports.recv().await.unwrap();
    wait::until_async("the waits to count", async || {
        let task = client.task(&key).await.unwrap().task;
        let lease = task.deadline_at.unwrap() - task.claimed_at.unwrap();
        Duration::from_millis(lease) >= HOUR + waited * 3 / 4
    })
    .await;
    working.abort();
}

#[tokio::test]
async fn an_outage_only_fails_the_callers_whose_time_runs_out() {
    let mut server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let client = env.session("caller").ttl(HOUR).await.unwrap();
    let limiter = limit_tokens(&client);
    let mut call = limiter.take(10).await.unwrap();

    let patient = tokio::spawn(limiter.take(10).into_future());
    wait_for_oldest_caller(&client).await;
    server.kill9();
    let hurried = limiter.take(10).wait(Duration::ZERO).await;
    assert!(matches!(hurried, Err(Error::Unavailable { .. })), "{hurried:?}");

    server.restart();
    wait_for_oldest_caller(&client).await;
    call.used(0).await;
    wait::for_future("the other caller's turn", patient)
        .await
        .unwrap()
        .unwrap();
}
