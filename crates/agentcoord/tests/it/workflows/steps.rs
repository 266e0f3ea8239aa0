//! Steps, sleeps, and what the worker does when a handler misuses them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Error, Failure, NewTask, Task};
use agentcoord_testkit::wait;
use anyhow::Context;

use super::{ask_model, run_once, step_names};
use crate::support::test_env::TestEnv;
use crate::support::{cloning, find_task};

const HOUR: Duration = Duration::from_secs(3_600);

on_both_backends!(
    steps_match_by_name_and_each_try_keeps_its_outcome,
    errors_keep_their_meaning_inside_anyhow,
    misuse_is_fatal_even_if_it_is_ignored,
    call_whose_result_is_lost_is_only_repeated_on_request,
    loop_that_ignores_the_end_of_its_run_is_dropped,
    loop_that_ignores_a_lost_session_can_be_dropped,
    wait_lets_running_steps_save_first,
    blocking_wait_ends_when_the_claim_is_lost,
    worker_stays_until_its_waiting_task_has_finished,
);

async fn steps_match_by_name_and_each_try_keeps_its_outcome(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    let plan = task.step("plan", ask_model).await.unwrap();
    let failed = task.step("draft", async || Err::<String, _>("overloaded")).await;
    assert!(matches!(failed, Err(WorkflowError::Failed { .. })));
    let draft = task.step("draft", ask_model).await.unwrap();
    task.sleep("pause", Duration::from_millis(5)).await.unwrap();
    task.release().await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    wait::for_future("a sleep that's over", task.sleep("pause", HOUR))
        .await
        .unwrap();
    task.step("added by a deploy", ask_model).await.unwrap();
    let replayed = task.step("draft", ask_model).await.unwrap_err();
    assert_eq!(
        Failure::from(replayed),
        Failure::retry("step `draft` failed: overloaded")
    );
    assert_eq!(task.step("draft", ask_model).await.unwrap(), draft);
    assert_eq!(task.step("plan", ask_model).await.unwrap(), plan);
}

async fn errors_keep_their_meaning_inside_anyhow(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    for (title, expected) in [
        ("snooze", (TaskStatus::Scheduled, 0)),
        ("fatal", (TaskStatus::Failed, 1)),
        ("retry", (TaskStatus::Scheduled, 1)),
        ("wait", (TaskStatus::Scheduled, 0)),
    ] {
        let id = agent
            .create_task(NewTask::titled(title).backoff(HOUR))
            .await
            .unwrap()
            .key;
        let worker = agent.worker([]).limit(1).run(cloning(async |task| {
            let failure = match task.title() {
                "snooze" => Failure::snooze(HOUR, "busy"),
                "fatal" => Failure::fatal("hopeless"),
                "retry" => Failure::retry("unlucky"),
                _ => return task.sleep("pause", HOUR).await.context("in a tool"),
            };
            task.step("ask", async || Err(failure)).await.context("in a tool")
        }));
        worker.await.unwrap();

        let task = find_task(&agent, &id).await;
        assert_eq!((task.status, task.attempt), expected, "{title}");
    }
}

async fn misuse_is_fatal_even_if_it_is_ignored(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    for reason in ["inside step", "another name", "isn't a `u8`"] {
        let id = agent.create_task(reason).await.unwrap().key;
        let task = agent.claim_task([]).await.unwrap().unwrap();
        task.step("paid", ask_model).await.unwrap();
        task.release().await.unwrap();

        let task = run_once(&agent, &id, async |task| {
            match task.title() {
                "inside step" => drop(task.step("outer", || task.sleep("pause", HOUR)).await),
                "another name" => drop(task.sleep("paid", HOUR).await),
                _ => drop(task.step("paid", async || Ok::<u8, Failure>(1)).await),
            }
            drop(task.complete("by hand").await);
            Ok("returned")
        })
        .await;

        assert_eq!(task.status, TaskStatus::Failed, "{reason}");
        assert!(task.error.as_ref().unwrap().contains(reason), "{task:?}");
        assert_eq!(step_names(&agent, &task).await[0], "paid");
    }
}

async fn call_whose_result_is_lost_is_only_repeated_on_request(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let calls = Arc::new(AtomicU64::new(0));
    let refund = move || {
        let count = calls.fetch_add(1, Ordering::Relaxed) + 1;
        // JSON has no keys like these.
        async move { Ok::<_, Failure>(BTreeMap::from([((1, 2), count)])) }
    };
    let pay = {
        let refund = refund.clone();
        move |task: Arc<Task>| {
            let refund = refund.clone();
            async move { Ok(task.step("refund", refund).await?.len()) }
        }
    };

    for _ in 0..2 {
        let task = run_once(&agent, &id, pay.clone()).await;
        assert_eq!(task.status, TaskStatus::Failed);
        assert!(task.error.as_ref().unwrap().contains("--from-step refund"));
        agent.retry_task(&id).await.unwrap();
    }
    run_once(&agent, &id, pay.clone()).await;
    agent.restart_task_from(&id, "refund").await.unwrap();
    run_once(&agent, &id, pay).await;
    assert_eq!(refund().await.unwrap()[&(1, 2)], 3);

    agent.retry_task(&id).await.unwrap();
    let task = run_once(&agent, &id, async |task| {
        let receipt: Option<String> = task.step("refund", async || ask_model().await.map(Some)).await?;
        assert_eq!(receipt, None);

        // This type was optional all along, so a null would pass for a real result.
        let dump = || async { Ok::<_, Failure>(Some("x".repeat(limits::STEP_BYTES))) };
        Ok(task.step("dump", dump).await?)
    })
    .await;
    assert!(task.error.as_ref().unwrap().contains("at most 8 MiB"));
    assert_eq!(
        step_names(&agent, &find_task(&agent, &id).await).await,
        ["refund", "dump"]
    );
}

/// Skips whatever goes wrong, until it's told to stop. A loop that never yields is caught by its neighbor not running.
async fn skip_errors(task: Arc<Task>) -> Result<(), Failure> {
    let neighbor_runs = AtomicU64::new(0);
    let neighbor = async {
        loop {
            neighbor_runs.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
    };

    let chat = async {
        for turn in 0u64.. {
            assert!(
                turn < neighbor_runs.load(Ordering::Relaxed) + 100,
                "the calls never yield"
            );
            let message = match task.title() {
                "misuse" => task.step("same name", ask_model).await,
                _ => task.receive::<String>(format!("turn-{turn}")).await,
            };
            if message.is_ok_and(|text| text == "bye") {
                break;
            }
        }
    };

    tokio::select! {
        () = chat => Ok(()),
        never = neighbor => never,
    }
}

async fn loop_that_ignores_the_end_of_its_run_is_dropped(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let ids = agent.create_tasks(vec!["wait".into(), "misuse".into()]).await.unwrap();
    let worker = agent.worker([]).concurrency(2).limit(2).run(skip_errors);
    wait::for_future("both handlers to be dropped", worker).await.unwrap();

    let waiting = find_task(&agent, ids[0].id()).await;
    assert_eq!((waiting.status, waiting.attempt), (TaskStatus::Scheduled, 0));
    let failed = find_task(&agent, ids[1].id()).await;
    assert!(failed.error.as_ref().unwrap().contains("used twice"), "{failed:?}");

    agent.send_to_task(&ids[0], "bye").await.unwrap();
    assert_eq!(
        run_once(&agent, ids[0].id(), skip_errors).await.status,
        TaskStatus::Completed
    );
}

async fn loop_that_ignores_a_lost_session_can_be_dropped(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    agent.create_task("chat").await.unwrap();
    let task = Arc::new(agent.claim_task([]).await.unwrap().unwrap());
    agent.clone().close().await.unwrap();

    // Dropping it takes another branch, which only gets to run if the calls yield.
    tokio::select! {
        biased;
        result = skip_errors(task) => panic!("the loop has ended with {result:?}"),
        () = async { for _ in 0..1_000 { tokio::task::yield_now().await } } => {}
    }
}

async fn wait_lets_running_steps_save_first(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    let task = run_once(&agent, &id, async |task| {
        let slow = async || {
            tokio::time::sleep(Duration::from_millis(100)).await;
            ask_model().await
        };
        Ok(tokio::try_join!(task.sleep("pause", HOUR), task.step("slow", slow))?)
    })
    .await;

    assert_eq!(task.facts().wait().unwrap().step, "pause");
    assert!(step_names(&agent, &task).await.contains(&"slow".to_owned()));
}

async fn blocking_wait_ends_when_the_claim_is_lost(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let task = agent.claim_task([]).await.unwrap().unwrap();

    let cancel = async {
        wait::until_async("the sleep", async || {
            step_names(&agent, &task.detail().task).await == ["pause"]
        })
        .await;
        agent.cancel_task(&id, None).await.unwrap();
    };
    let (slept, ()) = tokio::join!(wait::for_future("the loss", task.sleep("pause", HOUR)), cancel);
    assert!(matches!(slept, Err(WorkflowError::Backend(Error::Stale { .. }))));
}

async fn worker_stays_until_its_waiting_task_has_finished(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("sleeps").await.unwrap().key;
    let mut watch = agent.watch_task(&id).await.unwrap();
    let worker = tokio::spawn(agent.worker([]).until_empty().run(async |task| {
        if task.title() == "sleeps" {
            task.sleep("pause", HOUR).await?;
        }
        Ok(())
    }));
    while watch.next().await.unwrap().unwrap().facts().wait().is_none() {}

    let later = agent
        .create_task(NewTask::titled("later").delay(Duration::from_millis(200)))
        .await
        .unwrap();
    wait::for_future("the later task", agent.wait_task(later).into_future())
        .await
        .unwrap();
    agent.cancel_task(&id, None).await.unwrap();

    let summary = wait::for_future("the worker's exit", worker).await.unwrap().unwrap();
    assert_eq!((summary.completed, summary.released), (1, 1));
    while watch.next().await.unwrap().unwrap().status != TaskStatus::Cancelled {}
    assert_eq!(watch.next().await.unwrap(), None);
}
