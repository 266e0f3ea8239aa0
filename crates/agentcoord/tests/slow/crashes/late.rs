//! Requests that arrive long after their process has died.

use agentcoord::CoordinationClient;
use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::task::{TaskFilter, TaskQueue};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;

use super::process::{ChildConfig, Process, history_dir, start_all, with_test_timeouts};
use crate::failover::wait_until_voided;
use crate::support::test_env::TestEnv;

/// A title that occurs only in the request.
const TITLE: &str = "late-packet";

/// A process behind a proxy that holds back its last request.
struct Fixture {
    _server: RedisServer,
    proxy: FaultProxy,
    env: TestEnv,
    victim: Process,
}

impl Fixture {
    async fn new() -> Self {
        let server = RedisServer::start();
        let proxy = FaultProxy::start(server.port());
        let env = TestEnv::with_redis_at(&server.url());
        proxy.hold_requests(Requests::containing(TITLE));

        // The process has a long detection window, so a slow Redis on a busy machine won't look like an outage.
        let config = ChildConfig::new(1, env.dir.path(), &proxy.url());
        let config = ChildConfig {
            first_task: Some(TITLE.to_owned()),
            ..config
        };
        std::fs::create_dir_all(history_dir(env.dir.path())).unwrap();

        let mut victim = config.start();
        victim.wait_until_ready().await;
        Self {
            _server: server,
            proxy,
            env,
            victim,
        }
    }

    /// Kills the process once it has sent its request, which stays in flight.
    async fn kill_sender(&mut self) {
        start_all(self.env.dir.path());
        assert!(self.proxy.wait_held(1, TEST_TIMEOUT), "the request was never sent");
        self.victim.kill().await;
    }

    /// Delivers the held request.
    fn deliver_request(&self) {
        let held = self.proxy.held();
        self.proxy.release_requests();
        assert!(
            self.proxy.wait_delivered(held, TEST_TIMEOUT),
            "the request never reached the server"
        );
    }

    /// Opens a session that's connected directly to Redis. It becomes the leader if there isn't one.
    async fn session(&self, name: &str) -> CoordinationClient {
        with_test_timeouts(self.env.session(name)).await.unwrap()
    }
}

async fn count_tasks(client: &CoordinationClient) -> usize {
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
async fn late_request_has_no_effect_once_it_is_voided() {
    let mut fixture = Fixture::new().await;
    let session = fixture.session("leader").await;
    let since = session.store().await.unwrap().state().await.unwrap().csn;

    fixture.kill_sender().await;
    wait_until_voided(&session, since, &fixture.victim.client_id()).await;
    fixture.deliver_request();

    assert_eq!(count_tasks(&session).await, 0);
    session.close().await.unwrap();
}

/// The request is never voided here. The workspace switches to SQLite and back instead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_request_has_no_effect_after_two_switches() {
    let mut fixture = Fixture::new().await;
    fixture.kill_sender().await;

    let operator = Connection::unopened(fixture.env.config(), ProcessLifetime::OneShot).unwrap();
    for engine in [EngineKind::Sqlite, EngineKind::Redis] {
        operator.switch(engine, "human:eve").await.unwrap();
    }

    fixture.deliver_request();
    let session = fixture.session("leader").await;
    assert_eq!(count_tasks(&session).await, 0);
    session.close().await.unwrap();
}

/// The control for the other two tests: without being voided or overtaken by a switch, the request does take effect.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_request_takes_effect_until_it_is_voided() {
    let mut fixture = Fixture::new().await;
    fixture.kill_sender().await;
    fixture.deliver_request();

    let session = fixture.session("leader").await;
    assert_eq!(count_tasks(&session).await, 1, "even if it was sent more than once");
    session.close().await.unwrap();
}
