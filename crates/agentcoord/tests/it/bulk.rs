//! Cancelling and retrying many tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use agentcoord::flow::{TaskScope, TaskSelection};
use agentcoord::task::TaskStatus;
use agentcoord::{CoordinationClient, Error, Failure, NewTask};
use agentcoord_core::op::Actor;
use agentcoord_core::task::CancelTasks;
use agentcoord_testkit::wait;

use crate::support::test_env::TestEnv;

on_both_backends!(
    cancelling_a_busy_group_starts_none_of_its_backlog,
    a_claim_that_does_not_wait_gets_past_tasks_that_are_being_cancelled,
    a_cancellation_covers_tasks_that_its_listing_missed_but_not_later_ones,
    a_cancellation_spares_the_cleanups_that_it_causes,
    an_error_selects_only_failures,
    a_retry_goes_in_order_of_creation,
);

async fn create(client: &CoordinationClient, task: impl Into<NewTask>, count: usize) -> Vec<String> {
    let task = task.into();
    let tasks = (0..count).map(|_| task.with_new_id()).collect();
    let created = client.create_tasks(tasks).await.unwrap();
    created.into_iter().map(|task| task.key).collect()
}

async fn fail_next(client: &CoordinationClient, failure: Failure) {
    let task = client.claim_task([]).await.unwrap().unwrap();
    task.fail(failure).await.unwrap();
}

async fn cancelling_a_busy_group_starts_none_of_its_backlog(env: &TestEnv) {
    const LIMIT: usize = 4;
    let operator = env.session("operator").await.unwrap();
    let email = NewTask::titled("Send").group("acme").group_limit(LIMIT as u32);
    let keys = create(&operator, email, CancelTasks::MAX_KEYS + 10).await;

    let mailer = env.session("mailer").await.unwrap();
    let starts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&starts);
    let work = mailer.worker([]).concurrency(16).until_done().run(move |task| {
        counter.fetch_add(1, Ordering::Relaxed);
        async move {
            task.lost().await;
            Ok(())
        }
    });
    let cancel = async {
        wait::until_async("a full group", async || starts.load(Ordering::Relaxed) == LIMIT).await;
        operator.cancel_tasks(TaskScope::group("acme"), None).await.unwrap()
    };

    let (worked, cancelled) = tokio::join!(work, cancel);
    worked.unwrap();
    assert_eq!(starts.load(Ordering::Relaxed), LIMIT);
    assert_eq!(cancelled.len(), keys.len());
}

/// The process that asked for the cancellation may die, so this one doesn't finish it.
async fn a_claim_that_does_not_wait_gets_past_tasks_that_are_being_cancelled(env: &TestEnv) {
    let client = env.session("amber").await.unwrap();
    let keys = create(&client, "Send", 500).await;
    create(&client, "Unrelated", 1).await;

    client.run(CancelTasks::new(keys, None)).await.unwrap();
    assert_eq!(client.claim_task([]).await.unwrap().unwrap().title(), "Unrelated");
}

async fn a_cancellation_covers_tasks_that_its_listing_missed_but_not_later_ones(env: &TestEnv) {
    let client = env.session("amber").await.unwrap();
    let store = client.store().await.unwrap();
    // Cancelling the first admits the second, which gives that a new sequence number.
    let keys = create(&client, NewTask::titled("Send").group("acme"), 2).await;

    let selection = TaskSelection::new(TaskScope::All);
    let mut listing = selection.list_cancellable(&store).await.unwrap();
    listing.tasks.pop();
    create(&client, "Later", 1).await;

    let mut cancelled = Vec::new();
    let connection = client.connection();
    let cancel = connection.cancel_tasks(&Actor::System, &selection, &listing, None, &mut cancelled);
    cancel.await.unwrap();
    assert_eq!(cancelled, keys);
}

async fn a_cancellation_spares_the_cleanups_that_it_causes(env: &TestEnv) {
    let client = env.session("amber").await.unwrap();

    // Only some rounds fit in one millisecond.
    for _ in 0..50 {
        let keys = create(&client, NewTask::titled("Deploy").cleanup("deploy.cleanup"), 1).await;
        assert_eq!(client.cancel_tasks(TaskScope::All, None).await.unwrap(), keys);

        let cleanup = client.claim_task("deploy.cleanup").await.unwrap().unwrap();
        cleanup.complete(()).await.unwrap();
    }
}

async fn an_error_selects_only_failures(env: &TestEnv) {
    let client = env.session("amber").await.unwrap();
    let keys = create(&client, NewTask::titled("Ask").tag("llm"), 3).await;
    let other = create(&client, "Unrelated", 1).await;
    fail_next(&client, Failure::fatal("bad gateway")).await;
    fail_next(&client, Failure::fatal("no credit")).await;

    let with_error = |text| TaskSelection::new(TaskScope::All).error(text);
    let refused = client.cancel_tasks(with_error(" "), None).await;
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    assert_eq!(
        client.cancel_tasks(with_error("bad*way"), None).await.unwrap(),
        keys[..1]
    );

    let cancelled = client.cancel_tasks(TaskScope::tag("llm"), None).await.unwrap();
    assert_eq!(cancelled, [keys[2].as_str(), keys[1].as_str()]);
    assert_eq!(client.task(&other[0]).await.unwrap().task.status, TaskStatus::Pending);
}

async fn a_retry_goes_in_order_of_creation(env: &TestEnv) {
    let client = env.session("amber").await.unwrap();
    let message = NewTask::titled("Reply").max_attempts(1).group("chat");
    let keys = create(&client, message, 4).await;

    // The third is failed and the others are dead, so listings have it first.
    for failure in [Failure::retry, Failure::retry, Failure::fatal, Failure::retry] {
        fail_next(&client, failure("bad gateway")).await;
    }
    assert_eq!(client.retry_tasks(TaskScope::group("chat")).await.unwrap(), keys);

    for key in &keys {
        let task = client.claim_task([]).await.unwrap().unwrap();
        assert_eq!(task.id(), key);
        task.complete(()).await.unwrap();
    }
}
