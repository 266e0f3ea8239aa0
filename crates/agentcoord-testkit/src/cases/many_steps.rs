//! Tasks with more steps than one transaction can delete.

use agentcoord_core::history::EraseRecord;
use agentcoord_core::ids::Csn;
use agentcoord_core::table::Range;
use agentcoord_core::workflow::{DiscardSteps, KnownSteps, RedoStep, SaveSteps, StepKind};
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, TestClient};
use crate::assert_err;

fn step_count() -> usize {
    crate::size::pick(limits::STEPS_AT_ONCE + 100, limits::SAVED_STEPS)
}

/// Saves many steps, with numbers as high as those of the last concurrent steps of a long task.
async fn start_long_run(agent: &TestClient) -> Run<'_> {
    let run = agent.start_workflow().await;
    let build = |number: usize| {
        let request = run.save_request(StepKind::Step { order: 25_000 }, &format!("call/{number}"));
        request.with_value("1".to_owned())
    };
    let requests: Vec<_> = (0..step_count()).map(build).collect();
    for batch in requests.chunks(limits::TURN) {
        agent.run(SaveSteps::new(batch.to_vec())).await.expect("claimed");
    }
    run
}

/// Counts the index entries that have a task's full ID.
async fn count_records(scene: &Scene, run: &Run<'_>) -> usize {
    let range = Range::under(&["step"]);
    let entries = scene.store().engine().scan(&range, 2 * limits::SAVED_STEPS).await;
    let keys = entries.expect("readable");
    keys.iter()
        .filter(|entry| entry.key().contains(run.id.as_str()))
        .count()
}

async fn assert_small_transactions(scene: &Scene, after: Csn) {
    for event in scene.events(after).await {
        assert!(event.images.len() < limits::STEPS_AT_ONCE, "{}", event.verb);
    }
}

/// Checks retries from a step and from the start, and a worker that stops halfway through deleting the steps.
pub async fn a_long_task_forgets_its_steps_at_once_and_deletes_them_later(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = start_long_run(&ada).await;
    assert_eq!(first.steps().await.len(), step_count());
    first.fail().await;

    let before = scene.csn().await;
    let keep = vec!["call/0".to_owned(), "call/1".to_owned()];
    let redo = RedoStep::new(first.id.clone(), "call/2".to_owned(), keep, "{}".to_owned());
    ada.run(redo).await.expect("failed");
    let list_forgotten = async || {
        let read = scene.store().reread_steps(&first.id, KnownSteps::default()).await;
        read.expect("readable").1.forgotten
    };
    let discard = async |run: &Run<'_>, steps: &[String]| {
        let (id, token, steps) = (run.id.clone(), run.claim.token, steps.to_vec());
        ada.run(DiscardSteps { id, token, steps }).await
    };

    let second = ada.start_run(first.key()).await;
    let forgotten = list_forgotten().await;
    assert_err!(discard(&first, &forgotten[..10]).await, Error::Stale { .. });
    discard(&second, &forgotten[..10]).await.expect("claimed");
    second.fail().await;
    ada.redrive(first.key()).await.expect("failed");
    assert_eq!(first.steps().await.len(), 2);

    ada.start_run(first.key()).await.fail().await;
    ada.restart(first.key()).await.expect("failed");
    assert_eq!(first.steps().await, []);
    let last = ada.start_run(first.key()).await;
    for batch in list_forgotten().await.chunks(limits::PRUNE_READS) {
        discard(&last, batch).await.expect("claimed");
    }
    last.save("call/0", "2").await;
    assert_eq!(last.steps().await.len(), 1);
    assert!(count_records(&scene, &last).await < 5);
    assert_small_transactions(&scene, before).await;
}

/// Checks pruning and erasing, and that both leave the steps of another long task alone.
pub async fn a_long_task_cannot_be_retried_while_its_steps_are_deleted(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let pruned = start_long_run(&ada).await;
    let erased = start_long_run(&ada).await;
    pruned.fail().await;

    let before = scene.csn().await;
    let first = grace.run(PRUNE_ALL).await.expect("accepted");
    assert_eq!((first.tasks, first.more), (0, true));
    assert_err!(ada.redrive(pruned.key()).await, Error::NotFound { .. });
    assert_err!(ada.restart(pruned.key()).await, Error::NotFound { .. });
    assert_eq!(prune(&grace, PRUNE_ALL).await.tasks, 1);
    assert_eq!(count_records(&scene, &pruned).await, 0);
    assert_eq!(erased.steps().await.len(), step_count());

    erased.complete().await;
    let request = EraseRecord::task(erased.key().to_owned());
    while grace.run(request.clone()).await.expect("accepted").more {}
    assert_eq!(count_records(&scene, &erased).await, 0);
    assert_small_transactions(&scene, before).await;
}
