//! Real-world Redis deployments: the ways to connect to them, and the ways they can be misconfigured.

mod cluster;
mod compose;
mod misconfiguration;
mod outside_git;
mod sentinel;
mod services;
mod slow_links;
mod small_plans;
mod tls;

use agentcoord::CoordinationClient;

/// Locks a path without waiting, and releases it again.
async fn lock_and_release(client: &CoordinationClient, path: &str) {
    let lock = client.lock_file(path).await.unwrap();
    lock.release().await.unwrap();
}
