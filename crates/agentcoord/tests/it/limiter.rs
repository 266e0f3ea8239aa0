//! The rate limiter's waits, which are skipped by advancing Tokio's clock.

use std::time::Duration;

use agentcoord::Error;
use agentcoord_testkit::wait;

use crate::test_env::TestEnv;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn pause_holds_up_a_caller_that_is_already_waiting() {
    let env = TestEnv::sqlite();
    let client = env.session("caller").ttl(HOUR * 1_000).await.unwrap();
    let limiter = client.limiter("model", HOUR).requests(1).burst(Duration::ZERO);
    limiter.take(0).await.unwrap();

    let sleeper = tokio::spawn(limiter.take(0).wait(HOUR * 2).into_future());
    wait::until_async("the second turn to be reserved", async || {
        let third = limiter.take(0).wait(Duration::ZERO).await;
        matches!(third, Err(Error::RateLimited { retry_after, .. }) if retry_after > HOUR)
    })
    .await;

    limiter.pause(HOUR * 10).await.unwrap();
    // Replies arrive in order, so the sleeper has had its own, and only needs a chance to fall asleep.
    tokio::task::yield_now().await;
    tokio::time::pause();
    tokio::time::advance(HOUR).await;
    tokio::time::resume();

    let outcome = wait::for_future("the sleeper to wake up", sleeper).await.unwrap();
    assert!(matches!(outcome, Err(Error::RateLimited { .. })), "{outcome:?}");
}
