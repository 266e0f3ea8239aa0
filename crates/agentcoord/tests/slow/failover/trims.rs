//! Trimming the event log costs history, but never state, and isn't mistaken for a loss.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::history::PruneHistory;
use agentcoord::core::ids::Csn;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, NewTask};
use agentcoord::messaging::StreamItem;
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;

use super::{active_backend, mark_replica_incomplete, task_titles};
use crate::support::test_env::{TestEnv, open_namespace};

const EVERYTHING: PruneHistory = PruneHistory {
    older_than: 0,
    keep: 1_000,
};

/// Connects without a session, so that there's no leader to update the replica or add events.
async fn connect(env: &TestEnv) -> Connection {
    let mut config = env.config();
    config.detection = TEST_TIMEOUT;
    Connection::open(config, ProcessLifetime::OneShot).await.unwrap()
}

async fn add_tasks(connection: &Connection, count: usize) {
    for _ in 0..count {
        let request = CreateTasks::new(vec![NewTask::titled("a task")]);
        connection.run(&Actor::Human("eve".into()), request).await.unwrap();
    }
}

#[tokio::test]
async fn trim_follows_its_limits_and_followers_get_a_gap() {
    for env in [TestEnv::sqlite(), TestEnv::redis(), TestEnv::shared()] {
        let connection = connect(&env).await;
        assert_eq!(connection.trim_events(EVERYTHING).await.unwrap(), 0);
        let mut stream = connection.events(None);
        stream.begin().await.unwrap();
        add_tasks(&connection, 10).await;

        let default = PruneHistory::default();
        for (limits, deleted) in [(default, 0), (PruneHistory { keep: 4, ..default }, 6), (EVERYTHING, 3)] {
            assert_eq!(connection.trim_events(limits).await.unwrap(), deleted);
        }
        let store = connection.store().await.unwrap();
        assert_eq!(store.events(Csn(0), 100).await.unwrap().len(), 1);

        assert_eq!(
            stream.next().await.unwrap(),
            StreamItem::Gap {
                from: Csn(1),
                to: Csn(9)
            }
        );
        add_tasks(&connection, 1).await;
        for csn in [10, 11] {
            assert!(matches!(stream.next().await.unwrap(), StreamItem::Event(event) if event.csn.0 == csn));
        }
    }
}

#[tokio::test]
async fn replica_gets_every_change_before_it_is_trimmed() {
    for is_complete in [true, false] {
        let mut server = RedisServer::start();
        let env = TestEnv::with_redis_at(&server.url());
        let connection = connect(&env).await;
        add_tasks(&connection, 5).await;

        let namespace = open_namespace(&env, &connection);
        assert_eq!(namespace.csn().unwrap(), Csn(0));
        if !is_complete {
            mark_replica_incomplete(&namespace);
        }
        assert_eq!(connection.trim_events(EVERYTHING).await.unwrap(), 4);
        assert_eq!(namespace.csn().unwrap(), Csn(5));

        server.kill9();
        let ada = env.session("ada").await.unwrap();
        assert_eq!(active_backend(&ada).await, EngineKind::Sqlite);
        assert_eq!(task_titles(&ada).await.len(), 5);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn read_that_a_trim_overtakes_still_succeeds() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&proxy.url());
    let operator = connect(&env).await;
    operator.begin_writing().await.unwrap();
    let reader = connect(&env).await.opened().await.unwrap();

    proxy.hold_requests(Requests::containing("slow-blob").times(1));
    let read = tokio::spawn(async move { reader.store.engine().blobs(&["slow-blob".to_owned()]).await });
    assert!(proxy.wait_held(1, TEST_TIMEOUT));

    add_tasks(&operator, 5).await;
    operator.trim_events(EVERYTHING).await.unwrap();
    proxy.release_requests();
    read.await.unwrap().unwrap();
}

#[tokio::test]
async fn only_a_real_loss_starts_an_epoch_after_a_trim() {
    let mut server = RedisServer::start();
    let hosts = [(); 2].map(|()| TestEnv::shared_at(&server.url()));
    let service = connect(&hosts[0]).await;
    let operator = connect(&hosts[1]).await;
    let epoch_after_write = async || {
        add_tasks(&service, 1).await;
        service.opened().await.unwrap().serving.epoch
    };

    let epoch = epoch_after_write().await;
    add_tasks(&operator, 5).await;
    operator.trim_events(EVERYTHING).await.unwrap();
    server.back_up();
    assert_eq!(epoch_after_write().await, epoch);

    server.kill9();
    server.restart_from_backup();
    assert!(epoch_after_write().await > epoch);
}
