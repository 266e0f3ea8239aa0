//! Saved steps and waits in a task's handler.

mod approvals;
mod batches;
mod concurrency;
mod endings;
mod failures;
mod first_runs;
mod handover;
mod many_steps;
mod messages;
mod races;
mod sections;
mod step_options;
mod steps;
mod streams;
mod subtasks;

use std::sync::Arc;

use agentcoord::approval::Ballot;
use agentcoord::core::ids::Id;
use agentcoord::task::TaskInfo;
use agentcoord::workflow::WaitCause;
use agentcoord::{CoordinationClient, Failure, Task};
use serde::Serialize;

use crate::support::find_task;

/// Stands in for a model, which never gives the same answer twice.
async fn ask_model() -> Result<String, Failure> {
    Ok(Id::random().to_string())
}

/// Runs the handler for the next task, and returns the state of the task with this ID afterwards.
async fn run_once<F, T>(
    agent: &CoordinationClient,
    id: &str,
    handler: impl Fn(Arc<Task>) -> F + Send + Sync + 'static,
) -> TaskInfo
where
    F: Future<Output = Result<T, Failure>> + Send + 'static,
    T: Serialize + 'static,
{
    let worker = agent.worker([]).limit(1).run(handler);
    agentcoord_testkit::wait::for_future("a run of the handler", worker)
        .await
        .unwrap();
    find_task(agent, id).await
}

fn awaited_request(task: &TaskInfo) -> String {
    match task.facts().wait().map(|wait| wait.cause) {
        Some(WaitCause::Approval(id)) => id,
        _ => panic!("the task isn't waiting for approval: {task:?}"),
    }
}

async fn vote(agent: &CoordinationClient, task: &TaskInfo, ballot: Ballot) {
    let request = agent.approval(awaited_request(task)).look().await.unwrap();
    agent.connection().vote("ada", &request, ballot).await.unwrap();
}

async fn step_names(agent: &CoordinationClient, task: &TaskInfo) -> Vec<String> {
    let steps = agent.store().await.unwrap().saved_steps(&task.id).await.unwrap();
    steps.into_iter().map(|step| step.name).collect()
}
