//! Waiting for tasks, and reading their results.

use std::time::{Duration, SystemTime};

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::task::{SettleTask, TaskDetail, TaskStatus};
use agentcoord::task::OutcomeKind;
use agentcoord::{Error, Failure, NewTask};
use agentcoord_testkit::{TEST_TIMEOUT, size, wait};

use crate::support::task_waits::{add_task, catch_up, complete, create_chain, outcome_names, prune, start_waiting};
use crate::support::test_env::TestEnv;

on_both_backends!(
    outcomes_come_back_in_input_order_and_only_result_fails,
    wait_outlasts_retries_but_not_a_redrive,
    any_and_timeout_return_the_rest_as_unfinished,
    lost_ancestor_makes_a_task_unreachable,
    settled_task_shields_its_dependents_from_its_ancestors,
    pruned_results_are_never_null,
    bad_ids_fail_before_waiting,
    join_task_reads_its_inputs_in_creation_order,
    every_option_has_a_setter,
);

async fn outcomes_come_back_in_input_order_and_only_result_fails(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let worker = env.session("worker").await.unwrap();
    let sum = add_task(&coord, "sum").await;
    let empty = add_task(&coord, "empty").await;
    let broken = add_task(&coord, "broken").await;
    let dropped = add_task(&coord, "dropped").await;
    let ids = [&dropped, &sum, &broken, &empty, &sum];
    let wait = start_waiting(&coord, &ids).await;

    complete(&worker, &sum, [1, 2]).await;
    complete(&worker, &empty, ()).await;
    let task = worker.claim_task_by_id(&broken).await.unwrap();
    task.fail(Failure::fatal("bad prompt")).await.unwrap();
    worker.cancel_task(&dropped, Some("too late".into())).await.unwrap();

    let outcomes = wait.await.unwrap();
    assert_eq!(
        outcome_names(&outcomes),
        ["cancelled", "completed", "failed", "completed", "completed"]
    );
    assert_eq!(outcomes[0].kind.to_string(), "cancelled by agent:worker: too late");
    assert_eq!(outcomes[1].result::<[u8; 2]>().unwrap(), [1, 2]);
    assert!(matches!(outcomes[1].result::<String>(), Err(Error::Invalid { .. })));
    assert_eq!(
        outcomes[2].result::<()>().unwrap_err().to_string(),
        format!("task `{broken}` has no result: failed: bad prompt")
    );
    assert_eq!(outcomes[3].result::<Option<u8>>().unwrap(), None);

    let connection = Connection::open(env.config(), ProcessLifetime::OneShot).await.unwrap();
    assert_eq!(connection.wait_tasks(ids).await.unwrap(), outcomes);
}

async fn wait_outlasts_retries_but_not_a_redrive(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let flaky = add_task(&coord, NewTask::titled("flaky").max_attempts(2).backoff(Duration::ZERO)).await;
    let slow = add_task(&coord, "slow").await;
    let wait = start_waiting(&coord, &[&flaky, &slow]).await;

    for reason in ["first", "second"] {
        let task = coord.claim_task_by_id(&flaky).await.unwrap();
        task.fail(Failure::retry(reason)).await.unwrap();
        catch_up(&coord).await;
    }
    coord.retry_task(&flaky).await.unwrap();
    let second_wait = start_waiting(&coord, &[&flaky]).await;
    complete(&coord, &flaky, 1).await;
    complete(&coord, &slow, 2).await;

    let dead = OutcomeKind::Failed {
        status: TaskStatus::Dead,
        reason: "second".to_owned(),
    };
    assert_eq!(wait.await.unwrap()[0].kind, dead);
    assert_eq!(second_wait.await.unwrap()[0].result::<u8>().unwrap(), 1);
}

async fn any_and_timeout_return_the_rest_as_unfinished(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let slow = add_task(&coord, "slow").await;
    let fast = add_task(&coord, "fast").await;
    let any = tokio::spawn(coord.wait_tasks([&slow, &fast]).any().into_future());
    let abandoned = start_waiting(&coord, &[&slow, &fast]).await;
    abandoned.abort();

    coord.claim_task_by_id(&slow).await.unwrap().detach();
    complete(&coord, &fast, ()).await;

    let outcomes = any.await.unwrap().unwrap();
    let status = TaskStatus::Claimed;
    assert_eq!(outcomes[0].kind, OutcomeKind::Unfinished { status });
    assert!(matches!(outcomes[0].result::<()>(), Err(Error::NoResult { .. })));
    assert!(outcomes[1].is_completed());

    for timeout in [Duration::ZERO, Duration::from_millis(20)] {
        let wait = coord.wait_tasks([&slow, &fast]).timeout(timeout);
        assert_eq!(wait.await.unwrap(), outcomes);
    }
}

async fn lost_ancestor_makes_a_task_unreachable(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let [first, second, _, last] = create_chain(&coord).await;
    let wait = start_waiting(&coord, &[&last]).await;

    complete(&coord, &first, ()).await;
    coord.cancel_task(&second, None).await.unwrap();

    let outcome = wait.await.unwrap().remove(0);
    let dependency = second.clone();
    assert_eq!(outcome.kind, OutcomeKind::Unreachable { dependency });
    assert_eq!(outcome.title.as_deref(), Some("link"));
    assert_eq!(coord.wait_task(&last).await.unwrap(), outcome);
    assert_eq!(coord.wait_task(&last).timeout(Duration::ZERO).await.unwrap(), outcome);

    coord.retry_task(&second).await.unwrap();
    let outcome = coord.wait_task(&last).timeout(Duration::ZERO).await.unwrap();
    assert!(!outcome.is_finished());
}

async fn settled_task_shields_its_dependents_from_its_ancestors(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let [first, second, third, last] = create_chain(&coord).await;
    let wait = start_waiting(&coord, &[&last]).await;

    coord
        .run(SettleTask {
            key: second.clone(),
            note: None,
        })
        .await
        .unwrap();
    coord.cancel_task(&first, None).await.unwrap();
    catch_up(&coord).await;
    complete(&coord, &third, ()).await;
    complete(&coord, &last, ()).await;

    assert_eq!(outcome_names(&wait.await.unwrap()), ["completed"]);
}

async fn pruned_results_are_never_null(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let [part, join] = create_chain(&coord).await;
    complete(&coord, &part, 7).await;
    let task = coord.claim_task_by_id(&join).await.unwrap();

    coord.cancel_task(&join, None).await.unwrap();
    prune(&coord).await;

    let inputs = task.dependency_results().await.unwrap();
    assert_eq!(outcome_names(&inputs), ["pruned"]);
    assert!(matches!(inputs[0].result::<Option<u8>>(), Err(Error::NoResult { .. })));
    assert!(matches!(coord.wait_task(&part).await, Err(Error::NotFound { .. })));
}

async fn bad_ids_fail_before_waiting(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    // Two of 17 IDs start with the same digit.
    let tasks = coord.create_tasks((0..17).map(|_| "open".into()).collect());
    let mut ids: Vec<_> = tasks.await.unwrap().into_iter().map(|task| task.key).collect();
    ids.sort();
    let shared = &ids.windows(2).find(|pair| pair[0][..1] == pair[1][..1]).unwrap()[0][..1];

    let wait_with = |bad| coord.wait_tasks([ids[0].as_str(), bad]);
    assert!(matches!(wait_with("0123456789").await, Err(Error::NotFound { .. })));
    assert!(matches!(wait_with("not an id").await, Err(Error::Invalid { .. })));
    assert!(matches!(wait_with(shared).await, Err(Error::Ambiguous { .. })));
    assert_eq!(coord.wait_tasks(&ids[..0]).any().await.unwrap(), []);
}

async fn join_task_reads_its_inputs_in_creation_order(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let parts = coord.create_tasks((0..40).map(|_| "part".into()).collect());
    let parts = parts.await.unwrap();
    let join = add_task(&coord, NewTask::titled("join").depends_on_all(&parts)).await;
    for (n, part) in parts.iter().enumerate().rev() {
        complete(&coord, &part.key, n).await;
    }

    let task = coord.claim_task_by_id(&join).await.unwrap();
    let inputs = task.dependency_results().await.unwrap();
    let numbers: Vec<usize> = inputs.iter().map(|input| input.result().unwrap()).collect();
    assert_eq!(numbers, Vec::from_iter(0..40));
}

async fn every_option_has_a_setter(env: &TestEnv) {
    let coord = env.session("planner").await.unwrap();
    let minute = Duration::from_secs(60);
    let task = NewTask::titled("Deploy").description("to production").requires("prod");
    let task = task.max_attempts(5).backoff(minute).lease(2 * minute).delay(minute);

    let TaskDetail { task, description, .. } = coord.task(&add_task(&coord, task).await).await.unwrap();
    assert_eq!(description.as_deref(), Some("to production"));
    assert_eq!(task.requires, ["prod"]);
    assert_eq!((task.max_attempts, task.status), (5, TaskStatus::Scheduled));
    assert_eq!((task.backoff.unwrap().first, task.lease), (60_000, Some(120_000)));

    let overdue = add_task(&coord, NewTask::titled("x").not_before(SystemTime::UNIX_EPOCH + minute)).await;
    assert_eq!(coord.task(&overdue).await.unwrap().task.not_before, Some(60_000));
    let never = coord.create_task(NewTask::titled("x").delay(Duration::MAX)).await;
    assert!(matches!(never, Err(Error::Invalid { .. })));
}

#[tokio::test]
async fn all_waits_share_one_follower_that_stops_with_the_last() {
    let env = TestEnv::shared();
    let coord = env.session("planner").await.unwrap();
    let redis = ::redis::Client::open(env.redis_url.as_deref().unwrap()).unwrap();
    let followers = || {
        let mut connection = redis.get_connection().unwrap();
        let clients: String = ::redis::cmd("CLIENT").arg("LIST").query(&mut connection).unwrap();
        clients.matches("cmd=xread").count()
    };
    let until_followers = async |count| {
        wait::until_async(&format!("{count} followers"), async || followers() == count).await;
    };

    let tasks = (0..size::pick(300, 10_000)).map(|_| "part".into()).collect();
    let tasks = coord.create_tasks(tasks).await.unwrap();
    let waits = tasks.iter().map(|task| coord.wait_task(task).into_future());
    let waits: Vec<_> = waits.map(tokio::spawn).collect();
    catch_up(&coord).await;
    tokio::time::timeout(TEST_TIMEOUT, until_followers(1)).await.unwrap();

    let worker = coord.worker([]).concurrency(16).until_empty();
    worker
        .run(|task| async move { Ok(task.id().to_owned()) })
        .await
        .unwrap();
    for (task, wait) in tasks.iter().zip(waits) {
        assert_eq!(wait.await.unwrap().unwrap().result::<String>().unwrap(), task.key);
    }
    tokio::time::timeout(TEST_TIMEOUT, until_followers(0)).await.unwrap();
}
