//! Saved steps and waits in a task's handler.

mod approvals;
mod batches;
mod chats;
mod concurrency;
mod concurrent_waits;
mod endings;
mod failures;
mod first_runs;
mod handover;
mod many_steps;
mod messages;
mod questions;
mod races;
mod sections;
mod state;
mod step_options;
mod steps;
mod streams;
mod subtasks;
mod withdrawals;

use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::{ApprovalInfo, ApprovalStatus, Ballot};
use agentcoord::core::ids::Id;
use agentcoord::task::TaskInfo;
use agentcoord::workflow::WaitCause;
use agentcoord::{CoordinationClient, Failure, Task};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::support::find_task;

const HOUR: Duration = Duration::from_secs(3_600);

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

/// Lists the requests with this name, whatever their status.
async fn list_requests(agent: &CoordinationClient, name: &str) -> Vec<ApprovalInfo> {
    let mut requests = agent.store().await.unwrap().approvals().list(None).await.unwrap();
    requests.retain(|request| request.action_type == name);
    requests
}

async fn wait_for_request(agent: &CoordinationClient, name: &str) {
    let deadline = agentcoord_testkit::wait::Deadline::new("the request");
    while list_requests(agent, name).await.is_empty() {
        deadline.pause(name).await;
    }
}

/// Votes on the pending request with this name.
async fn vote_on(agent: &CoordinationClient, name: &str, ballot: Ballot) {
    let mut requests = list_requests(agent, name).await.into_iter();
    let request = requests.find(|request| request.status == ApprovalStatus::Pending);
    agent.connection().vote("ada", &request.unwrap(), ballot).await.unwrap();
}

/// Returns the result of a task that has to have completed.
async fn read_result<T: DeserializeOwned>(agent: &CoordinationClient, id: &str) -> T {
    let outcome = agent.wait_task(id).timeout(Duration::ZERO).await.unwrap();
    outcome.result().unwrap()
}

async fn step_names(agent: &CoordinationClient, task: &TaskInfo) -> Vec<String> {
    let steps = agent.store().await.unwrap().saved_steps(&task.id).await.unwrap();
    steps.into_iter().map(|step| step.name).collect()
}
