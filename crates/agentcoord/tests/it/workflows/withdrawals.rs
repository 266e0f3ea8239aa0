//! A wait is withdrawn when its handler carries on without it, and stays open if the run merely ends.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::{ApprovalStatus, Ballot};
use agentcoord::task::TaskStatus;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::wait;
use tokio::task::JoinSet;

use super::{HOUR, ask_model, list_requests, read_result, run_once, vote_on, wait_for_request};
use crate::support::test_env::TestEnv;
use crate::support::{find_task, start_workflow};

on_both_backends!(
    the_losers_of_a_race_are_withdrawn,
    completing_withdraws_the_waits_of_a_join_set,
    an_error_that_is_retried_leaves_the_waits_open,
    a_stopping_worker_leaves_the_waits_open,
    a_task_that_fails_for_good_asks_again_when_it_is_retried,
    a_withdrawn_wait_begins_again_once_the_handler_keeps_it,
);

async fn list_statuses(agent: &CoordinationClient, name: &str) -> Vec<ApprovalStatus> {
    let requests = list_requests(agent, name).await;
    requests.iter().map(|request| request.status).collect()
}

/// Returns the status of a task's only subtask.
async fn find_subtask_status(agent: &CoordinationClient, id: &str) -> TaskStatus {
    let (parent, store) = (find_task(agent, id).await, agent.store().await.unwrap());
    let steps = store.saved_steps(&parent.id).await.unwrap();
    let parts = steps.iter().find(|step| step.name == "parts").unwrap();
    find_task(agent, &parts.targets.concat()).await.status
}

fn unserved_part() -> [NewTask; 1] {
    [NewTask::titled("part").requires("gpu")]
}

async fn the_losers_of_a_race_are_withdrawn(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<String, Failure> {
        tokio::select! {
            stop = task.receive::<()>("stop").topic("stop") => stop?,
            lost = task.receive::<String>("page") => panic!("{lost:?}"),
            lost = task.approval("go", "Go on") => panic!("{lost:?}"),
            lost = task.subtasks("parts", unserved_part()) => panic!("{lost:?}"),
        }
        let page = task.receive("page").await?;
        task.receive::<()>("end").topic("end").await?;
        Ok(page)
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, handle).await;
    assert_eq!(list_statuses(&agent, "go").await, [ApprovalStatus::Pending]);

    agent.send_to_task(&id, ()).topic("stop").await.unwrap();
    agent.send_to_task(&id, "late").await.unwrap();
    run_once(&agent, &id, handle).await;
    assert_eq!(find_subtask_status(&agent, &id).await, TaskStatus::Cancelled);

    agent.send_to_task(&id, ()).topic("end").await.unwrap();
    run_once(&agent, &id, handle).await;
    assert_eq!(read_result::<String>(&agent, &id).await, "late");
    assert_eq!(list_statuses(&agent, "go").await, [ApprovalStatus::Cancelled]);
}

#[tokio::test]
async fn a_loop_can_race_waits_with_the_same_names() {
    let listen = async |task: Arc<Task>| {
        let mut heard = Vec::new();
        while heard.len() < 4 {
            heard.push(tokio::select! {
                message = task.receive::<u32>("message") => message?,
                quiet = task.sleep("quiet", HOUR) => quiet.map(|()| 0)?,
            });
        }
        Ok::<_, Failure>(heard)
    };

    let mut test = start_workflow("Listen", listen).await;
    test.send(1).await.unwrap();
    test.skip_wait().await.unwrap();
    test.send(2).await.unwrap();
    test.send(3).await.unwrap();
    assert_eq!(test.result::<Vec<u32>>().await.unwrap(), [1, 0, 2, 3]);
}

async fn completing_withdraws_the_waits_of_a_join_set(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        let ask = |name: &'static str| {
            let task = Arc::clone(&task);
            async move { task.approval(name, "Go on").await.map(drop) }
        };
        let mut asking = JoinSet::from_iter(["ada", "bob"].map(ask));
        Ok(asking.join_next().await.unwrap()??)
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, handle).await;
    vote_on(&agent, "bob", Ballot::approve()).await;

    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Completed);
    assert_eq!(list_statuses(&agent, "ada").await, [ApprovalStatus::Cancelled]);
}

async fn an_error_that_is_retried_leaves_the_waits_open(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let job = NewTask::titled("job").backoff(Duration::from_millis(1));
    let id = agent.create_task(job).await.unwrap().key;

    let client = agent.clone();
    let handle = move |task: Arc<Task>| {
        let agent = client.clone();
        async move {
            let flaky = task.step("flaky", async || {
                wait_for_request(&agent, "go").await;
                if task.attempt() == 1 { Err("down") } else { Ok(()) }
            });
            Ok(tokio::try_join!(task.approval("go", "Go on").into_future(), flaky)?
                .0
                .id)
        }
    };

    assert_eq!(run_once(&agent, &id, handle.clone()).await.failed_attempts, Some(1));
    assert_eq!(list_statuses(&agent, "go").await, [ApprovalStatus::Pending]);
    vote_on(&agent, "go", Ballot::approve()).await;

    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Completed);
    assert_eq!(list_statuses(&agent, "go").await, [ApprovalStatus::Approved]);
}

async fn a_stopping_worker_leaves_the_waits_open(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    let client = agent.clone();
    let worker = agent.worker([]).grace(Duration::ZERO);
    let worker = worker.until(async move { wait_for_request(&client, "go").await });
    let worker = worker.run(async |task| {
        let endless = task.step("endless", std::future::pending::<Result<(), Failure>>);
        Ok(tokio::try_join!(task.approval("go", "Go on").into_future(), endless)?
            .0
            .id)
    });
    wait::for_future("the worker", worker).await.unwrap();

    assert_eq!(find_task(&agent, &id).await.status, TaskStatus::Pending);
    assert_eq!(list_statuses(&agent, "go").await, [ApprovalStatus::Pending]);
}

async fn a_task_that_fails_for_good_asks_again_when_it_is_retried(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        tokio::try_join!(
            task.approval("editor", "Publish it").into_future(),
            task.approval("owner", "Publish it").into_future(),
            task.subtasks("parts", unserved_part()).into_future(),
        )?;
        Ok(())
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, handle).await;
    vote_on(&agent, "editor", Ballot::reject("too long")).await;

    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Failed);
    assert_eq!(list_statuses(&agent, "owner").await, [ApprovalStatus::Cancelled]);
    assert_eq!(find_subtask_status(&agent, &id).await, TaskStatus::Cancelled);

    agent.retry_task(&id).await.unwrap();
    let task = run_once(&agent, &id, handle).await;
    assert_eq!(task.facts().wait().map(|wait| wait.others), Some(2), "{task:?}");
    assert_eq!(find_subtask_status(&agent, &id).await, TaskStatus::Pending);
    for name in ["editor", "owner"] {
        vote_on(&agent, name, Ballot::approve()).await;
    }
    let task = run_once(&agent, &id, handle).await;
    assert_eq!(task.facts().wait().unwrap().step, "parts");
}

async fn a_withdrawn_wait_begins_again_once_the_handler_keeps_it(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let job = NewTask::titled("job").backoff(Duration::from_millis(1));
    let id = agent.create_task(job).await.unwrap().key;

    let client = agent.clone();
    let handle = move |task: Arc<Task>| {
        let agent = client.clone();
        async move {
            let flaky = task.step("flaky", async || {
                wait_for_request(&agent, "go").await;
                if task.attempt() == 1 { Err("down") } else { Ok(()) }
            });
            let both = tokio::try_join!(task.approval("go", "Go on").into_future(), flaky);
            task.step("log", ask_model).await?;
            Ok(both?.0.id)
        }
    };

    run_once(&agent, &id, handle.clone()).await;
    assert_eq!(list_statuses(&agent, "go").await, [ApprovalStatus::Cancelled]);

    run_once(&agent, &id, handle.clone()).await;
    vote_on(&agent, "go", Ballot::approve()).await;
    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Completed);
}
