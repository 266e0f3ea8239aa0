//! An approval outlives its requester and a restart of the server that stores it.

use std::time::Duration;

use agentcoord::approval::{Ballot, Decision};
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::test_env::TestEnv;

on_both_backends!(
    restarted_requester_reattaches_by_id,
    restarted_requester_reattaches_by_key,
    only_the_requester_can_consume_a_decision,
    rejection_expiry_and_cancellation_are_distinguished,
    decision_wait_can_be_unbounded,
);

async fn vote(client: &CoordinationClient, id: &str, name: &str, ballot: Ballot) {
    let request = client.approval(id).look().await.unwrap();
    client.connection().vote(name, &request, ballot).await.unwrap();
}

async fn restarted_requester_reattaches_by_id(env: &TestEnv) {
    let first = env.session("agent").await.unwrap();
    let id = first
        .request_approval("deployment", "ship 2.0")
        .await
        .unwrap()
        .id()
        .to_owned();
    first.close().await.unwrap();

    let second = env.session("agent").await.unwrap();
    let approval = second.approval(&id);
    let (decision, ()) = tokio::join!(approval.decision(), vote(&second, &id, "ada", Ballot::approve()));
    assert_eq!(decision.unwrap(), Decision::Approved);

    second.close().await.unwrap();
}

async fn restarted_requester_reattaches_by_key(env: &TestEnv) {
    let first = env.session("agent").await.unwrap();
    let id = first
        .request_approval("deployment", "ship 2.0")
        .key("2.0")
        .await
        .unwrap()
        .id()
        .to_owned();

    // The backend still considers the first session live, so the second gets a different name.
    let second = env.session("agent").await.unwrap();
    assert_ne!(first.name(), second.name());

    let approval = second
        .request_approval("deployment", "ship 2.0")
        .key("2.0")
        .await
        .unwrap();
    assert_eq!(approval.id(), id);

    vote(&second, &id, "ada", Ballot::approve()).await;
    assert_eq!(approval.decision().await.unwrap(), Decision::Approved);

    first.close().await.unwrap();
    second.close().await.unwrap();
}

async fn only_the_requester_can_consume_a_decision(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let approval = one.request_approval("deployment", "ship 2.0").await.unwrap();
    vote(&two, approval.id(), "ada", Ballot::approve()).await;

    let refused = two.approval(approval.id()).decision().await;
    assert!(
        matches!(
            refused,
            Err(Error::Refused {
                policy: "not_requester",
                ..
            })
        ),
        "{refused:?}"
    );

    assert_eq!(approval.decision().await.unwrap(), Decision::Approved);

    one.close().await.unwrap();
    two.close().await.unwrap();
}

async fn rejection_expiry_and_cancellation_are_distinguished(env: &TestEnv) {
    let agent = env.session("agent").await.unwrap();
    let rejected = agent.request_approval("deployment", "one").await.unwrap();
    vote(&agent, rejected.id(), "ada", Ballot::reject("no")).await;
    assert_eq!(rejected.decision().await.unwrap(), Decision::Rejected);

    let expired = agent
        .request_approval("deployment", "two")
        .expires_in(Duration::from_millis(50))
        .await
        .unwrap();
    assert_eq!(expired.decision().await.unwrap(), Decision::Expired);

    let cancelled = agent.request_approval("deployment", "three").await.unwrap();
    let handle = agent.approval(cancelled.id());
    let (decision, cancel_result) = tokio::join!(handle.decision(), cancelled.cancel());
    cancel_result.unwrap();
    assert_eq!(decision.unwrap(), Decision::Cancelled);

    agent.close().await.unwrap();
}

async fn decision_wait_can_be_unbounded(env: &TestEnv) {
    let agent = env.session("agent").await.unwrap();
    let approval = agent.request_approval("deployment", "ship 2.0").await.unwrap();

    let voting = vote(&agent, approval.id(), "ada", Ballot::approve());
    let (decision, ()) = tokio::join!(approval.decision_within(Duration::MAX), voting);
    assert_eq!(decision.unwrap(), Decision::Approved);

    agent.close().await.unwrap();
}

#[tokio::test]
async fn pending_approval_survives_a_server_restart() {
    let mut server = RedisServer::start_with("redis-server", &["--appendfsync", "always"]);
    let env = TestEnv::with_redis_at(&server.url());
    let agent = env.session("agent").patience(TEST_TIMEOUT).await.unwrap();
    let approval = agent
        .request_approval("deployment", "ship 2.0")
        .diff("+ a line")
        .await
        .unwrap();
    let before = approval.look().await.unwrap();
    let id = approval.id().to_owned();
    let waiting = tokio::spawn(async move { approval.decision().await });

    server.restart();
    let person = env.session("person").patience(TEST_TIMEOUT).await.unwrap();
    let mut after = person.approval(&id).look().await.unwrap();
    // The lease clock stood still during the restart, so the same expiry comes sooner on it.
    assert!(after.deadline <= before.deadline);
    after.record.deadline = before.deadline;
    assert_eq!(after, before);

    vote(&person, &id, "ada", Ballot::approve()).await;
    assert_eq!(waiting.await.unwrap().unwrap(), Decision::Approved);

    agent.close().await.unwrap();
    person.close().await.unwrap();
}
