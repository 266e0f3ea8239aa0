//! How much history a process keeps when it prunes for the whole workspace.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, SettleTask};
use agentcoord::{CoordinationClient, NewTask};

use crate::support::test_env::TestEnv;

/// Completes three tasks through a connection that's configured to keep only one.
async fn connect_with_history(env: &TestEnv) -> Connection {
    let mut config = env.config();
    config.retention.keep = 1;
    let connection = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();

    let person = Actor::Human("eve".to_owned());
    let tasks = CreateTasks::new(["a", "b", "c"].map(NewTask::titled).into());
    for task in connection.run(&person, tasks).await.unwrap().items {
        let settle = SettleTask {
            key: task.key,
            note: None,
        };
        connection.run(&person, settle).await.unwrap();
    }
    connection
}

async fn count_after_upkeep(connection: &Connection) -> i64 {
    connection.upkeep().await;
    let store = connection.store().await.unwrap();
    store.state().await.unwrap().counts.completed
}

#[tokio::test]
async fn repository_settings_keep_history_from_a_process_that_ignores_them() {
    for (settings, kept) in [
        ("", 1),
        ("retained = 2", 2),
        ("retained = 2\noutput = 'nonsense'", 2),
        ("retained = 0", 1),
        ("not a settings file", 3),
    ] {
        let env = TestEnv::sqlite();
        let connection = connect_with_history(&env).await;

        let directory = env.dir.path().join(".agentcoord");
        std::fs::create_dir(&directory).unwrap();
        std::fs::write(directory.join("config.toml"), settings).unwrap();

        assert_eq!(count_after_upkeep(&connection).await, kept, "{settings}");
    }
}

#[tokio::test]
async fn raised_retention_limit_outlasts_its_session() {
    let env = TestEnv::sqlite();
    let mut config = env.config();
    config.retention.keep *= 2;
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
    let session = CoordinationClient::session("archivist").dir(env.dir.path());
    session.on(connection).await.unwrap().close().await.unwrap();

    let recorded = std::fs::read_dir(env.config().state_dir.join("namespaces")).unwrap();
    let files: Vec<_> = recorded.map(|entry| entry.unwrap().path().join("retention")).collect();
    let recorded: serde_json::Value = serde_json::from_slice(&std::fs::read(&files[0]).unwrap()).unwrap();
    assert_eq!(recorded["keep"], 2 * env.config().retention.keep);
}
