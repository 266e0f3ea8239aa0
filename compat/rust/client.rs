//! A program that depends on the crate `agentcoord`, as users write it. It must compile and work with each later version:
//! it is only added to.
#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::time::Duration;

use agentcoord::core::audit::AuditLog;
use agentcoord::core::board::{ThreadPriority, ThreadStatus};
use agentcoord::core::engine::EngineKind;
use agentcoord::{
    BackendChoice, Ballot, Config, Connection, CoordinationClient, Decision, Disposition, Error, Failure, NewTask,
    Noun, Result, Style, TaskScope,
};
use serde_json::json;

const MINUTE: Duration = Duration::from_secs(60);

async fn agent(name: &str, dir: &Path) -> Result<CoordinationClient> {
    CoordinationClient::session(name)
        .role("Engineer")
        .working_on("keys")
        .capability("crypto")
        .backend(BackendChoice::Files)
        .namespace("shop")
        .dir(dir)
        .state_dir(dir.join("state"))
        .await
}

#[tokio::test]
async fn files_are_locked() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let (amber, heron) = (agent("amber", dir.path()).await?, agent("heron", dir.path()).await?);
    let mut lock = amber.lock_file("src/a.rs").intent("rotate keys").ttl(MINUTE).wait(Duration::ZERO).await?;
    assert_eq!(lock.paths()[0].to_string(), "src/a.rs");
    lock.renew(2 * MINUTE).await?;
    match heron.lock_file("src/a.rs").await {
        Err(Error::Held { noun: Noun::Lock, id, holder }) => {
            assert_eq!((id.as_str(), holder.as_deref()), ("src/a.rs", Some("amber")));
        }
        other => panic!("{other:?}"),
    }
    drop(lock.lock_file("src/a.rs").await?);
    let token = lock.token();
    lock.release().await?;
    let next = heron.lock_files(["src/a.rs", "src/b.rs"]).wait(MINUTE).await?;
    assert!(next.token() > token);
    assert_eq!(amber.locks().await?.len(), 2);
    next.release().await?;
    let (one, other) = (amber.lock_file("docs/").shared().await?, heron.lock_file("docs/").shared().await?);
    drop((one, other));
    amber.lock_file("docs/").wait(MINUTE).until_free().await?;
    amber.close().await?;
    heron.close().await
}

#[tokio::test]
async fn tasks_are_done() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let (amber, heron) = (agent("amber", dir.path()).await?, agent("heron", dir.path()).await?);
    let task = NewTask::titled("Rotate").tag("ops").priority(5).payload(json!({"keys": 3})).unwrap();
    let first = amber.create_task(task).await?;
    let second = amber.create_task(NewTask::titled("Tell").depends_on(&first.key)).await?;
    let task = heron.claim_task("ops").lease(MINUTE).wait(MINUTE).await?.unwrap();
    assert_eq!((task.id(), task.title(), task.attempt()), (first.key.as_str(), "Rotate", 1));
    assert_eq!(task.payload::<serde_json::Value>().unwrap()["keys"], 3);
    task.start().await?;
    task.progress("half", Some(50)).await?;
    task.extend(MINUTE).await?;
    task.lock_file("keys.txt").await?.release().await?;
    task.fail(Failure::retry("no access")).await?;
    let task = heron.claim_task(["ops", "other"]).wait(MINUTE).await?.unwrap();
    let next = task.complete_and_claim(json!({"commit": "abc"}), []).await?.unwrap();
    assert_eq!(next.id(), second.key);
    next.release().await?;
    let again = heron.claim_task_by_id(&second.key).await?;
    again.fail(Failure::fatal("not needed")).await?;
    amber.redrive_task(&second.key).await?;
    amber.cancel_task(&second.key, Some("not needed".to_owned())).await?;
    assert!(heron.claim_task([]).await?.is_none());
    amber.create_tasks((0..4).map(|n| NewTask::titled(format!("Part {n}"))).collect()).await?;
    let worked = heron
        .worker([])
        .concurrency(2)
        .lease(MINUTE)
        .until_empty()
        .run(async |task| match task.title() {
            "Part 3" => Err(Failure::fatal("odd")),
            title => Ok(title.to_owned()),
        })
        .await?;
    assert_eq!((worked.completed, worked.failed, worked.retried, worked.lost), (3, 1, 0, 0));
    amber.close().await?;
    heron.close().await
}

#[tokio::test]
async fn agents_and_people_talk() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let (amber, heron) = (agent("amber", dir.path()).await?, agent("heron", dir.path()).await?);
    let thread =
        amber.post_thread("Keys", "Which ones?").to("@heron").priority(ThreadPriority::High).tag("ops").await?;
    assert_eq!(heron.mailbox().next().await?.message.content, "Which ones?");
    let mut thread_of_amber = amber.follow_thread(&thread.thread, 1).await?;
    heron.reply(&thread.thread, "All of them").status(ThreadStatus::Resolved).await?;
    assert_eq!(thread_of_amber.next().await?.content, "All of them");
    let inbox = amber.inbox(10).await?;
    amber.mark_read(&inbox).await?;

    let approval = amber.request_approval("deploy", "Deploy 2.0").payload("v2").diff("+2").quorum(1).await?;
    assert_eq!(approval.decision_within(Duration::ZERO).await?, Decision::Pending);
    let asked = approval.look().await?;
    amber.connection().vote("eve", &asked, Ballot::approve()).await?;
    assert_eq!(approval.decision().await?, Decision::Approved);
    amber.log_decision("deploy", "2.0", "All tests pass").await?;

    amber.working_on("nothing").await?;
    amber.busy_for(MINUTE).await?;
    assert_eq!(heron.agents().await?.len(), 2);
    assert!(heron.hung(MINUTE).await?.is_empty());
    amber.close().await?;
    assert!(matches!(amber.create_task("Too late").await, Err(Error::Stale { noun: Noun::Session, .. })));
    heron.close().await
}

#[tokio::test]
async fn programs_without_an_agent_read_and_switch() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::new(dir.path(), dir.path().join("state"));
    config.backend = BackendChoice::Files;
    config.namespace = Some("shop".to_owned());
    let connection = Connection::open(config, Style::OneShot).await?;
    let store = connection.store().await?;
    assert_eq!(store.extent().await?.entries, 0);
    assert!(!connection.opened().await?.serving.degraded);
    let error = connection.switch(EngineKind::Redis, "eve").await.unwrap_err();
    assert_eq!(error.disposition(), Disposition::Permanent, "{error}");
    Ok(())
}

#[tokio::test]
async fn groups_and_pauses_hold_tasks_back() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let amber = agent("amber", dir.path()).await?;
    let first = amber.create_task(NewTask::titled("Greet").tag("chat").group("chat/42")).await?;
    amber.create_task(NewTask::titled("Answer").tag("chat").group("chat/42").group_limit(1)).await?;

    assert!(amber.pause_tasks(TaskScope::tag("chat"), Some("the model is down".to_owned())).await?);
    assert_eq!(amber.pauses().await?[0].scope(), TaskScope::tag("chat"));
    assert!(amber.claim_task("chat").await?.is_none());
    assert!(amber.resume_tasks(TaskScope::tag("chat")).await?);

    let task = amber.claim_task("chat").await?.unwrap();
    assert_eq!(task.id(), first.key);
    assert!(amber.claim_task("chat").await?.is_none());
    task.release().await?;
    amber.close().await
}

#[tokio::test]
async fn schedules_and_limiters_set_the_pace() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let amber = agent("amber", dir.path()).await?;
    let digest = amber.schedule("digest", "0 9 * * 1-5", "Write the digest").zone("Europe/Paris").await?;
    assert_eq!((digest.name.as_str(), digest.zone.as_str()), ("digest", "Europe/Paris"));
    assert_eq!(amber.store().await?.schedules().await?.len(), 1);
    assert!(amber.unschedule("digest").await?);

    let limiter = amber.limiter("model", MINUTE).requests(1_000).tokens(450_000).burst(Duration::from_secs(5));
    let mut reservation = limiter.take(500).await?;
    reservation.used(123).await;
    limiter.pause(60 * MINUTE).await?;
    match limiter.take(500).wait(Duration::ZERO).await {
        Err(Error::RateLimited { name, retry_after, .. }) => assert!(name == "model" && retry_after > MINUTE),
        other => panic!("{other:?}"),
    }
    amber.close().await
}

#[tokio::test]
async fn workflows_receive_messages_and_save_steps() -> Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let amber = agent("amber", dir.path()).await?;
    let order = amber.create_task("Double it").await?;
    assert!(amber.send_to_task(&order.key, 21).key("amount").await?);

    let worker = amber.worker([]).until_empty().run(async |task| {
        let amount: u32 = task.receive("amount").timeout(MINUTE).await?;
        let doubled = task.step("double", async || Ok::<_, Failure>(2 * amount)).await?;
        Ok(doubled)
    });
    assert_eq!(worker.await?.completed, 1);
    assert_eq!(amber.wait_task(&order.key).await?.result::<u32>()?, 42);
    amber.close().await
}
