//! A call that a program has started and then left alone holds up no other.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::limits;
use agentcoord_testkit::wait;
use futures_util::FutureExt;

use crate::support::test_env::TestEnv;

on_both_backends!(
    first_calls_of_a_connection,
    more_writes_than_there_are_request_numbers,
    large_results,
);

/// Polls a call a few times, so that it gets that far, and returns it.
async fn leave_alone<F: Future>(call: F, polls: usize) -> impl Future {
    let mut call = Box::pin(call.fuse());
    for _ in 0..polls {
        drop(tokio::task::unconstrained(&mut call).now_or_never());
        tokio::task::yield_now().await;
    }
    call
}

async fn first_calls_of_a_connection(env: &TestEnv) {
    let _creator = env.session("creator").await.unwrap();
    for polls in 1..40 {
        let connection = Connection::unopened(env.config(), ProcessLifetime::LongRunning).unwrap();
        let use_it = async || {
            connection.begin_writing().await?;
            connection.store().await?.now().await
        };
        let _left = leave_alone(use_it(), polls).await;
        wait::for_future("the second call", use_it()).await.unwrap();
    }
}

async fn more_writes_than_there_are_request_numbers(env: &TestEnv) {
    let agent = env.session("writer").await.unwrap();
    let mut left = Vec::new();
    for _ in 0..2 * limits::REPLAY_WINDOW {
        left.push(leave_alone(agent.create_task("one of many"), 1).await);
    }
    wait::for_future("one more", agent.create_task("last")).await.unwrap();
}

async fn large_results(env: &TestEnv) {
    let agent = env.session("writer").await.unwrap();
    agent.create_task("job").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();

    let (ended, has_ended) = tokio::sync::oneshot::channel();
    let large = || "x".repeat(2 * limits::BLOB_BYTES);
    let mut saving = Box::pin(task.step("first", async || ended.send(()).map(|()| large()).or(Err("gone"))));
    tokio::select! {
        biased;
        _ = has_ended => {}
        _ = &mut saving => {}
    }

    let second = task.step("second", async || Ok::<_, &str>(large()));
    wait::for_future("the second step", second).await.unwrap();
}
