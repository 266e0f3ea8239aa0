//! Rate limiters. Prices and delays here are in milliseconds, and the burst is one second.

use agentcoord_core::limiter::{AdjustQuota, AdmitCalls, CallsAdmitted, CorrectCharge, WaitingCall};
use agentcoord_core::limits;

use crate::actor::{Scene, TestClient};

async fn adjust(client: &TestClient, tokens: i64, pause: u64) -> u64 {
    let mut request = AdjustQuota::new("model");
    request.tokens = tokens * 1_000;
    request.pause = pause;
    client.run(request).await.expect("valid").paused_for
}

/// Describes a call that has just begun to wait, and never gives up.
fn new_call(requests: u64, tokens: u64) -> WaitingCall {
    let mut call = WaitingCall::default();
    call.requests = requests * 1_000;
    call.tokens = tokens * 1_000;
    call.burst = 1_000_000;
    call.wait = limits::DURATION;
    call
}

/// Describes a call whose request costs the whole burst.
fn old_call(waited: u64) -> WaitingCall {
    let mut call = new_call(1_000, 0);
    call.waited = waited;
    call
}

async fn ask(client: &TestClient, line: &str, calls: &[WaitingCall]) -> CallsAdmitted {
    let request = AdmitCalls::new("model", line, calls.to_vec());
    client.run(request).await.expect("valid")
}

/// Returns how many of several equal calls are admitted, and the next one's delay.
async fn admit(client: &TestClient, call: WaitingCall, count: usize) -> (usize, u64) {
    let reply = ask(client, "ada", &vec![call; count]).await;
    (reply.admitted, reply.delay)
}

async fn correct(client: &TestClient, tokens: i64) -> u64 {
    let request = CorrectCharge::new("model", tokens * 1_000);
    client.run(request).await.expect("valid").surplus / 1_000
}

/// Checks that asking costs nothing, that a refund frees a request, and that idle time only saves up one burst.
pub async fn calls_are_admitted_in_order_while_their_requests_fit(scene: Scene) {
    let ada = scene.agent("ada").await;

    for _ in 0..2 {
        assert_eq!(admit(&ada, new_call(400, 0), 5).await, (2, 200));
        let refused = ask(&ada, "ada", &[new_call(400, 0), new_call(1, 0)]).await;
        assert_eq!(
            (refused.admitted, refused.delay, refused.requests_ahead),
            (0, 200, 800_000)
        );

        let mut refund = CorrectCharge::new("model", 0);
        refund.unused_requests = 400_000;
        ada.run(refund).await.expect("valid");
        assert_eq!(admit(&ada, new_call(400, 0), 5).await, (1, 200));
        scene.advance(5_000).await;
    }
}

/// Checks that a long call and a short one wait for the same moment, which a correction moves.
pub async fn tokens_may_go_into_debt_and_then_hold_up_every_call(scene: Scene) {
    let ada = scene.agent("ada").await;
    assert_eq!(admit(&ada, new_call(0, 900), 1).await, (1, 0));
    assert_eq!(admit(&ada, new_call(0, 8_000), 2).await, (1, 7_900));
    assert_eq!(admit(&ada, new_call(0, 1), 1).await, (0, 7_900));

    correct(&ada, 100).await;
    correct(&ada, -5_000).await;
    assert_eq!(admit(&ada, new_call(0, 8_000), 1).await, (0, 3_000));
    scene.advance(3_000).await;
    assert_eq!(admit(&ada, new_call(0, 8_000), 2).await, (1, 8_000));
}

/// Checks that lines take turns by age, and that one whose process has died is forgotten.
pub async fn younger_calls_wait_behind_the_oldest_caller_for_two_seconds_at_a_time(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.advance(5_000).await;
    adjust(&ada, 0, 2_000).await;

    assert!(ask(&ada, "young", &[old_call(0)]).await.is_remembered);
    assert!(ask(&ada, "old", &[old_call(1_000)]).await.is_remembered);
    scene.advance(1_500).await;
    assert!(ask(&ada, "old", &[old_call(2_500)]).await.is_remembered);

    scene.advance(1_999).await;
    let held_up = ask(&ada, "young", &[old_call(3_499)]).await;
    assert_eq!((held_up.admitted, held_up.delay, held_up.is_behind), (0, 0, true));
    scene.advance(1).await;
    assert_eq!(ask(&ada, "young", &[old_call(3_500)]).await.admitted, 1);
}

/// Checks the ways in which a line stops being the oldest, and that it can't do that to another line.
pub async fn a_caller_that_leaves_or_cannot_wait_holds_nobody_up(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.advance(5_000).await;
    adjust(&ada, 0, 1_000).await;
    let mut impatient = old_call(3_000);
    impatient.wait = 999;

    for rest in [vec![], vec![impatient], vec![old_call(0)]] {
        assert!(ask(&ada, "old", &[old_call(3_000)]).await.is_remembered);
        ask(&ada, "other", &[]).await;
        assert!(ask(&ada, "young", &[old_call(1_000)]).await.is_behind);

        ask(&ada, "old", &rest).await;
        assert!(!ask(&ada, "young", &[old_call(1_000)]).await.is_behind);
    }

    scene.advance(1_000).await;
    assert_eq!(ask(&ada, "young", &[old_call(2_000)]).await.admitted, 1);
    assert!(!ask(&ada, "other", &[old_call(0)]).await.is_behind);
}

/// Checks that up to 100 ms count for a call that was waiting, but only once.
pub async fn a_waiting_call_that_asks_a_little_late_wastes_no_quota(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.advance(5_000).await;
    admit(&ada, old_call(0), 2).await;

    scene.advance(1_060).await;
    assert_eq!(admit(&ada, old_call(1_060), 2).await, (1, 940));
    scene.advance(1_440).await;
    assert_eq!(admit(&ada, old_call(2_500), 2).await, (1, 900));

    scene.advance(5_000).await;
    let mut cheap = new_call(25, 0);
    cheap.burst = 0;
    cheap.waited = 1_000;
    assert_eq!(admit(&ada, cheap.clone(), 3).await, (3, 0));
    assert_eq!(admit(&ada, cheap, 3).await, (2, 25));
}

/// Checks that refunds that arrive together can all be spent, but can't be saved up.
pub async fn a_refund_counts_in_full_but_its_surplus_lapses(scene: Scene) {
    let ada = scene.agent("ada").await;
    admit(&ada, new_call(0, 2_000), 1).await;
    assert_eq!(correct(&ada, -5_000).await, 3_000);
    assert_eq!(correct(&ada, -5_000).await, 8_000);
    assert_eq!(correct(&ada, 2_000).await, 6_000);

    scene.advance(1_999).await;
    assert_eq!(admit(&ada, new_call(0, 2_000), 9).await, (4, 1_000));

    assert_eq!(correct(&ada, -8_000).await, 6_000);
    scene.advance(1_000).await;
    admit(&ada, new_call(1_000, 0), 2).await;
    scene.advance(1_000).await;
    assert_eq!(admit(&ada, new_call(0, 2_000), 9).await, (1, 1_000));
}

/// Checks that refunds from before and during a pause don't cause a rush when it ends.
pub async fn a_pause_ends_a_surplus(scene: Scene) {
    let ada = scene.agent("ada").await;
    assert_eq!(correct(&ada, -8_000).await, 8_000);
    adjust(&ada, 0, 500).await;
    assert_eq!(correct(&ada, -8_000).await, 0);

    assert_eq!(admit(&ada, new_call(0, 2_000), 9).await, (0, 500));
    scene.advance(500).await;
    assert_eq!(admit(&ada, new_call(0, 2_000), 9).await, (1, 1_000));
}

/// Checks refunds and extra charges.
pub async fn corrections_move_later_calls_but_leave_no_credit(scene: Scene) {
    let ada = scene.agent("ada").await;
    adjust(&ada, -60_000, 0).await;
    admit(&ada, new_call(0, 5_000), 1).await;

    adjust(&ada, -3_000, 0).await;
    assert_eq!(admit(&ada, new_call(0, 1_000), 1).await, (0, 1_000));
    adjust(&ada, 4_000, 0).await;
    assert_eq!(admit(&ada, new_call(0, 1_000), 1).await, (0, 5_000));
}

/// Checks that calls can start as soon as a limiter has been resumed.
pub async fn resuming_ends_a_pause_and_clears_the_debt(scene: Scene) {
    let ada = scene.agent("ada").await;
    adjust(&ada, 1_000_000_000, 5_000).await;

    let request = AdjustQuota::resume("model");
    assert_eq!(ada.run(request).await.expect("valid").paused_for, 0);
    assert_eq!(admit(&ada, new_call(1_000, 0), 1).await, (1, 0));
}

/// Checks that pauses don't add up or get shortened, and that calls are still spaced afterward.
pub async fn the_longest_pause_holds_despite_refunds(scene: Scene) {
    let ada = scene.agent("ada").await;
    adjust(&ada, 0, 5_000).await;
    assert_eq!(adjust(&ada, -60_000, 2_000).await, 5_000);

    assert_eq!(admit(&ada, new_call(1_000, 0), 2).await, (0, 5_000));

    for (step, is_paused) in [(4_999, true), (1, false)] {
        scene.advance(step).await;
        assert_eq!(
            scene.store().can_resume_limiter("model").await.expect("readable"),
            is_paused
        );
    }
    assert_eq!(admit(&ada, new_call(1_000, 0), 2).await, (1, 1_000));
}
