//! Tasks that come from issues, and tasks whose content changes.

use agentcoord_core::Error;
use agentcoord_core::task::{CreateTasks, Issue, NewTask, TaskStatus, UpdateTask};

use crate::actor::{Scene, assert_refused, expect_claimed, expect_waiting, strings};
use crate::assert_err;

fn issue_task(number: u32, title: &str, body: &str) -> NewTask {
    let issue = Issue {
        number,
        repository: None,
        closed: false,
        digest: String::new(),
    };
    NewTask {
        id: Issue::task_id(number),
        description: Some(body.to_owned()),
        issue: Some(issue),
        ..NewTask::titled(title)
    }
}

/// Checks that a claimed task can be updated: its holder keeps it, and its description is replaced. A text with a new
/// name replaces the old one.
pub async fn an_updated_task_keeps_its_claim_and_its_place(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(issue_task(42, "Parse", "one")).await;
    let second = ada.create(issue_task(43, "Print", "same")).await;
    ada.create_titled("third").await;
    let claim = ada.claim().await;

    for (key, task) in [
        (&key, issue_task(42, "Parse times", "two")),
        (&second, issue_task(43, "Print times", "same")),
    ] {
        let before = scene.csn().await;
        let status = ada.run(UpdateTask::new(key.clone(), task)).await.expect("known").status;
        assert_eq!(status, scene.task(key).await.status);
        assert_eq!(scene.events(before).await[0].gone.len(), 1, "the old text is deleted");
    }

    let detail = scene.detail(&key).await;
    assert_eq!(
        (detail.task.title.as_str(), detail.description.as_deref()),
        ("Parse times", Some("two"))
    );

    ada.complete(&claim).await.expect("still claimed");
    assert_eq!(ada.claim().await.key, second);

    let again = UpdateTask::new(second.clone(), issue_task(43, "Print all", "same"));
    let before = scene.csn().await;
    ada.run(again).await.expect("known");
    assert!(
        scene.events(before).await[0].gone.is_empty(),
        "the same text keeps its name"
    );
    assert_eq!(scene.detail(&second).await.description.as_deref(), Some("same"));

    let without_text = NewTask {
        description: None,
        ..issue_task(43, "Print", "")
    };
    ada.run(UpdateTask::new(second.clone(), without_text))
        .await
        .expect("known");
    assert_eq!(scene.detail(&second).await.description, None);
}

/// Checks that a pending task immediately goes to an agent that's waiting for one of its new tags.
pub async fn retagged_task_goes_to_a_waiting_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let key = grace.create(issue_task(42, "Parse", "text")).await;
    let ticket = expect_waiting(ada.wait_claim(&["bug"]).await);

    let labelled = NewTask {
        tags: strings(&["bug"]),
        ..issue_task(42, "Parse", "text")
    };

    grace.run(UpdateTask::new(key.clone(), labelled)).await.expect("known");
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, key);
}

/// Checks that an issue has only one task, even if several agents create it, and that the task can be found by issue
/// number.
pub async fn an_issue_has_one_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create(issue_task(42, "Parse", "text")).await;

    let again = bob
        .run(CreateTasks::new(vec![issue_task(42, "Parse times", "text")]))
        .await;
    assert_refused(again, "id_taken");

    let found = scene.store().tasks_of_issues(&[41, 42]).await.expect("readable");
    let found: Vec<_> = found
        .into_iter()
        .map(|task| task.map(|task| (task.key.clone(), task.status)))
        .collect();
    assert_eq!(found, [None, Some((key, TaskStatus::Pending))]);

    let unknown = ada
        .run(UpdateTask::new("ffffffff".to_owned(), issue_task(42, "Parse", "text")))
        .await;
    assert_err!(unknown, Error::NotFound { .. });
}
