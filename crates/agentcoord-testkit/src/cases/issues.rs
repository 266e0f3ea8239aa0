//! Tasks that come from issues, and tasks whose content changes.

use agentcoord_core::Error;
use agentcoord_core::task::{CreateTasks, EditTask, Issue, NewTask, TaskStatus};

use crate::actor::{Scene, assert_refused};
use crate::assert_err;

fn issue_task(number: u32, title: &str, body: &str) -> NewTask {
    let issue = Issue {
        number,
        repository: None,
        closed: false,
        digest: String::new(),
    };
    let mut task = NewTask::titled(title).description(body);
    task.id = Issue::task_id(number);
    task.issue = Some(issue);
    task
}

fn edit_issue(number: u32, title: &str, body: &str) -> EditTask {
    EditTask::new(Issue::task_id(number))
        .title(title)
        .description(Some(body.to_owned()))
}

/// Checks that a claimed task can be updated: its holder keeps it, and its description is replaced. A text with a new
/// name replaces the old one.
pub async fn an_updated_task_keeps_its_claim_and_its_place(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(issue_task(42, "Parse", "one")).await;
    let second = ada.create(issue_task(43, "Print", "same")).await;
    ada.create_titled("third").await;
    let claim = ada.claim().await;

    for (key, edit) in [
        (&key, edit_issue(42, "Parse times", "two")),
        (&second, edit_issue(43, "Print times", "same")),
    ] {
        let before = scene.csn().await;
        let status = ada.run(edit).await.expect("known").status;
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

    let again = edit_issue(43, "Print all", "same");
    let before = scene.csn().await;
    ada.run(again).await.expect("known");
    assert!(
        scene.events(before).await[0].gone.is_empty(),
        "the same text keeps its name"
    );
    assert_eq!(scene.detail(&second).await.description.as_deref(), Some("same"));

    let without_text = EditTask::new(Issue::task_id(43)).description(None);
    ada.run(without_text).await.expect("known");
    assert_eq!(scene.detail(&second).await.description, None);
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

    let unknown = ada.run(edit_issue(41, "Parse", "text")).await;
    assert_err!(unknown, Error::NotFound { .. });
}
