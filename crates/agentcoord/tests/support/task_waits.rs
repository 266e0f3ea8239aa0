//! Creates and finishes tasks, and waits for their outcomes.

use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::Actor;
use agentcoord::task::TaskOutcome;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::TEST_TIMEOUT;
use tokio::task::JoinHandle;

pub(crate) async fn add_task(coord: &CoordinationClient, task: impl Into<NewTask> + Send) -> String {
    coord.create_task(task).await.unwrap().key
}

pub(crate) async fn complete(coord: &CoordinationClient, id: &str, result: impl serde::Serialize + Send) {
    let task = coord.claim_task_by_id(id).await.unwrap();
    task.complete(result).await.unwrap();
}

/// Starts a wait, and gives it the chance to start following the log. Its outcomes must be right either way.
pub(crate) async fn start_waiting(coord: &CoordinationClient, ids: &[&String]) -> JoinHandle<Vec<TaskOutcome>> {
    let wait = coord.wait_tasks(ids);
    // A timeout of the wait itself would read the outcomes again, and hide a missed event.
    let wait = tokio::spawn(async { tokio::time::timeout(TEST_TIMEOUT, wait).await.unwrap().unwrap() });
    catch_up(coord).await;
    wait
}

/// Returns once the connection's follower has handled everything that has happened so far.
pub(crate) async fn catch_up(coord: &CoordinationClient) {
    // Only the follower can tell that a task is unreachable before the timeout.
    let lost = add_task(coord, "lost").await;
    let blocked = add_task(coord, NewTask::titled("blocked").depends_on(&lost)).await;
    coord.cancel_task(&lost, None).await.unwrap();
    coord.wait_task(&blocked).await.unwrap();
    coord.cancel_task(&blocked, None).await.unwrap();
}

pub(crate) fn outcome_names(outcomes: &[TaskOutcome]) -> Vec<&str> {
    outcomes.iter().map(|outcome| outcome.kind.word()).collect()
}

/// Creates tasks that each depend on the one before.
pub(crate) async fn create_chain<const N: usize>(coord: &CoordinationClient) -> [String; N] {
    let mut ids: Vec<String> = Vec::new();
    for _ in 0..N {
        ids.push(add_task(coord, NewTask::titled("link").depends_on_all(ids.last())).await);
    }
    ids.try_into().unwrap()
}

pub(crate) async fn prune(coord: &CoordinationClient) {
    let everything = PruneHistory { older_than: 0, keep: 0 };
    while coord.connection().run(&Actor::System, everything).await.unwrap().more {}
}
