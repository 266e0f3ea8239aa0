//! The list of what needs a person, read from a SQLite workspace.

use std::time::Duration;

use agentcoord::core::board::{ThreadStatus, UpdateThread};
use agentcoord::core::limits;
use agentcoord::core::lock::LockPath;
use agentcoord::core::op::Actor;
use agentcoord::core::task::SettleTask;
use agentcoord::core::task::TaskStatus;
use agentcoord::monitoring::attention::{self, Backlog, BlockedTask, HungAgent, Need, NeedKind, Reason};
use agentcoord::{CoordinationClient, Error, Failure, NewTask};
use agentcoord_testkit::wait;

use crate::support::test_env::{SHARED, TestEnv};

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

async fn create_after(client: &CoordinationClient, title: &str, dependencies: &[&str]) -> String {
    let mut task = NewTask::titled(title);
    task.depends_on = dependencies.iter().map(ToString::to_string).collect();
    client.create_task(task).await.unwrap().key
}

fn titles(tasks: &[BlockedTask]) -> Vec<&str> {
    tasks.iter().map(|task| task.title.as_str()).collect()
}

#[tokio::test]
async fn approvals_are_listed_before_questions() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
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
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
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
    assert_eq!(titles(&build.dependents), ["test"]);
    assert_eq!(design.status, TaskStatus::Cancelled);
    assert_eq!(titles(&design.dependents), ["implement"]);
}

#[tokio::test]
async fn hung_agent_names_the_agents_waiting_for_its_locks() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let bob = env.session("bob").await.unwrap();
    let cy = env.session("cy").await.unwrap();
    let _short = ada.lock_file("a").intent("rewrite").await.unwrap();
    // In a sentence, this one path would read like the two paths `a` and `b`.
    let _long = bob.lock_file("a, b").intent("review").await.unwrap();

    let waiting = cy.lock_file("a, b").wait(NEVER).into_future();
    let listing = async {
        wait::until_async("a lock waiter", async || {
            let locks = ada.locks().await.unwrap();
            locks.iter().any(|(_, state)| !state.waiters.is_empty())
        })
        .await;
        list_needs_impatiently(&ada).await
    };
    let needs = tokio::select! {
        _ = waiting => panic!("the lock is still held"),
        needs = listing => needs,
    };

    let silent = |doing: &str, path: &str, waiters: Vec<String>| {
        Reason::Stuck(HungAgent {
            tasks: Vec::new(),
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
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let _lock = ada.lock_file("a").await.unwrap();
    assert_eq!(list_needs_impatiently(&ada).await[0].kind(), NeedKind::Stuck);

    ada.post_thread("Which branch?", "main or next")
        .to("human:eve")
        .await
        .unwrap();

    let kinds: Vec<_> = list_needs_impatiently(&ada).await.iter().map(Need::kind).collect();
    assert_eq!(kinds, [NeedKind::Question]);
}

#[tokio::test]
async fn newest_failure_is_listed_however_many_came_before() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let mut total = 0;

    // The second round has more failures than are read in one go.
    for older in [60, 150] {
        ada.create_tasks((0..older).map(|_| NewTask::titled("old")).collect())
            .await
            .unwrap();
        let newest = create_after(&ada, "newest", &[]).await;
        while let Some(task) = ada.claim_task([]).await.unwrap() {
            task.fail(Failure::fatal("no luck")).await.unwrap();
        }
        total += older + 1;

        let needs = list_needs(&ada, NEVER).await;
        assert_eq!((needs.len(), &needs[0].id), (50, &newest));

        let backlog = Backlog::read(&ada.store().await.unwrap()).await.unwrap();
        assert_eq!(backlog.omitted().failures, total - 50);
    }
}

#[tokio::test]
async fn newer_threads_do_not_hide_an_unanswered_question() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let ask = async |title| ada.post_thread(title, "well?").to("human:eve").await.unwrap().thread;

    let first = ask("first").await;
    let mut later = Vec::new();
    for _ in 0..limits::QUESTIONS {
        later.push(ask("later").await);
    }
    let backlog = Backlog::read(&ada.store().await.unwrap()).await.unwrap();
    assert_eq!(backlog.omitted().questions, 1);

    let resolve = UpdateThread::to(&later[0], ThreadStatus::Resolved);
    ada.connection()
        .run(&Actor::Human("eve".to_owned()), resolve)
        .await
        .unwrap();
    assert_eq!(list_needs(&ada, NEVER).await[0].id, first);
}

#[tokio::test]
async fn every_task_that_can_never_start_is_listed() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();

    // These will start in their own time, and come first in the queue.
    let healthy = create_after(&ada, "healthy", &[]).await;
    let blocked = (0..250).map(|_| NewTask::titled("patient").depends_on(&healthy));
    ada.create_tasks(blocked.collect()).await.unwrap();

    let root = create_after(&ada, "root", &[]).await;
    let left = create_after(&ada, "left", &[&root]).await;
    let right = create_after(&ada, "right", &[&root, &healthy]).await;
    let join = create_after(&ada, "join", &[&left, &right]).await;
    create_after(&ada, "last", &[&join]).await;
    ada.cancel_task(&root, None).await.unwrap();

    let needs = list_needs(&ada, NEVER).await;
    let [
        Need {
            id,
            reason: Reason::BlockingTask(task),
            ..
        },
    ] = &needs[..]
    else {
        panic!("{needs:?}");
    };
    assert_eq!(id, &root);
    assert_eq!(titles(&task.dependents), ["left", "right", "join", "last"]);

    ada.retry_task(&root).await.unwrap();
    assert_eq!(list_needs(&ada, NEVER).await, []);
}

/// Deletes a task that others still depend on, as earlier releases did.
fn delete_task_record(env: &TestEnv, key: &str) {
    if let Some(url) = &env.redis_url {
        let mut redis = redis::Client::open(url.as_str()).unwrap().get_connection().unwrap();
        let name = format!("ac:{{{SHARED}}}:1:task:{key}");
        assert_eq!(redis::cmd("DEL").arg(name).query(&mut redis), Ok(1));
    } else {
        let database = env.dir.path().join(format!("state/namespaces/{SHARED}/agentcoord.db"));
        let sqlite = rusqlite::Connection::open(database).unwrap();
        assert_eq!(sqlite.execute("DELETE FROM task WHERE key = ?1", [key]), Ok(1));
    }
}

#[tokio::test]
async fn task_with_a_deleted_dependency_is_listed_and_freed_by_a_retry() {
    for env in [TestEnv::sqlite(), TestEnv::shared()] {
        let ada = env.session("ada").namespace(SHARED).await.unwrap();
        let gone = create_after(&ada, "gone", &[]).await;
        let other = create_after(&ada, "other", &[]).await;
        let orphan = create_after(&ada, "orphan", &[&gone]).await;
        let blocked = create_after(&ada, "patient", &[&gone, &other]).await;
        create_after(&ada, "behind", &[&orphan]).await;

        // While the dependency exists, that's the task to retry.
        ada.cancel_task(&gone, None).await.unwrap();
        assert!(matches!(ada.retry_task(&orphan).await, Err(Error::WrongState { .. })));
        delete_task_record(&env, &gone);

        let needs = list_needs(&ada, NEVER).await;
        let need = needs.iter().find(|need| need.id == orphan).unwrap();
        assert!(matches!(&need.reason, Reason::OrphanedTask { dependents, .. } if titles(dependents) == ["behind"]));
        assert_eq!(needs.len(), 2);

        assert_eq!(ada.retry_task(&orphan).await.unwrap(), TaskStatus::Pending);
        assert_eq!(ada.retry_task(&blocked).await.unwrap(), TaskStatus::Blocked);
        assert_eq!(list_needs(&ada, NEVER).await, []);

        ada.run(SettleTask {
            key: other.clone(),
            note: None,
        })
        .await
        .unwrap();
        ada.claim_task_by_id(&blocked).await.unwrap().detach();
    }
}
