//! Idempotency keys, when a repeated request has its payload's maps in another order.

use std::time::Duration;

use agentcoord::approval::{Ballot, Decision};
use agentcoord::core::json::JsonText;
use agentcoord::{Error, Failure, NewTask};
use futures_util::future::try_join_all;

use crate::support::test_env::TestEnv;
use crate::support::{WORKFLOW, start_workflow};

const FIRST: &str = r#"{"items":{"tea":2,"mug":1},"notes":["a","b"]}"#;
const REORDERED: &str = r#"{"notes":["a","b"],"items":{"mug":1,"tea":2}}"#;
const DIFFERENT: &str = r#"{"items":{"tea":2,"mug":1},"notes":["b","a"]}"#;

on_both_backends!(
    only_the_order_in_a_payload_is_ignored,
    a_batch_may_mix_new_and_reordered_tasks,
    racing_clients_get_one_task,
    a_reordered_request_gets_the_same_approval,
);

fn order(key: &str, payload: &str) -> NewTask {
    let payload = JsonText::parse(payload).unwrap();
    NewTask::titled("Order").key(key).payload(payload).unwrap()
}

#[track_caller]
fn assert_key_reused(error: &Error) {
    assert!(
        matches!(
            error,
            Error::Refused {
                policy: "key_reused",
                ..
            }
        ),
        "{error}"
    );
}

async fn only_the_order_in_a_payload_is_ignored(env: &TestEnv) {
    let coord = env.session("shop").await.unwrap();
    let first = coord.create_task(order("7", FIRST).group("ada")).await.unwrap();

    let repeated = coord.create_task(order("7", REORDERED).group("ada")).await.unwrap();
    assert_eq!((repeated.id(), repeated.duplicate), (first.id(), true));

    for other in [
        order("7", DIFFERENT).group("ada"),
        order("7", REORDERED).group("bob"),
        order("7", REORDERED).priority(5).group("ada"),
    ] {
        assert_key_reused(&coord.create_task(other).await.unwrap_err());
    }
    assert_eq!(coord.tasks().await.unwrap().len(), 1);
    assert_eq!(coord.task(first.id()).await.unwrap().payload.unwrap(), FIRST);
}

async fn a_batch_may_mix_new_and_reordered_tasks(env: &TestEnv) {
    let coord = env.session("shop").await.unwrap();
    let first = coord.create_task(order("7", FIRST)).await.unwrap();

    let batch = vec![
        NewTask::titled("No key"),
        order("8", REORDERED),
        order("7", REORDERED),
        order("8", FIRST),
    ];
    let created = coord.create_tasks(batch).await.unwrap();
    assert_eq!(created[2].id(), first.id());
    assert_eq!(created[3].id(), created[1].id());
    assert_eq!(coord.task(created[1].id()).await.unwrap().payload.unwrap(), REORDERED);

    let refused = vec![order("9", FIRST), order("7", REORDERED), order("8", DIFFERENT)];
    assert_key_reused(&coord.create_tasks(refused).await.unwrap_err());
    assert_eq!(coord.tasks().await.unwrap().len(), 3);
}

async fn racing_clients_get_one_task(env: &TestEnv) {
    let coord = env.session("shop").await.unwrap();
    let calls = [FIRST, REORDERED].repeat(4);
    let calls = calls.iter().map(|payload| coord.create_task(order("7", payload)));

    let created = try_join_all(calls).await.unwrap();
    assert!(created.iter().all(|task| task.id() == created[0].id()));
    assert_eq!(created.iter().filter(|task| !task.duplicate).count(), 1);
}

async fn a_reordered_request_gets_the_same_approval(env: &TestEnv) {
    let coord = env.session("shop").await.unwrap();
    let request = |description, payload| coord.request_approval("ship", description).key("7").payload(payload);
    let first = request("Ship it", FIRST).await.unwrap();

    let repeated = request("Ship it", REORDERED).await.unwrap();
    assert_eq!(repeated.id(), first.id());
    assert_key_reused(&request("Ship it", DIFFERENT).await.unwrap_err());
    assert_key_reused(&request("Burn it", REORDERED).await.unwrap_err());

    let pending = first.look().await.unwrap();
    let ballot = Ballot::approve();
    coord.connection().vote("ada", &pending, ballot).await.unwrap();
    assert_eq!(repeated.decision().await.unwrap(), Decision::Approved);
}

#[tokio::test]
async fn an_old_key_only_passes_to_a_task_with_a_different_payload() {
    const DAY: Duration = Duration::from_secs(86_400);
    let sleeping = start_workflow(order("7", FIRST), async |task| {
        Ok::<_, Failure>(task.sleep("wait", 30 * DAY).await?)
    });
    let mut test = sleeping.await;
    test.skip_time(2 * DAY).await.unwrap();
    let first = test.task().await.unwrap().task.key;

    let repeated = test
        .client()
        .create_task(order("7", REORDERED).tag(WORKFLOW))
        .await
        .unwrap();
    assert_eq!(repeated.id(), first);

    let other = test
        .client()
        .create_task(order("7", DIFFERENT).tag(WORKFLOW))
        .await
        .unwrap();
    assert_ne!(other.id(), first);
}
