//! Redis is lost and comes back while agents work.

mod by_hand;
mod copies;
mod guards;
pub(crate) mod hosts;
mod outages;
mod partial;
mod shared;
mod task_waits;

use std::time::{Duration, Instant};

use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Csn;
use agentcoord::core::op::Verb;
use agentcoord::core::request::VoidRequest;
use agentcoord::core::table::Table;
use agentcoord::core::task::{TaskFilter, TaskQueue};
use agentcoord::{Connection, CoordinationClient, SessionBuilder};
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_testkit::TEST_TIMEOUT;

use crate::place::Place;

/// How long Redis must be healthy before the failback.
const RETURN_AFTER: Duration = Duration::from_millis(300);

/// Sets short times, so that tests do not wait long.
fn quick(builder: SessionBuilder) -> SessionBuilder {
    builder.detection(Duration::from_millis(400)).return_after(RETURN_AFTER)
}

/// Returns the engine that answers a heartbeat.
async fn engine(client: &CoordinationClient) -> EngineKind {
    client
        .run(agentcoord::core::agent::Heartbeat { progress: false })
        .await
        .unwrap();
    client.connection().opened().await.unwrap().serving.engine
}

/// Waits until an engine serves.
async fn served_by(client: &CoordinationClient, wanted: EngineKind) {
    let give_up = Instant::now() + TEST_TIMEOUT;
    while engine(client).await != wanted {
        assert!(
            Instant::now() < give_up,
            "{wanted:?} did not come to serve: {:?}",
            client.connection().condition().await
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the log after `since` shows that a request of this client was settled.
pub(crate) async fn settled(session: &CoordinationClient, since: Csn, client: &str) {
    let give_up = Instant::now() + TEST_TIMEOUT;
    loop {
        let store = session.store().await.unwrap();
        let events = store.engine().events(since, 500).await.unwrap();
        let voids = events.iter().filter(|event| event.verb == VoidRequest::NAME);
        let mut slots = voids
            .flat_map(|event| &event.images)
            .filter(|image| image.table == Table::Ring);
        if slots.any(|slot| slot.key.starts_with(client)) {
            return;
        }
        assert!(Instant::now() < give_up, "the request was not settled");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Opens the files of a workspace directly.
fn namespace(place: &Place, connection: &Connection) -> Namespace {
    let state_dir = StateDir::open(place.dir.path().join("state")).unwrap();
    Namespace::open(&state_dir, connection.namespace()).unwrap()
}

/// Waits until no leader is left that might still write.
async fn leader_has_ended(namespace: &Namespace) {
    let give_up = Instant::now() + TEST_TIMEOUT;
    while LeaderLock::try_take(namespace).is_none() {
        assert!(Instant::now() < give_up, "the leader does not end");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the titles of all tasks, sorted.
async fn titles(client: &CoordinationClient) -> Vec<String> {
    let page = TaskQueue::list(
        &client.store().await.unwrap(),
        &TaskFilter {
            limit: 100,
            ..TaskFilter::default()
        },
    )
    .await;
    let mut titles: Vec<String> = page.unwrap().items.into_iter().map(|task| task.record.title).collect();
    titles.sort();
    titles
}
