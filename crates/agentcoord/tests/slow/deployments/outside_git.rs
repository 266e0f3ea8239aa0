//! Programs that have nothing in common but a shared server's URL.

use agentcoord::backend::{Config, Connection, ProcessLifetime, Store};
use agentcoord::core::ids::{Id, RequestNo};
use agentcoord::core::op::{Actor, Op};
use agentcoord::core::task::CreateTasks;
use agentcoord::{CoordinationClient, Error, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_util::environment::Environment;
use tempfile::TempDir;

async fn open_store(dir: &TempDir, server: &RedisServer) -> Store {
    let mut config = Config::new(dir.path(), dir.path().join("state"));
    config.redis_url = Some(server.remote_url());
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
    connection.store().await.unwrap()
}

#[tokio::test]
async fn sessions_share_a_workspace_and_an_earlier_reader_sees_it_at_once() {
    let server = RedisServer::start();
    let dirs = [(); 3].map(|()| TempDir::new().unwrap());
    let store = open_store(&dirs[0], &server).await;
    assert_eq!(store.state().await.unwrap().counts.sessions, 0);
    assert_eq!(server.command(&["DBSIZE"]), ":0");

    let open = |dir: &TempDir| {
        let session = CoordinationClient::session("worker").dir(dir.path());
        let environment = Environment::fixed([("XDG_STATE_HOME", dir.path())]);
        session.environment(environment).redis_url(server.remote_url())
    };
    let one = open(&dirs[1]).await.unwrap();
    let two = open(&dirs[2]).await.unwrap();

    let _lock = one.lock_file("main.py").await.unwrap();
    assert!(matches!(two.lock_file("main.py").await, Err(Error::Held { .. })));
    assert_eq!(store.state().await.unwrap().counts.sessions, 2);
}

#[tokio::test]
async fn raw_request_creates_the_workspace_too() {
    let server = RedisServer::start();
    let dir = TempDir::new().unwrap();
    let store = open_store(&dir, &server).await;

    let op = Op {
        epoch: store.engine().epoch(),
        client: Id::random(),
        request: RequestNo(1),
        actor: Actor::Human("eve".to_owned()),
        fence: None,
        body: CreateTasks::new(vec![NewTask::titled("First")]),
    };
    store.run(&op).await.unwrap();

    assert_eq!(store.state().await.unwrap().counts.pending, 1);
}

#[tokio::test]
async fn session_follows_the_settings_unless_its_workspace_is_temporary() {
    let server = RedisServer::start();
    let dir = TempDir::new().unwrap();
    let url = server.url();
    let environment = Environment::fixed([
        ("XDG_STATE_HOME", dir.path().to_str().unwrap()),
        ("REDIS_URL", url.as_str()),
        ("AGENTCOORD_NAMESPACE", "shop"),
    ]);

    let session = CoordinationClient::session("worker").dir(dir.path());
    let coord = session.environment(environment).await.unwrap();
    assert_eq!(coord.connection().namespace(), "shop");
    assert_eq!(coord.store().await.unwrap().kind().word(), "redis");

    let workspace = agentcoord::testing::TempWorkspace::new().unwrap();
    std::fs::create_dir(workspace.path().join(".agentcoord")).unwrap();
    std::fs::write(workspace.path().join(".agentcoord/config.toml"), "namespace = ").unwrap();
    workspace.session("test").await.unwrap();
}
