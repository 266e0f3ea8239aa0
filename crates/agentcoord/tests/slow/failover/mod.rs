//! Redis fails and recovers while agents are working.

mod copies;
mod groups;
mod guards;
pub(crate) mod hosts;
mod lost_writes;
mod manual;
mod new_server;
mod outages;
mod partial;
mod shared;
mod streams;
mod task_waits;
mod timeouts;
mod trims;
mod workflows;

use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Csn;
use agentcoord::core::op::Verb;
use agentcoord::core::request::VoidRequest;
use agentcoord::core::table::Table;
use agentcoord::core::task::{TaskFilter, TaskQueue};
use agentcoord::session::SessionBuilder;
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_fs::{ModeLock, ModeRow, Namespace};
use agentcoord_testkit::{TEST_TIMEOUT, wait};

/// How long Redis must be healthy before the failback.
const RETURN_AFTER: Duration = Duration::from_millis(300);
/// How long Redis must be unresponsive before the failover, in the tests that have to wait for that.
const DETECTION: Duration = Duration::from_secs(4);

/// A server that's gone is noticed at once, so this keeps a stall on a busy machine from passing for an outage.
fn with_quick_failback(builder: SessionBuilder) -> SessionBuilder {
    builder.detection(TEST_TIMEOUT).return_after(RETURN_AFTER)
}

/// Sends a heartbeat, and returns the backend that served it.
async fn active_backend(client: &CoordinationClient) -> EngineKind {
    client.run(agentcoord::core::agent::Heartbeat::default()).await.unwrap();
    client.connection().opened().await.unwrap().serving.engine
}

async fn wait_for_backend(client: &CoordinationClient, wanted: EngineKind) {
    wait::until_ok_async(&format!("{wanted:?} to become active"), async || {
        if active_backend(client).await == wanted {
            Ok(())
        } else {
            Err(client.connection().condition().await)
        }
    })
    .await;
}

/// Waits until the log after `since` shows that one of `client`'s in-doubt requests was voided.
pub(crate) async fn wait_until_voided(session: &CoordinationClient, since: Csn, client: &str) {
    wait::until_async("the request to be voided", async || {
        let store = session.store().await.unwrap();
        let events = store.engine().events(since, 500).await.unwrap();
        let voids = events.iter().filter(|event| event.verb == VoidRequest::NAME);
        let mut slots = voids
            .flat_map(|event| &event.images)
            .filter(|image| image.table == Table::Ring);
        slots.any(|slot| slot.key.starts_with(client))
    })
    .await;
}

/// Records in the mode row that SQLite doesn't have all of Redis's data.
fn mark_replica_incomplete(namespace: &Namespace) {
    let row = ModeRow {
        replica_complete: false,
        ..namespace.mode_row().unwrap().unwrap()
    };
    ModeLock::take(namespace).unwrap().write(&row).unwrap();
}

/// Waits until there's no leader that could still write.
async fn wait_for_leader_exit(namespace: &Namespace) {
    wait::until_async("the leader to exit", async || LeaderLock::try_take(namespace).is_some()).await;
}

/// Returns the titles of all tasks, sorted.
async fn task_titles(client: &CoordinationClient) -> Vec<String> {
    let filter = TaskFilter {
        limit: 100,
        ..TaskFilter::default()
    };
    let page = TaskQueue::list(&client.store().await.unwrap(), &filter).await.unwrap();

    let mut titles: Vec<String> = page.items.into_iter().map(|task| task.record.title).collect();
    titles.sort();
    titles
}
