//! Tasks that come from issues, and tasks whose content changes.

use agentcoord_core::Error;
use agentcoord_core::task::{CreateTasks, Issue, NewTask, TaskStatus, UpdateTask};

use crate::actor::{Scene, claimed, strings, waiting};
use crate::refused;

fn issue(number: u32, title: &str, body: &str) -> NewTask {
    let issue = Issue {
        number,
        repository: None,
        closed: false,
        digest: String::new(),
    };
    let task = NewTask {
        description: Some(body.to_owned()),
        issue: Some(issue),
        ..NewTask::titled(title)
    };
    NewTask {
        id: Issue::task_id(number),
        ..task
    }
}

/// Checks that a claimed task can be updated: its holder keeps it, and its description is replaced. A text with a new
/// name replaces the old one.
pub async fn an_updated_task_keeps_its_claim_and_its_place(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(issue(42, "Parse", "one")).await;
    let second = ada.create(issue(43, "Print", "same")).await;
    ada.create_titled("third").await;
    let claim = ada.claim().await;
    for (key, task) in [
        (&key, issue(42, "Parse times", "two")),
        (&second, issue(43, "Print times", "same")),
    ] {
        let before = scene.csn().await;
        let status = ada.ask(UpdateTask::new(key.clone(), task)).await.expect("known").status;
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
    let again = UpdateTask::new(second.clone(), issue(43, "Print all", "same"));
    let before = scene.csn().await;
    ada.ask(again).await.expect("known");
    assert!(
        scene.events(before).await[0].gone.is_empty(),
        "the same text keeps its name"
    );
    assert_eq!(scene.detail(&second).await.description.as_deref(), Some("same"));
    ada.ask(UpdateTask::new(
        second.clone(),
        NewTask {
            description: None,
            ..issue(43, "Print", "")
        },
    ))
    .await
    .expect("known");
    assert_eq!(scene.detail(&second).await.description, None);
}

/// Checks that a pending task immediately goes to an agent that's waiting for one of its new tags.
pub async fn a_task_that_gets_a_tag_goes_to_the_agent_that_waits_for_it(scene: Scene) {
    let (ada, grace) = (scene.agent("ada").await, scene.human("grace").await);
    let key = grace.create(issue(42, "Parse", "text")).await;
    let ticket = waiting(ada.wait_claim(&["bug"]).await);
    let labelled = NewTask {
        tags: strings(&["bug"]),
        ..issue(42, "Parse", "text")
    };
    grace.ask(UpdateTask::new(key.clone(), labelled)).await.expect("known");
    assert_eq!(claimed(ada.confirm_task(&ticket).await).key, key);
}

/// Checks that an issue has only one task, even if several agents create it, and that the task can be found by issue
/// number.
pub async fn an_issue_has_one_task(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let key = ada.create(issue(42, "Parse", "text")).await;
    let again = bob.ask(CreateTasks::new(vec![issue(42, "Parse times", "text")])).await;
    refused!(again, Error::Refused { policy: "id_taken", .. });
    let found = scene.store().tasks_of_issues(&[41, 42]).await.expect("readable");
    let found: Vec<_> = found
        .into_iter()
        .map(|task| task.map(|task| (task.key.clone(), task.status)))
        .collect();
    assert_eq!(found, [None, Some((key, TaskStatus::Pending))]);
    let unknown = ada
        .ask(UpdateTask::new("ffffffff".to_owned(), issue(42, "Parse", "text")))
        .await;
    refused!(unknown, Error::NotFound { .. });
}
