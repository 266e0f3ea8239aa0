//! Turns: finishing several tasks and claiming the next ones in a single step.

use agentcoord_core::error::{Noun, Refusal};
use agentcoord_core::task::{
    Backoff, ClaimRef, CompleteTask, EndTask, FailTask, NewTask, NextTasks, TaskStatus, TurnTasks, Turned,
};
use agentcoord_core::{Error, limits};

use super::dispatch::{SKILLS, create_all, puzzles, task};
use crate::actor::{Player, Scene, claimed, strings, waiting};
use crate::refused;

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

fn next(tags: &[&str], most: usize) -> Option<NextTasks> {
    Some(NextTasks::new(strings(tags), most))
}

fn keys(turned: &Turned) -> Vec<&str> {
    turned.claims.iter().map(|claim| claim.key.as_str()).collect()
}

async fn turn(player: &Player, ends: Vec<EndTask>, claim: Option<NextTasks>) -> Turned {
    player.ask(TurnTasks { ends, claim }).await.expect("a live session")
}

/// Checks that a turn finishes and claims all its tasks in one step, and that repeating it returns the original
/// response.
pub async fn a_turn_ends_and_claims_tasks_in_one_step(scene: Scene) {
    let ada = scene.agent("ada").await;
    for title in ["first", "second", "third", "fourth", "fifth"] {
        ada.create_titled(title).await;
    }
    let (first, second) = (ada.claim().await, ada.claim().await);
    let ends = vec![completion(&scene, &first, "7").await, failure(&second, false)];
    let before = scene.csn().await;
    let op = ada.op(TurnTasks {
        ends,
        claim: next(&[], 2),
    });
    let turned = ada.send(&op).await.expect("a live session");
    assert_eq!(scene.events(before).await.len(), 1);
    let statuses: Vec<TaskStatus> = turned
        .ends
        .iter()
        .map(|end| end.as_ref().expect("claimed").status)
        .collect();
    assert_eq!(statuses, [TaskStatus::Completed, TaskStatus::Failed]);
    assert_eq!(scene.detail(&first.key).await.result.as_deref(), Some("7"));
    let come_along = |claim: &ClaimRef| claim.claimed_task.as_ref().map(|claimed| claimed.task.title.clone());
    let titles: Vec<Option<String>> = turned.claims.iter().map(come_along).collect();
    assert_eq!(titles, [Some("third".to_owned()), Some("fourth".to_owned())]);
    assert_eq!(ada.send(&op).await.expect("the original response"), turned);
    for claim in &turned.claims {
        ada.complete(claim).await.expect("claimed");
    }
    assert_eq!(keys(&turn(&ada, Vec::new(), next(&[], limits::TURN)).await).len(), 1);
}

/// Checks that a stale, unknown or duplicate outcome is refused without affecting the rest of the turn, and stores no
/// result.
pub async fn a_refused_end_changes_nothing_and_stops_no_other(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.create(NewTask {
        lease: Some(1_000),
        ..NewTask::titled("lost")
    })
    .await;
    let lost = ada.claim().await;
    scene.pass(1_000).await;
    let of_bob = bob.claim().await;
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
    let turned = turn(&ada, ends, None).await;
    match &turned.ends[..] {
        [Err(late), Err(unknown), Ok(good), Err(again)] => {
            assert!(
                matches!(late, Refusal::Stale { owner: Some(owner), .. } if owner == "bob"),
                "{late:?}"
            );
            assert_eq!(
                *unknown,
                Refusal::NotFound {
                    noun: Noun::Task,
                    id: "ffffffff".to_owned()
                }
            );
            assert_eq!(
                (good.key.as_str(), good.status),
                (kept.key.as_str(), TaskStatus::Completed)
            );
            assert!(matches!(again, Refusal::Stale { owner: None, .. }), "{again:?}");
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(scene.detail(&kept.key).await.result.as_deref(), Some("\"good\""));
    assert_eq!(scene.task(&lost.key).await.status, TaskStatus::Claimed);
    bob.complete(&of_bob).await.expect("claimed");
    assert_eq!(scene.detail(&lost.key).await.result, None);
}

/// Checks that a caller that has lost all its tasks gets no new ones, and that such a turn writes nothing.
pub async fn a_turn_without_an_end_that_counts_claims_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("cancelled").await;
    let claim = ada.claim().await;
    ada.cancel(&key, None).await.expect("claimed");
    let other = ada.create_titled("other").await;
    let before = scene.csn().await;
    let turned = turn(&ada, vec![failure(&claim, true)], next(&[], 1)).await;
    assert!(matches!(turned.ends[..], [Err(Refusal::Stale { .. })]), "{turned:?}");
    assert_eq!((turned.claims, scene.csn().await), (Vec::new(), before));
    assert_eq!(scene.task(&other).await.status, TaskStatus::Pending);
    scene.outlive_sessions().await;
    refused!(
        ada.ask(TurnTasks {
            ends: Vec::new(),
            claim: next(&[], 1)
        })
        .await,
        Error::Stale {
            noun: Noun::Session,
            ..
        }
    );
}

/// Checks that a turn claims the same tasks as the equivalent single claims would, whatever the tags and capabilities.
pub async fn a_turn_claims_the_best_tasks_in_order(scene: Scene) {
    let (plain, able) = (scene.agent("plain").await, scene.able("able", &["gpu", "rust"]).await);
    let create = async |title: &str, priority, tags: &[&str], requires: &[&str]| {
        plain
            .create(NewTask {
                priority,
                ..task(title, tags, requires)
            })
            .await
    };
    let low = create("low", 1, &["a"], &[]).await;
    let gpu = create("for a gpu", 3, &["a", "b"], &["gpu"]).await;
    let both = create("with both tags", 3, &["a", "b"], &[]).await;
    let other = create("other", 5, &["c"], &[]).await;
    let urgent = create("urgent", 5, &["b"], &["gpu", "rust"]).await;
    create("for another agent", 5, &["a"], &["python"]).await;
    let more = create("more for a gpu", 3, &["b"], &["gpu"]).await;
    assert_eq!(
        keys(&turn(&able, Vec::new(), next(&["a", "b"], 3)).await),
        [&urgent, &gpu, &both]
    );
    assert_eq!(keys(&turn(&plain, Vec::new(), next(&["a"], 9)).await), [&low]);
    assert_eq!(keys(&turn(&able, Vec::new(), next(&[], 9)).await), [&other, &more]);
    assert_eq!(
        scene.store().now().await.expect("readable").0.task_waiters,
        0,
        "a turn never waits"
    );
    let too_many = TurnTasks {
        ends: Vec::new(),
        claim: next(&[], limits::TURN + 1),
    };
    refused!(plain.ask(too_many).await, Error::Invalid { field: "most", .. });
}

/// Checks that a turn's outcomes are recorded even if its search for the next tasks is too complex.
pub async fn an_end_counts_though_the_claim_of_its_turn_is_too_complex(scene: Scene) {
    let clever = scene.able("clever", &SKILLS).await;
    clever.create_titled("easy").await;
    let claim = clever.claim().await;
    create_all(&clever, puzzles()).await;
    let turned = turn(&clever, vec![completion(&scene, &claim, "7").await], next(&[], 5)).await;
    assert!(
        matches!(turned.ends[..], [Ok(_)]) && turned.claims.is_empty(),
        "{turned:?}"
    );
    assert_eq!(scene.task(&claim.key).await.status, TaskStatus::Completed);
}

/// Checks that a turn claims nothing if it would have to read too many tasks, while a smaller turn succeeds.
pub async fn a_search_for_many_tasks_counts_each_that_it_reads(scene: Scene) {
    let clever = scene.able("clever", &SKILLS).await;
    let mut tasks = Vec::new();
    for _ in 0..limits::TURN {
        tasks.push(task("for any agent", &[], &[]));
        tasks.extend(SKILLS.iter().map(|skill| task("for one skill", &[], &[skill])));
    }
    create_all(&clever, tasks).await;
    assert_eq!(turn(&clever, Vec::new(), next(&[], limits::TURN)).await.claims, []);
    assert_eq!(turn(&clever, Vec::new(), next(&[], 2)).await.claims.len(), 2);
}

/// Checks that an agent that fails a task and asks for the next one can get the same task again, unless another agent
/// waits for it.
pub async fn a_failed_task_goes_to_a_waiting_agent_before_the_one_that_failed_it(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let at_once = Some(Backoff::from_pause(0));
    let key = ada
        .create(NewTask {
            backoff: at_once,
            ..NewTask::titled("fragile")
        })
        .await;
    let claim = ada.claim().await;
    let again = turn(&ada, vec![failure(&claim, true)], next(&[], 1))
        .await
        .claims
        .remove(0);
    assert_eq!((again.key.as_str(), again.attempt), (key.as_str(), 2));
    let ticket = waiting(bob.wait_claim(&[]).await);
    assert_eq!(turn(&ada, vec![failure(&again, true)], next(&[], 1)).await.claims, []);
    assert_eq!(claimed(bob.confirm_task(&ticket).await).attempt, 3);
}
