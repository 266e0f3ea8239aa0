//! A task's state and progress last until its handler replaces them.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::{TaskInfo, TaskStatus};
use agentcoord::{CoordinationClient, Error, Failure, NewTask, Task};
use agentcoord_testkit::wait;
use futures_util::TryStreamExt;

use super::{ask_model, run_once};
use crate::support::test_env::TestEnv;

on_both_backends!(
    state_and_progress_last_through_waits_retries_and_deploys,
    a_replay_of_concurrent_branches_repeats_no_report,
    state_has_a_limit,
);

async fn report(task: &Task, phase: u8) -> Result<(), Failure> {
    task.set_state(phase).await?;
    Ok(task.progress(phase.to_string(), Some(phase)).await?)
}

async fn expect_phase(agent: &CoordinationClient, id: &str, phase: u8) {
    let task = agent.task(id).await.unwrap().task;
    assert_eq!(task.state, Some(phase.to_string()));
    assert_eq!((&task.progress, task.percent), (&task.state, Some(phase)));
}

/// Returns each phase that a watcher has seen, once the task has finished.
async fn list_phases(watcher: impl TryStreamExt<Ok = TaskInfo, Error = Error>) -> Vec<u8> {
    let seen: Vec<_> = wait::for_future("the end", watcher.try_collect()).await.unwrap();
    let states = Vec::from_iter(seen.iter().filter_map(|task| task.state.clone()));
    assert!(states.is_sorted(), "{states:?}");

    let mut phases = Vec::from_iter(seen.iter().filter_map(|task| task.percent));
    phases.dedup();
    assert_eq!(states.last(), phases.last().map(u8::to_string).as_ref());
    phases
}

async fn state_and_progress_last_through_waits_retries_and_deploys(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        report(&task, 1).await?;
        task.step("draft", ask_model).await?;
        report(&task, 2).await?;
        task.receive::<()>("go").await?;
        report(&task, 3).await?;
        task.step("send", async || if task.attempt() == 1 { Err("down") } else { Ok(()) })
            .await?;
        task.step("file", || report(&task, 4)).await?;
        Ok(())
    }

    let agent = env.session("page").await.unwrap();
    let job = NewTask::titled("job").backoff(Duration::from_millis(1));
    let id = agent.create_task(job).await.unwrap().key;
    let watcher = agent.watch_task(&id).await.unwrap();

    for phase in 2..=4 {
        let worker = env.session(&format!("worker-{phase}")).await.unwrap();
        run_once(&worker, &id, handle).await;
        worker.close().await.unwrap();
        expect_phase(&agent, &id, phase).await;
        if phase == 2 {
            agent.send_to_task(&id, ()).await.unwrap();
        }
    }
    assert_eq!(list_phases(watcher).await, [1, 2, 3, 4]);
}

async fn a_replay_of_concurrent_branches_repeats_no_report(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        let follow = async |topic: &str| {
            let phase = task.receive("phase").topic(topic).await?;
            for phase in phase..phase + 3 {
                report(&task, phase).await?;
            }
            Ok::<_, Failure>(())
        };
        tokio::try_join!(follow("slow"), follow("fast"))?;
        Ok(())
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let watcher = agent.watch_task(&id).await.unwrap();
    for (topic, phase) in [("fast", 1), ("slow", 4)] {
        agent.send_to_task(&id, phase).topic(topic).await.unwrap();
        run_once(&agent, &id, handle).await;
        expect_phase(&agent, &id, phase + 2).await;
    }
    assert_eq!(list_phases(watcher).await, [1, 2, 3, 4, 5, 6]);
}

async fn state_has_a_limit(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let task = agent.claim_task([]).await.unwrap().unwrap();

    // The quotes count too.
    let largest = "x".repeat(64 * 1024 - 2);
    task.set_state(&largest).await.unwrap();
    let refusal = task.set_state(format!("{largest}x")).await.unwrap_err();
    assert!(matches!(refusal, Error::Invalid { field: "state", .. }), "{refusal:?}");

    task.complete(()).await.unwrap();
    let task = agent.task(&id).await.unwrap().task;
    assert_eq!(task.status, TaskStatus::Completed);
    assert_eq!(task.state.unwrap().len(), 64 * 1024);
}
