//! Requests that arrive long after their process has died.

use agentcoord::core::engine::EngineKind;
use agentcoord::core::task::{TaskFilter, TaskQueue};
use agentcoord::{Config, Connection, CoordinationClient, ProcessLifetime};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;

use super::process::{Orders, Process, histories, let_all_go, with_short_timeouts};
use crate::failover::wait_until_voided;
use crate::place::Place;

/// A title that occurs only in the request.
const TITLE: &str = "late-packet";

/// A process behind a network that holds its last request back.
struct Network {
    _server: RedisServer,
    proxy: FaultProxy,
    place: Place,
    dies: Process,
}

impl Network {
    async fn new() -> Self {
        let server = RedisServer::start();
        let (proxy, place) = (FaultProxy::start(server.port()), Place::on(&server.url()));
        proxy.hold_requests(Requests::containing(TITLE));
        // No outage is part of these tests: a Redis that is slow on a busy machine must not look like one.
        let orders = Orders::new(1, place.dir.path(), &proxy.url());
        let orders = Orders {
            only: Some(TITLE.to_owned()),
            ..orders
        };
        std::fs::create_dir_all(histories(place.dir.path())).unwrap();
        let mut dies = orders.start();
        dies.ready().await;
        Self {
            _server: server,
            proxy,
            place,
            dies,
        }
    }

    /// Kills the process after it has sent its request, which stays on its way.
    async fn process_dies(&mut self) {
        let_all_go(self.place.dir.path());
        assert!(self.proxy.wait_held(1, TEST_TIMEOUT), "it has not asked");
        self.dies.is_killed().await;
    }

    /// Delivers the held request.
    fn arrives(&self) {
        let held = self.proxy.held();
        self.proxy.release_requests();
        assert!(
            self.proxy.wait_delivered(held, TEST_TIMEOUT),
            "the server has not got it"
        );
    }

    /// Opens a session with a direct connection to Redis. It is the leader if there is no other.
    async fn session(&self, name: &str) -> CoordinationClient {
        with_short_timeouts(self.place.session(name)).await.unwrap()
    }
}

async fn tasks(client: &CoordinationClient) -> usize {
    let filter = TaskFilter {
        text: Some(TITLE.to_owned()),
        limit: 10,
        ..TaskFilter::default()
    };
    TaskQueue::list(&client.store().await.unwrap(), &filter)
        .await
        .unwrap()
        .items
        .len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packet_of_a_dead_process_that_arrives_late_does_nothing() {
    let mut network = Network::new().await;
    let session = network.session("leader").await;
    let since = session.store().await.unwrap().state().await.unwrap().csn;
    network.process_dies().await;
    wait_until_voided(&session, since, &network.dies.client()).await;
    network.arrives();
    assert_eq!(tasks(&session).await, 0);
    session.close().await.unwrap();
}

/// Checks that a late request that was never settled does nothing after the workspace was moved to files and back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packet_of_a_dead_process_that_arrives_after_two_switches_does_nothing() {
    let mut network = Network::new().await;
    network.process_dies().await;
    let mut config = Config::new(network.place.dir.path(), network.place.dir.path().join("state"));
    config.redis_url.clone_from(&network.place.redis_url);
    let person = Connection::unopened(config, ProcessLifetime::OneShot).unwrap();
    for engine in [EngineKind::Files, EngineKind::Redis] {
        person.switch(engine, "human:eve").await.unwrap();
    }
    network.arrives();
    let session = network.session("leader").await;
    assert_eq!(tasks(&session).await, 0);
    session.close().await.unwrap();
}

/// Checks that a late request that was never settled takes effect without a switch, which shows that the other tests
/// are meaningful.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packet_of_a_dead_process_counts_until_its_request_is_settled() {
    let mut network = Network::new().await;
    network.process_dies().await;
    network.arrives();
    let session = network.session("leader").await;
    assert_eq!(tasks(&session).await, 1, "also when it was asked more than once");
    session.close().await.unwrap();
}
