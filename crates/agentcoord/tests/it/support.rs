//! Helpers that several test modules share.

use agentcoord::CoordinationClient;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{Task, TaskDetail};
use agentcoord_testkit::{TEST_TIMEOUT, wait};

/// Reads a task straight from the backend.
pub(crate) async fn find_task(client: &CoordinationClient, key: &str) -> Task {
    let id = IdPrefix::parse("id", key).unwrap();
    client.store().await.unwrap().tasks().find(&id).await.unwrap()
}

/// Reads a task and its details straight from the backend.
pub(crate) async fn show_task(client: &CoordinationClient, key: &str) -> TaskDetail {
    let id = IdPrefix::parse("id", key).unwrap();
    client.store().await.unwrap().tasks().show(&id).await.unwrap()
}

/// Locks a path without waiting, and releases it again.
pub(crate) async fn lock_and_release(client: &CoordinationClient, path: &str) {
    let lock = client.lock_file(path).await.unwrap();
    lock.release().await.unwrap();
}

/// Waits until some session is waiting for a task to claim.
pub(crate) async fn wait_for_claimant(client: &CoordinationClient) {
    let deadline = wait::Deadline::new("a waiting claim");
    while client.store().await.unwrap().now().await.unwrap().0.task_waiters == 0 {
        deadline.pause("no waiters").await;
    }
}

/// Awaits `work` with Tokio's clock stopped, so that a periodic check can't make up for a missing wake-up.
pub(crate) async fn without_timers<T>(work: impl Future<Output = T>) -> T {
    // While a blocking task is running, a paused clock doesn't jump ahead to the next timer.
    let (_running, finished) = std::sync::mpsc::channel::<()>();
    let watchdog = tokio::task::spawn_blocking(move || finished.recv_timeout(TEST_TIMEOUT));

    tokio::time::pause();
    let output = tokio::select! {
        output = work => output,
        _ = watchdog => panic!("no wake-up arrived"),
    };
    tokio::time::resume();
    output
}
