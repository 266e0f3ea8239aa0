//! What a task's owner can do with it: complete it, fail it, release it or report progress.

use agentcoord_core::ids::Token;
use agentcoord_core::task::{Claim, CompleteTask, ExtendTask, NewTask, ProgressTask, StartTask, TaskStatus};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, id_prefix};
use crate::assert_err;

/// Checks that a change with the wrong token or session is refused as stale and writes nothing. The error names the
/// owner.
pub async fn only_the_claimer_may_change_a_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;
    let before = scene.csn().await;

    assert_err!(bob.complete(&claim).await, Error::Stale { owner: Some(owner), .. } if owner == "ada");
    let token = claim.token;
    let wrong = Token(claim.token.0 + 1);
    let start = |token| StartTask {
        key: key.clone(),
        token,
    };
    assert_err!(bob.run(start(token)).await, Error::Stale { .. });
    assert_err!(ada.run(start(wrong)).await, Error::Stale { current: Some(current), .. } if current == token);

    let note = |token| ProgressTask {
        key: key.clone(),
        token,
        note: Some("x".to_owned()),
        percent: None,
    };
    assert_err!(bob.run(note(token)).await, Error::Stale { .. });
    assert_err!(ada.run(note(wrong)).await, Error::Stale { .. });

    let extend = ExtendTask {
        key: key.clone(),
        token,
        lease: 1,
    };
    assert_err!(bob.run(extend).await, Error::Stale { .. });
    assert_err!(bob.fail(&claim, "not mine", false).await, Error::Stale { .. });
    assert_err!(bob.release_task(&claim).await, Error::Stale { .. });
    assert_eq!(scene.csn().await, before);
}

/// Checks that a task can be completed only once, and then has no owner.
pub async fn completing_twice_is_refused(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;
    ada.complete(&claim).await.expect("claimed");

    let before = scene.csn().await;
    assert_err!(
        ada.complete(&claim).await,
        Error::Stale {
            owner: None,
            current: None,
            ..
        }
    );
    assert_err!(ada.fail(&claim, "after all", true).await, Error::Stale { .. });
    assert_eq!(scene.csn().await, before);
    assert_eq!(scene.task(&key).await.status, TaskStatus::Completed);
}

/// Checks that an unclaimed task cannot be completed.
pub async fn completing_an_unclaimed_task_is_refused(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("a task").await;
    let task = scene.task(&key).await;

    let body = CompleteTask::new(key.clone(), task.record.id, Token(1), None);
    assert_err!(ada.run(body).await, Error::Stale { owner: None, .. });
    assert_eq!(scene.task(&key).await.status, TaskStatus::Pending);
}

/// Checks that a result is stored only with the completed task.
pub async fn result_is_stored_only_with_its_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.create_titled("first").await;
    let second = ada.create_titled("second").await;
    let claim = ada.claim().await;
    assert_eq!(claim.key, first);

    let other = scene.task(&second).await.record.id;
    let wrong = CompleteTask::new(first.clone(), other, claim.token, Some("7".to_owned()));
    assert_err!(ada.run(wrong).await, Error::NotFound { .. });

    assert_eq!(
        scene
            .store()
            .tasks()
            .show(&id_prefix(&second))
            .await
            .expect("there")
            .result,
        None
    );
    assert_eq!(scene.task(&first).await.status, TaskStatus::Claimed);
}

/// Checks that a failed task is retried after a backoff, at its old place in the queue, until it runs out of attempts
/// and is marked dead.
pub async fn failed_task_is_retried_until_attempts_are_used_up(scene: Scene) {
    let ada = scene.agent("ada").await;
    let new_task = NewTask::titled("fragile").max_attempts(2);
    let key = ada.create(new_task).await;
    ada.create_titled("next").await;

    let claim = ada.claim().await;
    assert_eq!(claim.attempt, 1);
    assert_eq!(
        ada.fail(&claim, "no luck", true).await.expect("claimed").status,
        TaskStatus::Scheduled
    );

    scene.advance(limits::BACKOFF_FIRST * 2).await;
    let again = ada.claim().await;
    assert_eq!(
        (again.key.as_str(), again.attempt),
        (key.as_str(), 2),
        "it's ahead of the next task"
    );
    assert!(again.token > claim.token);

    assert_eq!(
        ada.fail(&again, "no luck again", true).await.expect("claimed").status,
        TaskStatus::Dead
    );
    let task = scene.task(&key).await;
    assert_eq!(
        (task.error.as_deref(), task.attempt, task.crashes),
        (Some("no luck again"), 2, 0)
    );
    assert_ne!(ada.claim().await.key, key);
}

/// Checks that a failure with no retry is terminal immediately.
pub async fn a_failure_without_retry_is_final(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("hopeless").await;
    let claim = ada.claim().await;

    assert_eq!(
        ada.fail(&claim, "never", false).await.expect("claimed").status,
        TaskStatus::Failed
    );

    assert!(matches!(ada.try_claim(&[]).await, Claim::Nothing { pending: 0 }));
    assert!(scene.task(&key).await.completed_at.is_some());
}

/// Checks that a released task keeps its place in the queue, and the attempt does not count.
pub async fn released_task_keeps_its_place(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let first = ada.create_titled("first").await;
    ada.create_titled("second").await;
    let claim = ada.claim().await;

    ada.release_task(&claim).await.expect("claimed");
    let again = bob.claim().await;
    assert_eq!((again.key.as_str(), again.attempt), (first.as_str(), 1));

    assert_err!(ada.complete(&claim).await, Error::Stale { owner: Some(owner), .. } if owner == "bob");
}

/// Checks that a task shows its start and its progress.
pub async fn a_task_shows_its_progress(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;

    let request = StartTask {
        key: key.clone(),
        token: claim.token,
    };
    ada.run(request).await.expect("claimed");
    let body = ProgressTask {
        key: key.clone(),
        token: claim.token,
        note: Some("half".to_owned()),
        percent: Some(50),
    };
    ada.run(body).await.expect("claimed");

    let task = scene.task(&key).await;
    assert_eq!(
        (task.status, task.note.as_deref(), task.percent),
        (TaskStatus::InProgress, Some("half"), Some(50))
    );
}
