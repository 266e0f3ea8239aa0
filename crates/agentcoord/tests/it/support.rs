//! Helpers that several test modules share.

use agentcoord::CoordinationClient;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskDetail};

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
