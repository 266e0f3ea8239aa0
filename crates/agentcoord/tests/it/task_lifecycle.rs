//! The task lifecycle: retries, start times, dependencies and cancellation.

use agentcoord::audit::Entry;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::limits;
use agentcoord::core::task::{Backoff, NewTask, TaskFilter, TaskStatus};
use agentcoord::{CoordinationClient, Error, Failure};
use agentcoord_testkit::TEST_TIMEOUT;

use crate::support::test_env::TestEnv;

on_both_backends!(
    cancelling_a_task_notifies_its_holder,
    failed_task_is_retried_after_its_backoff,
    error_is_redacted_and_stays_out_of_the_audit_log,
    scheduled_task_waits_for_its_start_time,
    dependent_task_runs_after_all_its_dependencies,
    payloads_and_results_are_limited_to_a_mebibyte,
    refused_completion_keeps_the_claim,
    large_batch_is_created_in_order,
    claim_by_id_never_waits,
    a_task_can_be_a_template,
);

async fn a_task_can_be_a_template(env: &TestEnv) {
    let client = env.session("planner").await.unwrap();
    let template = NewTask::titled("Square a number").tag("math");
    let first = create_task(&client, template.clone()).await;

    let refusal = client.create_task(template.clone()).await.unwrap_err();
    assert!(refusal.to_string().contains("`with_new_id`"), "{refusal}");

    let second = create_task(&client, template.with_new_id().payload(2).unwrap()).await;
    assert_ne!(first, second);
    let copy = client.task(&second).await.unwrap();
    assert_eq!(copy.task.tags, ["math"]);
    assert_eq!(copy.payload.as_deref(), Some("2"));
}

async fn create_task(client: &CoordinationClient, task: NewTask) -> String {
    client.create_task(task).await.unwrap().key
}

async fn claim_next(client: &CoordinationClient) -> agentcoord::Task {
    client
        .claim_task(Vec::<String>::new())
        .wait(TEST_TIMEOUT)
        .await
        .unwrap()
        .unwrap()
}

async fn cancelling_a_task_notifies_its_holder(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let key = create_task(&one, NewTask::titled("a task")).await;
    let task = claim_next(&one).await;

    let ((), cancelled) = tokio::join!(task.lost(), two.cancel_task(&key, Some("not needed".into())));
    cancelled.unwrap();
    assert!(matches!(task.complete(()).await, Err(Error::Stale { owner: None, .. })));

    assert_eq!(two.retry_task(&key).await.unwrap(), TaskStatus::Pending);
    assert_eq!(claim_next(&one).await.attempt(), 1);

    one.close().await.unwrap();
    two.close().await.unwrap();
}

async fn failed_task_is_retried_after_its_backoff(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let fragile = NewTask::titled("fragile").backoff(Backoff::from_pause(50));
    create_task(&one, fragile).await;
    let task = claim_next(&one).await;

    let fail = async { task.fail(Failure::retry("no luck")).await.unwrap() };
    let (retried, status) = tokio::join!(claim_next(&two), fail);
    assert_eq!((retried.attempt(), status), (2, TaskStatus::Scheduled));
    assert_eq!(retried.detail().failed_attempts[0].reason, "no luck");

    retried.fail(Failure::fatal("never")).await.unwrap();
    let log = two.store().await.unwrap().audit().read(0, 100).await.unwrap();
    assert!(
        log.items
            .iter()
            .any(|e| e.entry.contains("dead_letter") && e.entry.contains("agent:two")),
        "{log:?}"
    );

    one.close().await.unwrap();
    two.close().await.unwrap();
}

async fn error_is_redacted_and_stays_out_of_the_audit_log(env: &TestEnv) {
    let client = env.session("one").await.unwrap();
    let key = create_task(&client, NewTask::titled("Notify")).await;
    let error = "error sending request for url (https://ann:abc@example.org/hooks)";
    claim_next(&client).await.fail(Failure::fatal(error)).await.unwrap();

    let log = client.store().await.unwrap().audit().read(0, 100).await.unwrap();
    let entry = Entry::decode(&log.items.last().unwrap().entry).unwrap();
    assert_eq!(entry.reason, "its last attempt failed");
    let stored = client.task(&key).await.unwrap().task.error.clone();
    assert_eq!(stored, Some(error.replace("abc", "[redacted]")));

    client.close().await.unwrap();
}

async fn scheduled_task_waits_for_its_start_time(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    let (_, clock) = one.store().await.unwrap().now().await.unwrap();
    let start_time = clock.wall + 300;
    let mut later = NewTask::titled("later");
    later.not_before = Some(start_time);

    let (task, key) = tokio::join!(claim_next(&two), create_task(&one, later));
    assert_eq!(task.id(), key);

    let (_, clock) = one.store().await.unwrap().now().await.unwrap();
    assert!(clock.wall >= start_time);

    one.close().await.unwrap();
    two.close().await.unwrap();
}

async fn dependent_task_runs_after_all_its_dependencies(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let parts: Vec<NewTask> = (0..100).map(|n| NewTask::titled(format!("part {n}"))).collect();
    let mut keys = Vec::new();
    for part in parts {
        keys.push(create_task(&one, part).await);
    }

    let mut whole = NewTask::titled("whole");
    whole.depends_on = keys.clone();
    let whole = create_task(&one, whole).await;

    let mut unknown = NewTask::titled("x");
    unknown.depends_on = [keys.clone(), vec!["0123456789".into()]].concat();
    assert!(
        matches!(one.create_task(unknown).await, Err(Error::NotFound { .. })),
        "even when it takes more than one transaction to look them up"
    );

    for _ in &keys {
        claim_next(&one).await.complete(()).await.unwrap();
    }
    assert_eq!(claim_next(&one).await.id(), whole);

    one.close().await.unwrap();
}

async fn payloads_and_results_are_limited_to_a_mebibyte(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let text = |bytes: usize| Some(format!("\"{}\"", "x".repeat(bytes - 2)));
    let with_payload = |title, bytes| {
        let mut task = NewTask::titled(title);
        task.payload = text(bytes);
        task
    };

    let key = create_task(&one, with_payload("large", limits::BLOB_BYTES)).await;
    let refused = one.create_task(with_payload("larger", limits::BLOB_BYTES + 1)).await;
    assert!(
        matches!(refused, Err(Error::Invalid { field: "payload", .. })),
        "{refused:?}"
    );

    claim_next(&one)
        .await
        .complete("x".repeat(limits::STEP_BYTES - 2))
        .await
        .unwrap();
    let store = one.store().await.unwrap();
    let detail = store.tasks().show(&IdPrefix::parse("id", &key).unwrap()).await.unwrap();
    assert_eq!(
        (detail.payload, detail.result),
        (text(limits::BLOB_BYTES), text(limits::STEP_BYTES))
    );

    create_task(&one, NewTask::titled("another")).await;
    let refused = claim_next(&one)
        .await
        .complete("x".repeat(limits::STEP_BYTES - 1))
        .await;
    assert!(
        matches!(refused, Err(Error::Invalid { field: "result", .. })),
        "{refused:?}"
    );

    one.close().await.unwrap();
}

async fn refused_completion_keeps_the_claim(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    create_task(&one, NewTask::titled("a task")).await;
    let task = claim_next(&one).await;
    let too_long = || "x".repeat(limits::STEP_BYTES);

    assert!(matches!(
        task.complete(too_long()).await,
        Err(Error::Invalid { field: "result", .. })
    ));

    assert_eq!(
        task.fail(Failure::fatal("the result is too long")).await.unwrap(),
        TaskStatus::Failed
    );
    assert!(
        matches!(task.release().await, Err(Error::Stale { .. })),
        "the claim is over"
    );

    one.close().await.unwrap();
}

async fn large_batch_is_created_in_order(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let titles: Vec<String> = (0..=2 * limits::CREATE_CHUNK).map(|n| format!("task {n:03}")).collect();

    let created = one
        .create_tasks(titles.iter().map(NewTask::titled).collect())
        .await
        .unwrap();

    let all = TaskFilter {
        limit: 1_000,
        ..TaskFilter::default()
    };
    let page = one.store().await.unwrap().tasks().list(&all).await.unwrap();
    let listed: Vec<(&str, &str)> = page
        .items
        .iter()
        .map(|task| (task.key.as_str(), task.title.as_str()))
        .collect();
    let expected: Vec<(&str, &str)> = created
        .iter()
        .zip(&titles)
        .map(|(task, title)| (task.key.as_str(), title.as_str()))
        .collect();
    assert_eq!(listed, expected);

    assert_eq!(one.create_tasks(Vec::<NewTask>::new()).await.unwrap(), []);
    one.close().await.unwrap();
}

async fn claim_by_id_never_waits(env: &TestEnv) {
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();
    create_task(&one, NewTask::titled("another")).await;
    let key = create_task(&one, NewTask::titled("wanted")).await;

    let task = one.claim_task_by_id(&key).await.unwrap();
    assert_eq!((task.id(), task.title()), (key.as_str(), "wanted"));
    assert!(matches!(two.claim_task_by_id(&key).await, Err(Error::Held { .. })));

    task.complete(()).await.unwrap();
    assert!(matches!(
        two.claim_task_by_id(&key).await,
        Err(Error::WrongState { .. })
    ));

    one.close().await.unwrap();
    two.close().await.unwrap();
}
