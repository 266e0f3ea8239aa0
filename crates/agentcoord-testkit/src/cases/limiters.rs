//! Rate limiters. Prices and delays here are in milliseconds, and the burst is one second.

use agentcoord_core::limiter::{AdjustQuota, TakeQuota};

use crate::actor::{Scene, TestClient};

fn price_call(requests: u64, tokens: u64) -> TakeQuota {
    let mut request = TakeQuota::new("model");
    request.requests = requests * 1_000;
    request.tokens = tokens * 1_000;
    request.burst = 1_000_000;
    request
}

async fn take(client: &TestClient, requests: u64, tokens: u64) -> u64 {
    client.run(price_call(requests, tokens)).await.expect("valid").delay
}

async fn adjust(client: &TestClient, tokens: i64, pause: u64) -> u64 {
    let mut request = AdjustQuota::new("model");
    request.tokens = tokens * 1_000;
    request.pause = pause;
    client.run(request).await.expect("valid").paused_for
}

/// Checks that callers share one rate, and that idle time only saves up one burst.
pub async fn calls_are_spaced_by_their_price_after_a_burst(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;

    for _ in 0..2 {
        for (client, delay) in [(&ada, 0), (&bob, 0), (&ada, 500), (&bob, 1_000)] {
            assert_eq!(take(client, 500, 0).await, delay);
        }
        assert_eq!(ada.run(TakeQuota::new("other")).await.expect("valid").delay, 0);
        scene.advance(5_000).await;
    }
}

/// Checks that an unused quota delays nobody.
pub async fn a_call_larger_than_the_burst_goes_first_and_pays_later(scene: Scene) {
    let ada = scene.agent("ada").await;

    assert_eq!(take(&ada, 10, 8_000).await, 0);
    assert_eq!(take(&ada, 10, 8_000).await, 8_000);
    assert_eq!(take(&ada, 10, 100).await, 15_100);
}

/// Checks that the small calls behind a large one don't all start at once.
pub async fn calls_that_waited_for_tokens_stay_within_the_requests(scene: Scene) {
    let ada = scene.agent("ada").await;
    take(&ada, 1_000, 11_000).await;

    for delay in [10_001, 11_001, 12_001] {
        assert_eq!(take(&ada, 1_000, 1).await, delay);
    }
}

/// Checks that a refused caller learns the delay, and doesn't add to it.
pub async fn a_call_that_cannot_wait_is_not_charged(scene: Scene) {
    let ada = scene.agent("ada").await;
    take(&ada, 2_000, 0).await;

    for (wait, is_reserved) in [(0, false), (1_999, false), (2_000, true)] {
        let mut request = price_call(2_000, 0);
        request.wait = wait;
        let taken = ada.run(request).await.expect("valid");
        assert_eq!((taken.is_reserved, taken.delay), (is_reserved, 2_000));
    }
}

/// Checks refunds and extra charges.
pub async fn corrections_move_later_calls_but_leave_no_credit(scene: Scene) {
    let ada = scene.agent("ada").await;
    adjust(&ada, -60_000, 0).await;
    take(&ada, 0, 5_000).await;

    adjust(&ada, -3_000, 0).await;
    assert_eq!(take(&ada, 0, 1_000).await, 2_000);
    adjust(&ada, 4_000, 0).await;
    assert_eq!(take(&ada, 0, 1_000).await, 7_000);
}

/// Checks that pauses don't add up or get shortened, and that calls are still spaced afterward.
pub async fn the_longest_pause_holds_despite_refunds(scene: Scene) {
    let ada = scene.agent("ada").await;
    adjust(&ada, 0, 5_000).await;
    assert_eq!(adjust(&ada, -60_000, 2_000).await, 5_000);

    assert_eq!(take(&ada, 1_000, 0).await, 5_000);
    assert_eq!(take(&ada, 1_000, 0).await, 6_000);

    for (step, is_paused) in [(4_999, true), (1, false)] {
        scene.advance(step).await;
        assert_eq!(
            scene.store().is_limiter_paused("model").await.expect("readable"),
            is_paused
        );
    }
}
