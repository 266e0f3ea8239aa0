//! The list of what needs a person, read from a SQLite workspace.

use std::time::Duration;

use agentcoord::attention::{self, HungAgent, Need, NeedKind, Reason};
use agentcoord::core::lock::LockPath;
use agentcoord::core::task::TaskStatus;
use agentcoord::{CoordinationClient, Failure, NewTask};

use crate::place::Place;

/// A threshold that no agent reaches during a test.
const NEVER: Duration = Duration::from_secs(3600);

async fn list_needs(client: &CoordinationClient, stuck_after: Duration) -> Vec<Need> {
    let store = client.store().await.unwrap();
    attention::list_needs(&store, stuck_after).await.unwrap()
}

/// Lists the needs with a threshold so short that every agent is late with its heartbeat.
async fn list_needs_impatiently(client: &CoordinationClient) -> Vec<Need> {
    tokio::time::sleep(Duration::from_millis(10)).await;
    list_needs(client, Duration::from_millis(1)).await
}

/// Creates a task and another that depends on it, and returns the id of the first.
async fn create_with_dependent(client: &CoordinationClient, title: &str, dependent: &str) -> String {
    let id = client.create_task(NewTask::titled(title)).await.unwrap().key;
    client
        .create_task(NewTask::titled(dependent).depends_on(&id))
        .await
        .unwrap();
    id
}

#[tokio::test]
async fn approvals_are_listed_before_questions() {
    let place = Place::files();
    let ada = place.session("ada").await.unwrap();
    assert_eq!(list_needs(&ada, NEVER).await, []);

    ada.post_thread("Which branch?", "main or next")
        .to("human:eve")
        .await
        .unwrap();
    let approval = ada.request_approval("deploy", "Deploy the shop").await.unwrap();

    let needs = list_needs(&ada, NEVER).await;
    let kinds: Vec<_> = needs.iter().map(Need::kind).collect();
    assert_eq!(kinds, [NeedKind::Approval, NeedKind::Question]);
    assert!(needs.iter().all(|need| need.agent.as_deref() == Some("ada")));
    assert_eq!(needs[0].id, approval.id());
    assert!(matches!(&needs[0].reason, Reason::Approval { expires_at, .. } if *expires_at > needs[0].since));
    assert!(matches!(&needs[1].reason, Reason::Question { message, .. } if message == "main or next"));
}

#[tokio::test]
async fn unfinished_tasks_name_the_tasks_they_block() {
    let place = Place::files();
    let ada = place.session("ada").await.unwrap();
    let failed = create_with_dependent(&ada, "build", "test").await;
    let cancelled = create_with_dependent(&ada, "design", "implement").await;
    let unneeded = ada.create_task(NewTask::titled("unneeded")).await.unwrap().key;

    let task = ada.claim_task_by_id(&failed).await.unwrap();
    task.fail(Failure::fatal("no compiler")).await.unwrap();
    ada.cancel_task(&cancelled, None).await.unwrap();
    ada.cancel_task(&unneeded, None).await.unwrap();

    let needs = list_needs(&ada, NEVER).await;
    let reasons: Vec<_> = needs.iter().map(|need| &need.reason).collect();
    let [Reason::FailedTask(build), Reason::BlockingTask(design)] = reasons[..] else {
        panic!("{needs:?}");
    };
    assert_eq!([&needs[0].id, &needs[1].id], [&failed, &cancelled]);
    assert_eq!(build.error.as_deref(), Some("no compiler"));
    assert_eq!(build.dependents, ["test"]);
    assert_eq!(design.status, TaskStatus::Cancelled);
    assert_eq!(design.dependents, ["implement"]);
}

#[tokio::test]
async fn hung_agent_names_the_agents_waiting_for_its_locks() {
    let place = Place::files();
    let ada = place.session("ada").await.unwrap();
    let bob = place.session("bob").await.unwrap();
    let cy = place.session("cy").await.unwrap();
    let _short = ada.lock_file("a").intent("rewrite").await.unwrap();
    // In a sentence, this one path would read like the two paths `a` and `b`.
    let _long = bob.lock_file("a, b").intent("review").await.unwrap();

    let waiting = cy.lock_file("a, b").wait(NEVER).into_future();
    let listing = async {
        while ada
            .locks()
            .await
            .unwrap()
            .iter()
            .all(|(_, state)| state.waiters.is_empty())
        {
            tokio::task::yield_now().await;
        }
        list_needs_impatiently(&ada).await
    };
    let needs = tokio::select! {
        _ = waiting => panic!("the lock is still held"),
        needs = listing => needs,
    };

    let silent = |doing: &str, path: &str, waiters: Vec<String>| {
        Reason::Silent(HungAgent {
            doing: Some(doing.to_owned()),
            locks: vec![LockPath::parse(path).unwrap()],
            waiters,
        })
    };
    let reasons: Vec<_> = needs.into_iter().map(|need| need.reason).collect();
    assert_eq!(
        reasons[..2],
        [
            silent("rewrite", "a", Vec::new()),
            silent("review", "a, b", vec!["cy".to_owned()])
        ]
    );
}

#[tokio::test]
async fn agent_waiting_for_an_answer_is_not_hung() {
    let place = Place::files();
    let ada = place.session("ada").await.unwrap();
    let _lock = ada.lock_file("a").await.unwrap();
    assert_eq!(list_needs_impatiently(&ada).await[0].kind(), NeedKind::Silent);

    ada.post_thread("Which branch?", "main or next")
        .to("human:eve")
        .await
        .unwrap();

    let kinds: Vec<_> = list_needs_impatiently(&ada).await.iter().map(Need::kind).collect();
    assert_eq!(kinds, [NeedKind::Question]);
}
