//! The basic operations of a session, on both backends.

use std::time::Duration;

use agentcoord::Error;
use agentcoord::approval::{Ballot, Decision};
use agentcoord::core::agent::AgentRegistry;
use agentcoord::core::lock::{FileLocks, RevokeLock};
use agentcoord::core::op::Actor;
use agentcoord::core::task::NewTask;
use agentcoord_testkit::TEST_TIMEOUT;
use serde_json::json;

use crate::support::test_env::TestEnv;

on_both_backends!(
    lock_passes_from_one_session_to_the_next,
    dropped_wait_leaves_the_queue,
    dropping_a_guard_releases_the_lock,
    lock_after_a_dropped_guard_gets_a_new_token,
    closing_a_session_passes_its_lock_on,
    waiting_claim_gets_a_new_task,
    approval_blocks_until_a_person_votes,
    revoked_lock_is_lost_and_passes_on,
    closing_one_clone_ends_the_session_for_all,
    guard_keeps_its_session_alive,
    session_lists_locks_agents_and_tasks,
);

async fn lock_passes_from_one_session_to_the_next(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let first = one.lock_file("src/a.rs").intent("first").await.unwrap();

    let refused = two.lock_file("./src/a.rs").await;
    assert!(matches!(refused, Err(Error::Held { holder, .. }) if holder.as_deref() == Some("one")));

    let waiting = two.lock_file("src/a.rs").wait(TEST_TIMEOUT);
    let (second, released) = tokio::join!(waiting, first.release());
    released.unwrap();
    let second = second.unwrap();
    assert_eq!(second.paths()[0].as_str(), "src/a.rs");

    second.release().await.unwrap();
    one.close().await.unwrap();
    two.close().await.unwrap();
}

async fn dropped_wait_leaves_the_queue(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let held = one.lock_file("a").await.unwrap();

    let waited = tokio::time::timeout(
        Duration::from_millis(100),
        two.lock_file("a").wait(TEST_TIMEOUT).into_future(),
    )
    .await;
    assert!(waited.is_err(), "the lock is held");

    two.close().await.unwrap();
    let path = held.paths()[0].clone();
    assert!(one.store().await.unwrap().at(&path).await.unwrap().waiters.is_empty());

    held.release().await.unwrap();
    one.close().await.unwrap();
}

async fn dropping_a_guard_releases_the_lock(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();

    drop(one.lock_file("a").await.unwrap());
    let acquired = two.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();

    acquired.release().await.unwrap();
    one.close().await.unwrap();
    two.close().await.unwrap();
}

async fn lock_after_a_dropped_guard_gets_a_new_token(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let first = one.lock_file("a").await.unwrap();
    let before = first.token();
    drop(first);

    let second = one.lock_file("a").await.unwrap();
    assert!(second.token() > before, "a released grant isn't reused");

    second.release().await.unwrap();
    one.close().await.unwrap();
}

async fn closing_a_session_passes_its_lock_on(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let held = one.lock_file("a").await.unwrap();

    let (acquired, closed) = tokio::join!(two.lock_file("a").wait(TEST_TIMEOUT).into_future(), one.close());
    closed.unwrap();

    held.lost().await;
    assert!(matches!(held.release().await, Err(Error::Stale { .. })));

    acquired.unwrap().release().await.unwrap();
    two.close().await.unwrap();
}

async fn waiting_claim_gets_a_new_task(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let worker = env.session("worker").await.unwrap();
    let mut task = NewTask::titled("build it");
    task.tags = vec!["backend".into()];
    task.description = Some("with care".into());

    let (claimed, created) = tokio::join!(
        worker.claim_task(["backend"]).wait(TEST_TIMEOUT).into_future(),
        lead.create_task(task)
    );

    let claimed = claimed.unwrap().unwrap();
    assert_eq!(claimed.id(), created.unwrap().key);
    assert_eq!(claimed.detail().description.as_deref(), Some("with care"));

    claimed.complete(json!({})).await.unwrap();
    assert!(worker.claim_task(["backend"]).await.unwrap().is_none());

    lead.close().await.unwrap();
    worker.close().await.unwrap();
}

async fn approval_blocks_until_a_person_votes(env: &TestEnv) {
    let agent = env.session("agent").await.unwrap();
    let approval = agent.request_approval("deployment", "ship 2.0").await.unwrap();
    assert_eq!(
        approval.decision_within(Duration::ZERO).await.unwrap(),
        Decision::Pending
    );

    let request = approval.look().await.unwrap();
    let vote = agent.connection().vote("ada", &request, Ballot::approve());
    let (decision, voted) = tokio::join!(approval.decision(), vote);
    voted.unwrap();

    assert_eq!(decision.unwrap(), Decision::Approved);
    assert_eq!(approval.decision().await.unwrap(), Decision::ConsumedBefore);

    agent.close().await.unwrap();
}

async fn closing_one_clone_ends_the_session_for_all(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let clone = one.clone();
    let held = clone.lock_file("a").await.unwrap();

    one.close().await.unwrap();
    held.lost().await;

    assert!(matches!(clone.lock_file("b").await, Err(Error::Stale { .. })));
    clone.close().await.expect("closing twice should succeed");

    two.lock_file("a").await.unwrap().release().await.unwrap();
    two.close().await.unwrap();
}

async fn guard_keeps_its_session_alive(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let held = one.lock_file("a").await.unwrap();

    drop(one);
    assert!(matches!(two.lock_file("a").await, Err(Error::Held { .. })));

    drop(held);
    let lock = two.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();
    lock.release().await.unwrap();
    two.close().await.unwrap();
}

async fn session_lists_locks_agents_and_tasks(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let held = one.lock_file("a").await.unwrap();
    one.create_task("build it").await.unwrap();

    assert_eq!(one.locks().await.unwrap()[0].0.as_str(), "a");
    assert_eq!(one.agents().await.unwrap()[0].name, "one");
    assert_eq!(one.tasks().await.unwrap()[0].title, "build it");
    assert!(one.hung(TEST_TIMEOUT).await.unwrap().is_empty());

    held.release().await.unwrap();
    one.close().await.unwrap();
}

async fn revoked_lock_is_lost_and_passes_on(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let held = one.lock_file("a").await.unwrap();

    let audit = agentcoord::audit::Entry::new("human:ada", "revocation", "lock on a", "it hangs")
        .encode()
        .unwrap();
    let revoke = RevokeLock {
        number: None,
        path: held.paths()[0].clone(),
        reason: "it hangs".to_owned(),
        audit,
    };
    let human = Actor::Human("ada".into());

    let (acquired, revoked) = tokio::join!(
        two.lock_file("a").wait(TEST_TIMEOUT).into_future(),
        one.connection().run(&human, revoke)
    );
    assert_eq!(revoked.unwrap().grants[0].token, held.token());

    held.lost().await;
    assert!(matches!(held.release().await, Err(Error::Stale { .. })));

    acquired.unwrap().release().await.unwrap();
    one.close().await.unwrap();
    two.close().await.unwrap();
}

#[test]
fn blocked_executor_does_not_lose_the_session() {
    let env = TestEnv::sqlite();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let ttl = Duration::from_secs(4);
    let agent = runtime.block_on(env.session("agent").ttl(ttl).into_future()).unwrap();
    let held = runtime.block_on(agent.lock_file("a").into_future()).unwrap();

    // Block the agent's executor for three times the session's TTL.
    std::thread::sleep(3 * ttl);

    runtime.block_on(async {
        let store = agent.store().await.unwrap();
        assert!(store.verify(&held.paths()[0], held.token()).await.unwrap().current);
        assert_eq!(
            AgentRegistry::list(&store, false).await.unwrap()[0].state,
            agentcoord::core::agent::AgentState::Active
        );

        held.release().await.unwrap();
        agent.close().await.unwrap();
    });
}
