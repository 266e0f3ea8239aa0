//! A task creates its subtasks once, and always gets the same outcomes.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::task::CreateTasks;
use agentcoord::core::workflow::{CallLogRecord, SaveCallLog, SaveStep, SpawnSubtasks};
use agentcoord::task::TaskStatus;
use agentcoord::workflow::StepKind;
use agentcoord::{Failure, NewTask, Task};
use anyhow::Context;

use super::run_once;
use crate::support::cloning;
use crate::support::test_env::TestEnv;

on_both_backends!(
    retry_repeats_only_the_failed_subtasks,
    subtasks_failure_fails_its_parent_at_once,
    other_errors_after_a_failed_subtask_are_retried,
    error_that_only_quotes_a_failed_subtask_is_retried,
    outcomes_stay_as_they_were_at_the_timeout,
    interrupted_fan_out_is_finished_and_can_be_cancelled,
    reordered_subtasks_get_their_own_outcomes,
    subtask_that_would_deadlock_on_an_ancestors_group_is_refused,
);

async fn retry_repeats_only_the_failed_subtasks(env: &TestEnv) {
    async fn handle(task: Arc<Task>, is_fixed: bool) -> Result<String, Failure> {
        match task.title() {
            "job" => {}
            "flaky" if !is_fixed => return Err(Failure::fatal("the source is down")),
            title => return Ok(title.to_owned()),
        }

        let flaky = NewTask::titled("flaky");
        let dependent = NewTask::titled("dependent").depends_on(flaky.id.as_str());
        let outcomes = task
            .subtasks("parts", [NewTask::titled("good"), flaky, dependent])
            .await?;

        let kinds: Vec<_> = outcomes.iter().map(|outcome| outcome.kind.word()).collect();
        let results: Result<Vec<String>, _> = outcomes.iter().map(|outcome| outcome.result()).collect();
        Ok(results.map_err(|_| Failure::fatal(kinds.join(" ")))?.join(" "))
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    agent
        .worker([])
        .until_empty()
        .run(|task| handle(task, false))
        .await
        .unwrap();
    let task = agent.task(&id).await.unwrap().task;
    assert_eq!(task.error.as_deref(), Some("completed failed unreachable"));

    agent.retry_task(&id).await.unwrap();
    let summary = agent
        .worker([])
        .until_empty()
        .run(|task| handle(task, true))
        .await
        .unwrap();
    assert_eq!((summary.completed, summary.released), (3, 1));
    assert_eq!(
        agent.task(&id).await.unwrap().result.unwrap(),
        r#""good flaky dependent""#
    );
}

async fn subtasks_failure_fails_its_parent_at_once(env: &TestEnv) {
    #[derive(Debug, thiserror::Error)]
    enum AppError {
        #[error(transparent)]
        Coordination(agentcoord::Error),
    }

    async fn handle(task: Arc<Task>) -> anyhow::Result<()> {
        let outcomes = task.subtasks("parts", [NewTask::titled("part").tag("part")]).await?;
        if task.title() == "in a step" {
            return Ok(task.step("read", async || outcomes[0].result()).await?);
        }
        let result = outcomes[0].result();
        match task.title() {
            "plain" => Ok(result?),
            "transparent" => Ok(result.map_err(AppError::Coordination)?),
            _ => result.context("the upload is unusable"),
        }
    }

    let agent = env.session("worker").await.unwrap();
    let create = async |title| agent.create_task(NewTask::titled(title).tag("job")).await.unwrap().key;
    let run = async |count| agent.worker("job").limit(count).run(cloning(handle)).await.unwrap();
    let mut parents = Vec::new();
    for title in ["plain", "transparent", "with context", "in a step"] {
        parents.push(create(title).await);
    }
    run(4).await;

    while let Some(part) = agent.claim_task("part").await.unwrap() {
        part.fail(Failure::fatal("corrupt")).await.unwrap();
    }
    run(4).await;
    for id in &parents {
        let task = agent.task(id).await.unwrap().task;
        assert_eq!((task.status, task.attempt), (TaskStatus::Failed, 1), "{:?}", task.error);
    }
}

async fn other_errors_after_a_failed_subtask_are_retried(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let stranger = agent.create_task("stranger").await.unwrap().key;
    agent.cancel_task(&stranger, None).await.unwrap();
    let job = |title| NewTask::titled(title).max_attempts(2).backoff(Duration::ZERO);
    let created = agent.create_tasks(vec![job("notify"), job("wait")]).await.unwrap();

    let worker = agent.worker([]).until_empty().run(cloning(async move |task| {
        if task.title() == "part" {
            return Err(Failure::fatal("corrupt"));
        }
        let outcomes = task.subtasks("parts", ["part"]).await?;
        if task.title() == "notify" {
            return Err(Failure::retry(format!(
                "could not report that task {} failed",
                outcomes[0].id
            )));
        }
        Ok(task.client().wait_task(&stranger).await?.result::<()>()?)
    }));
    worker.await.unwrap();

    for job in created {
        let task = agent.task(job.id()).await.unwrap().task;
        assert_eq!((task.status, task.attempt), (TaskStatus::Dead, 2));
    }
}

async fn error_that_only_quotes_a_failed_subtask_is_retried(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> anyhow::Result<()> {
        if task.title() == "part" {
            return Err(Failure::fatal("no such model").into());
        }
        let outcomes = task.subtasks("parts", ["part"]).await?;
        let why = outcomes[0].result::<()>().unwrap_err();

        let is_down = task.attempt() == 1;
        let spare = task.step("spare", async || if is_down { Err("busy") } else { Ok(()) });
        spare.await.with_context(|| format!("tried a spare, since {why}"))
    }

    let agent = env.session("worker").await.unwrap();
    let job = NewTask::titled("job").backoff(Duration::from_millis(1));
    let id = agent.create_task(job).await.unwrap().key;
    agent.worker([]).until_empty().run(cloning(handle)).await.unwrap();

    let task = agent.task(&id).await.unwrap().task;
    assert_eq!(
        (task.status, task.attempt),
        (TaskStatus::Completed, 2),
        "{:?}",
        task.error
    );
}

async fn outcomes_stay_as_they_were_at_the_timeout(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let run = async || {
        let task = agent.claim_task_by_id(&id).await.unwrap();
        assert_eq!(task.subtasks("none", [""; 0]).await.unwrap(), []);
        let outcomes = task
            .subtasks("parts", ["slow"])
            .timeout(Duration::from_millis(20))
            .await
            .unwrap();
        task.release().await.unwrap();
        outcomes
    };

    let first = run().await;
    assert!(!first[0].is_finished());
    let slow = agent.claim_task_by_id(&first[0].id).await.unwrap();
    slow.complete("late").await.unwrap();
    assert_eq!(run().await, first);
}

async fn interrupted_fan_out_is_finished_and_can_be_cancelled(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let counts = async || agent.store().await.unwrap().now().await.unwrap().0;

    // This is as far as a worker got before it was killed.
    let task = agent.claim_task([]).await.unwrap().unwrap();
    let start = SaveStep::new(
        task.detail().task.id.clone(),
        task.token(),
        StepKind::Subtasks { count: 250 },
        "parts".into(),
    );
    agent.run(start).await.unwrap();
    let first = SpawnSubtasks {
        key: id.clone(),
        token: task.token(),
        name: "parts".into(),
        after: None,
        tasks: CreateTasks::new(vec!["part".into()]).tasks,
        retry: Vec::new(),
        options: Vec::new(),
    };
    agent.run(first).await.unwrap();
    task.release().await.unwrap();

    let task = run_once(&agent, &id, async |task| {
        Ok(task.subtasks("parts", ["part"; 250]).await?.len())
    })
    .await;
    assert_eq!((task.status, counts().await.pending), (TaskStatus::Scheduled, 250));

    agent.cancel_task(&id, None).await.unwrap();
    assert_eq!(counts().await.cancelled, 251);
}

async fn reordered_subtasks_get_their_own_outcomes(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    // This run only provides the call log, for one that's killed after it has created the first subtask.
    let task = agent.claim_task([]).await.unwrap().unwrap();
    let listed = task.subtasks("parts", ["ada", "bob", "eve"]).timeout(Duration::ZERO);
    let created = listed.await.unwrap();
    let full_id = task.detail().task.id.clone();
    let log = agent.store().await.unwrap().call_log_with_entries(&full_id).await;
    let entries = log.unwrap().1.unwrap();
    task.fail(Failure::fatal("copied")).await.unwrap();
    agent.restart_task(&id).await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    let log = SaveCallLog::new(full_id.clone(), task.token(), CallLogRecord::default(), entries);
    agent.run(log).await.unwrap();
    let start = SaveStep::new(full_id, task.token(), StepKind::Subtasks { count: 3 }, "parts".into());
    agent.run(start.with_timeout(Some(0))).await.unwrap();
    let first = SpawnSubtasks {
        key: id.clone(),
        token: task.token(),
        name: "parts".into(),
        after: None,
        tasks: CreateTasks::new(vec!["ada".into()]).tasks,
        retry: Vec::new(),
        options: Vec::new(),
    };
    agent.run(first).await.unwrap();
    task.release().await.unwrap();

    let mut seen = Vec::new();
    for titles in [["eve", "bob", "ada"], ["ada", "bob", "eve"], ["bob", "eve", "ada"]] {
        let task = agent.claim_task([]).await.unwrap().unwrap();
        assert_eq!(task.id(), id);
        let outcomes = task.subtasks("parts", titles).timeout(Duration::ZERO).await.unwrap();
        task.release().await.unwrap();

        for (title, outcome) in titles.iter().zip(outcomes) {
            assert_eq!(outcome.title.as_deref(), Some(*title));
            seen.push(outcome.id);
        }
    }
    seen.sort();
    seen.dedup();
    assert_eq!(seen.len(), created.len());
}

async fn subtask_that_would_deadlock_on_an_ancestors_group_is_refused(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        let subtask = match task.title() {
            "job" => NewTask::titled("part"),
            "part" => NewTask::titled("leaf").group("acme").group_limit(2),
            _ => return Ok(()),
        };
        Ok(task.subtasks("parts", [subtask]).await?[0].result()?)
    }

    let agent = env.session("worker").await.unwrap();
    let job = || NewTask::titled("job").max_attempts(1).group("acme");

    // With a higher limit, waiting parents make way, even if they had every place.
    agent
        .create_tasks(vec![job().group_limit(2), job().group_limit(2)])
        .await
        .unwrap();
    assert_eq!(agent.worker([]).until_empty().run(handle).await.unwrap().completed, 6);

    let id = agent.create_task(job()).await.unwrap().key;
    agent.worker([]).until_empty().run(handle).await.unwrap();
    let error = agent.task(&id).await.unwrap().task.record.error.unwrap();
    assert!(
        error.contains("`acme/parts`") && error.contains(&format!("task {id} is in this group")),
        "{error}"
    );
}
