//! A claim says when its task has nothing to replay, so that a first run doesn't have to look.

use std::sync::Arc;

use agentcoord::{Failure, Task};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;
use agentcoord_testkit::wait;

use super::ask_model;
use crate::support::test_env::TestEnv;

const TASKS: usize = 12;

on_both_backends!(a_first_attempt_still_replays_what_an_interrupted_run_has_left);

fn count_history_reads(commands: &[String]) -> usize {
    let is_history_read = |command: &&String| command.contains("saved/") || command.contains("calls/");
    commands.iter().filter(is_history_read).count()
}

async fn draft(task: Arc<Task>) -> Result<String, Failure> {
    Ok(task.step("draft", ask_model).await?)
}

#[tokio::test]
async fn a_first_run_reads_no_history() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let agent = env.session("worker").await.unwrap();
    let create_each = async || {
        for _ in 0..TASKS {
            agent.create_task("job").await.unwrap();
        }
    };

    create_each().await;
    let mut traffic = Traffic::record(&server);
    let plain = agent.worker([]).limit(TASKS as u64).run(async |_| Ok(()));
    assert_eq!(plain.await.unwrap().completed, TASKS as u64);

    create_each().await;
    let backlog = agent.worker([]).concurrency(3).until_empty().run(draft);
    assert_eq!(backlog.await.unwrap().completed, TASKS as u64);

    // These tasks go to claims that are waiting for them.
    let waiting = agent.worker([]).concurrency(3).limit(TASKS as u64).run(draft);
    let (summary, ()) = tokio::join!(wait::for_future("the worker", waiting), create_each());
    assert_eq!(summary.unwrap().completed, TASKS as u64);
    assert_eq!(count_history_reads(&traffic.take()), 0);
}

/// A release gives the attempt back, so its number doesn't show whether the task has run before.
async fn a_first_attempt_still_replays_what_an_interrupted_run_has_left(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    let failed = task.step("plan", async || Err::<String, _>("overloaded")).await;
    assert!(failed.is_err());
    // This stores the failure in the call log, and saves nothing.
    let started = tokio::sync::Notify::new();
    let unfinished = task.step("draft", async || {
        started.notify_one();
        std::future::pending::<Result<String, Failure>>().await
    });
    tokio::select! {
        _ = unfinished => panic!("the step has finished"),
        () = started.notified() => {}
    }
    task.release().await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    assert_eq!(task.attempt(), 1);
    assert!(task.step("plan", ask_model).await.is_err());
    task.complete(()).await.unwrap();

    agent.create_task("job").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();
    let plan = task.step("plan", ask_model).await.unwrap();
    task.release().await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    assert_eq!(task.attempt(), 1);
    assert_eq!(task.step("plan", ask_model).await.unwrap(), plan);
}
