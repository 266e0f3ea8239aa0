//! Recording outcomes, such as refused edits, in the event log.

use agentcoord_core::history::{RecordOutcome, StoredOutcome};
use agentcoord_core::{Error, limits};

use crate::actor::Scene;
use crate::assert_err;

const SUBJECT: &str = "agent:ada/refused";

fn outcome(text: &str, fold: bool) -> RecordOutcome {
    RecordOutcome {
        subject: SUBJECT.to_owned(),
        text: text.to_owned(),
        fold,
    }
}

async fn latest_text(scene: &Scene) -> Option<String> {
    let latest = scene.store().latest_outcomes(&[SUBJECT.to_owned()]).await;
    latest.expect("readable").remove(0).map(|outcome| outcome.text)
}

/// Checks that every outcome stays in the log, while only the latest is stored, and only until it expires.
pub async fn outcome_is_logged_and_remembered_for_a_while(scene: Scene) {
    let ada = scene.agent("ada").await;
    let start = scene.csn().await;

    ada.run(outcome("first", false)).await.expect("accepted");
    ada.deregister().await;
    ada.run(outcome("zweite Änderung", false)).await.expect("accepted");
    assert_eq!(latest_text(&scene).await.as_deref(), Some("zweite Änderung"));

    scene.advance(limits::OUTCOME_TTL).await;
    scene.settle().await;
    assert_eq!(latest_text(&scene).await, None);

    let events = scene.events(start).await;
    let logged: Vec<_> = events
        .iter()
        .filter_map(StoredOutcome::from_event)
        .map(|o| o.text)
        .collect();
    assert_eq!(logged, ["first", "zweite Änderung"]);

    let too_long = "x".repeat(limits::OUTCOME_BYTES + 1);
    assert_err!(ada.run(outcome(&too_long, false)).await, Error::Invalid { .. });
}

/// Checks that identical outcomes stop being logged if they're folded, and that a different one starts a new count.
pub async fn repeats_of_a_folded_outcome_are_bounded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let start = scene.csn().await;

    for attempt in 1..=limits::OUTCOME_REPEATS + 5 {
        let recorded = ada.run(outcome("same", true)).await.expect("accepted");
        assert_eq!(recorded.count, attempt.min(limits::OUTCOME_REPEATS));
    }
    assert_eq!(scene.csn().await.0 - start.0, u64::from(limits::OUTCOME_REPEATS));

    assert_eq!(ada.run(outcome("other", true)).await.expect("accepted").count, 1);

    let start = scene.csn().await;
    for _ in 0..=limits::OUTCOME_REPEATS {
        ada.run(outcome("other", false)).await.expect("accepted");
    }
    assert_eq!(scene.csn().await.0 - start.0, u64::from(limits::OUTCOME_REPEATS) + 1);
}
