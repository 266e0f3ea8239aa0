//! Claims without tags, which leave the tasks of definitions to their handlers.

use agentcoord_core::task::{Claim, EditTask, NewTask, NextTasks, TurnTasks};

use crate::actor::{Scene, TestClient, expect_claimed, expect_waiting, strings};

fn refund() -> NewTask {
    let mut task = NewTask::titled("refund").tag("refund");
    task.options_mut().definition = Some("refund".to_owned());
    task
}

/// Repeats a claim as a client does. Returns its outcome, and how many transactions it took.
async fn search(agent: &TestClient) -> (Claim, usize) {
    let mut transactions = 1;
    loop {
        match agent.try_claim(&[]).await {
            Claim::Lapsed { .. } => transactions += 1,
            outcome => return (outcome, transactions),
        }
    }
}

/// Checks offers, claims and turns, a task that only has the tag, and one that has lost it.
pub async fn a_claim_without_tags_skips_the_tasks_of_definitions(scene: Scene) {
    let ada = scene.agent("ada").await;
    let ticket = expect_waiting(ada.wait_claim(&[]).await);
    let refunds = ada.create_copies(refund(), 2).await;
    let tagged = ada.create(NewTask::titled("From a shell").tag("refund")).await;
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, tagged);
    assert!(matches!(ada.try_claim(&[]).await, Claim::Nothing { .. }));

    let plain = ada.create_titled("Summarize").await;
    ada.create(refund()).await;
    let turn = TurnTasks::new(Vec::new(), Some(NextTasks::new(Vec::new(), 8)));
    let claims = ada.run(turn).await.expect("valid").claims;
    assert_eq!(Vec::from_iter(claims.iter().map(|claim| &claim.key)), [&plain]);

    assert_eq!(expect_claimed(ada.try_claim(&["refund"]).await).key, refunds[0]);
    let second = scene.task(&refunds[1]).await;
    assert!(second.requires.is_empty());
    let edit = EditTask::new(second.id.clone()).tags(strings(&["other"]));
    ada.run(edit).await.expect("known");
    assert_eq!(ada.claim().await.key, refunds[1]);
}

/// Checks that one transaction gets past the backlog, and that a task that returns to the middle of it is found.
pub async fn a_claim_without_tags_gets_past_any_backlog(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.create_copies(refund(), 300).await;
    let middle = ada.create_titled("In the middle").await;
    ada.create_copies(refund(), 50).await;
    let last = ada.create(NewTask::titled("Last").priority(1)).await;

    let (first, transactions) = search(&ada).await;
    let first = expect_claimed(first);
    assert_eq!((&first.key, transactions), (&middle, 1));
    assert_eq!(ada.claim().await.key, last);
    assert!(matches!(search(&ada).await, (Claim::Nothing { .. }, 1)));

    ada.release_task(&first).await.expect("claimed");
    assert_eq!(ada.claim().await.key, middle);
}
