//! Turns: finishing several tasks and claiming the next ones in a single transaction.

use agentcoord_core::error::{Noun, Refusal};
use agentcoord_core::task::{
    Backoff, ClaimRef, CompleteTask, EndTask, FailTask, NewTask, NextTasks, TaskStatus, TurnTasks, Turned,
};
use agentcoord_core::{Error, limits};

use super::dispatch::{CAPABILITIES, create_all, task_with, unclaimable_tasks};
use crate::actor::{Scene, TestClient, assert_invalid, expect_claimed, expect_waiting, strings};
use crate::assert_err;

async fn completion(scene: &Scene, claim: &ClaimRef, result: &str) -> EndTask {
    let id = scene.task(&claim.key).await.record.id;
    EndTask::Complete(CompleteTask::new(
        claim.key.clone(),
        id,
        claim.token,
        Some(result.to_owned()),
    ))
}

fn failure(claim: &ClaimRef, retry: bool) -> EndTask {
    EndTask::Fail(FailTask::new(
        claim.key.clone(),
        claim.token,
        "no luck".to_owned(),
        retry,
        "{}".to_owned(),
    ))
}

fn next_tasks(tags: &[&str], limit: usize) -> Option<NextTasks> {
    Some(NextTasks::new(strings(tags), limit))
}

fn claimed_keys(turned: &Turned) -> Vec<&str> {
    turned.claims.iter().map(|claim| claim.key.as_str()).collect()
}

async fn run_turn(client: &TestClient, ends: Vec<EndTask>, claim: Option<NextTasks>) -> Turned {
    client.run(TurnTasks::new(ends, claim)).await.expect("a live session")
}

/// Checks that a turn finishes and claims all its tasks in one transaction, and that repeating it returns the original
/// response.
pub async fn a_turn_ends_and_claims_tasks_in_one_transaction(scene: Scene) {
    let ada = scene.agent("ada").await;
    for title in ["first", "second", "third", "fourth", "fifth"] {
        ada.create_titled(title).await;
    }
    let first = ada.claim().await;
    let second = ada.claim().await;

    let ends = vec![completion(&scene, &first, "7").await, failure(&second, false)];
    let before = scene.csn().await;
    let request = TurnTasks::new(ends, next_tasks(&[], 2));
    let op = ada.op(request);
    let turned = ada.send(&op).await.expect("a live session");
    assert_eq!(scene.events(before).await.len(), 1);

    let statuses: Vec<TaskStatus> = turned
        .ends
        .iter()
        .map(|end| end.as_ref().expect("claimed").status)
        .collect();
    assert_eq!(statuses, [TaskStatus::Completed, TaskStatus::Failed]);
    assert_eq!(scene.detail(&first.key).await.result.as_deref(), Some("7"));

    let claimed_title = |claim: &ClaimRef| claim.claimed_task.as_ref().map(|claimed| claimed.task.title.clone());
    let titles: Vec<Option<String>> = turned.claims.iter().map(claimed_title).collect();
    assert_eq!(titles, [Some("third".to_owned()), Some("fourth".to_owned())]);

    assert_eq!(ada.send(&op).await.expect("the original response"), turned);
    for claim in &turned.claims {
        ada.complete(claim).await.expect("claimed");
    }

    let last_turn = run_turn(&ada, Vec::new(), next_tasks(&[], limits::TURN)).await;
    assert_eq!(last_turn.claims.len(), 1);
}

/// Checks that a stale, unknown or duplicate outcome is refused without affecting the rest of the turn, and stores no
/// result.
pub async fn refused_outcome_does_not_affect_the_batch(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut new_task = NewTask::titled("lost");
    new_task.lease = Some(1_000);
    ada.create(new_task).await;
    let lost = ada.claim().await;
    scene.advance(1_000).await;
    let bobs_claim = bob.claim().await;

    ada.create_titled("kept").await;
    let kept = ada.claim().await;

    let unknown = ClaimRef {
        key: "ffffffff".to_owned(),
        ..kept.clone()
    };
    let ends = vec![
        completion(&scene, &lost, "\"late\"").await,
        failure(&unknown, true),
        completion(&scene, &kept, "\"good\"").await,
        completion(&scene, &kept, "\"again\"").await,
    ];

    let turned = run_turn(&ada, ends, None).await;
    let [Err(late), Err(unknown), Ok(good), Err(again)] = &turned.ends[..] else {
        panic!("{:?}", turned.ends);
    };
    assert!(
        matches!(late, Refusal::Stale { owner: Some(owner), .. } if owner == "bob"),
        "{late:?}"
    );
    let not_found = Refusal::NotFound {
        noun: Noun::Task,
        id: "ffffffff".to_owned(),
    };
    assert_eq!(*unknown, not_found);
    assert_eq!(
        (good.key.as_str(), good.status),
        (kept.key.as_str(), TaskStatus::Completed)
    );
    assert!(matches!(again, Refusal::Stale { owner: None, .. }), "{again:?}");

    assert_eq!(scene.detail(&kept.key).await.result.as_deref(), Some("\"good\""));
    assert_eq!(scene.task(&lost.key).await.status, TaskStatus::Claimed);
    bob.complete(&bobs_claim).await.expect("claimed");
    assert_eq!(scene.detail(&lost.key).await.result, None);
}

/// Checks that a caller that has lost all its tasks gets no new ones, and that such a turn writes nothing.
pub async fn turn_with_only_stale_outcomes_claims_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("cancelled").await;
    let claim = ada.claim().await;
    ada.cancel(&key, None).await.expect("claimed");
    let other = ada.create_titled("other").await;

    let before = scene.csn().await;
    let turned = run_turn(&ada, vec![failure(&claim, true)], next_tasks(&[], 1)).await;
    assert!(matches!(turned.ends[..], [Err(Refusal::Stale { .. })]), "{turned:?}");
    assert_eq!((turned.claims, scene.csn().await), (Vec::new(), before));

    assert_eq!(scene.task(&other).await.status, TaskStatus::Pending);

    scene.expire_sessions().await;
    let request = TurnTasks::new(Vec::new(), next_tasks(&[], 1));
    assert_err!(
        ada.run(request).await,
        Error::Stale {
            noun: Noun::Session,
            ..
        }
    );
}

/// Checks that a turn claims the same tasks as the equivalent single claims would, whatever the tags and capabilities.
pub async fn a_turn_claims_the_best_tasks_in_order(scene: Scene) {
    let plain = scene.agent("plain").await;
    let capable = scene.capable_agent("able", &["gpu", "rust"]).await;
    let create = async |title: &str, priority, tags: &[&str], requires: &[&str]| {
        let new_task = task_with(title, tags, requires).priority(priority);
        plain.create(new_task).await
    };

    let low = create("low", 1, &["a"], &[]).await;
    let gpu = create("for a gpu", 3, &["a", "b"], &["gpu"]).await;
    let both = create("with both tags", 3, &["a", "b"], &[]).await;
    let other = create("other", 5, &["c"], &[]).await;
    let urgent = create("urgent", 5, &["b"], &["gpu", "rust"]).await;
    create("for another agent", 5, &["a"], &["python"]).await;
    let more = create("more for a gpu", 3, &["b"], &["gpu"]).await;

    assert_eq!(
        claimed_keys(&run_turn(&capable, Vec::new(), next_tasks(&["a", "b"], 3)).await),
        [&urgent, &gpu, &both]
    );
    assert_eq!(
        claimed_keys(&run_turn(&plain, Vec::new(), next_tasks(&["a"], 9)).await),
        [&low]
    );
    assert_eq!(
        claimed_keys(&run_turn(&capable, Vec::new(), next_tasks(&[], 9)).await),
        [&other, &more]
    );
    assert_eq!(
        scene.store().now().await.expect("readable").0.task_waiters,
        0,
        "a turn never waits"
    );

    let too_many = TurnTasks::new(Vec::new(), next_tasks(&[], limits::TURN + 1));
    assert_invalid(plain.run(too_many).await, "most");
}

/// Checks that a turn's outcomes are recorded even if its search for the next tasks is too complex.
pub async fn outcome_is_recorded_if_the_next_claim_is_too_complex(scene: Scene) {
    let versatile = scene.capable_agent("clever", &CAPABILITIES).await;
    versatile.create_titled("easy").await;
    let claim = versatile.claim().await;
    create_all(&versatile, unclaimable_tasks()).await;

    let turned = run_turn(
        &versatile,
        vec![completion(&scene, &claim, "7").await],
        next_tasks(&[], 5),
    )
    .await;
    assert!(
        matches!(turned.ends[..], [Ok(_)]) && turned.claims.is_empty(),
        "{turned:?}"
    );
    assert_eq!(scene.task(&claim.key).await.status, TaskStatus::Completed);
}

/// Checks that a turn claims nothing if it would have to read too many tasks, while a smaller turn succeeds.
pub async fn batch_claim_counts_every_task_it_reads(scene: Scene) {
    let versatile = scene.capable_agent("clever", &CAPABILITIES).await;
    let mut tasks = Vec::new();
    for _ in 0..limits::TURN {
        tasks.push(task_with("for any agent", &[], &[]));
        tasks.extend(
            CAPABILITIES
                .iter()
                .map(|skill| task_with("for one skill", &[], &[skill])),
        );
    }
    create_all(&versatile, tasks).await;

    assert_eq!(
        run_turn(&versatile, Vec::new(), next_tasks(&[], limits::TURN))
            .await
            .claims,
        []
    );
    assert_eq!(
        run_turn(&versatile, Vec::new(), next_tasks(&[], 2)).await.claims.len(),
        2
    );
}

/// Checks that an agent that fails a task and asks for the next one can get the same task again, unless another agent
/// waits for it.
pub async fn failed_task_goes_to_a_waiting_agent_first(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let no_delay = Some(Backoff::from_pause(0));
    let mut new_task = NewTask::titled("fragile");
    new_task.backoff = no_delay;
    let key = ada.create(new_task).await;
    let claim = ada.claim().await;

    let again = run_turn(&ada, vec![failure(&claim, true)], next_tasks(&[], 1))
        .await
        .claims
        .remove(0);
    assert_eq!((again.key.as_str(), again.attempt), (key.as_str(), 2));

    let ticket = expect_waiting(bob.wait_claim(&[]).await);
    assert_eq!(
        run_turn(&ada, vec![failure(&again, true)], next_tasks(&[], 1))
            .await
            .claims,
        []
    );
    assert_eq!(expect_claimed(bob.confirm_task(&ticket).await).attempt, 3);
}
