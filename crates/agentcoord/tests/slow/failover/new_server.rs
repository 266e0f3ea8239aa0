//! A program that's given a reachable Redis uses it, or warns that it doesn't.

use agentcoord::NewTask;
use agentcoord::core::engine::EngineKind;
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::{active_backend, task_titles};
use crate::support::log::Log;
use crate::support::test_env::{TestEnv, open_namespace};

#[tokio::test]
async fn second_run_uses_the_server_that_was_missing_in_the_first() {
    let mut server = RedisServer::start();
    server.kill9();
    let env = TestEnv::with_redis_at(&server.url());
    let session = || env.session("ada").detection(TEST_TIMEOUT).return_after(TEST_TIMEOUT);

    let mut log = Log::open();
    let first = session().await.unwrap();
    log.wait_for_line("using SQLite until Redis is back").await;
    first.create_task(NewTask::titled("kept")).await.unwrap();
    let namespace = open_namespace(&env, first.connection());
    wait::until("a leader", || LeaderLock::try_take(&namespace).is_none());
    first.close().await.unwrap();
    drop(LeaderLock::take(&namespace).unwrap());

    server.restart();
    let second = session().await.unwrap();
    assert_eq!(active_backend(&second).await, EngineKind::Redis);
    assert_eq!(task_titles(&second).await, ["kept"]);
}

#[tokio::test]
async fn program_warns_while_a_recovered_server_has_yet_to_prove_healthy() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let session = || env.session("ada").detection(TEST_TIMEOUT).return_after(TEST_TIMEOUT);

    let first = session().await.unwrap();
    server.kill9();
    assert_eq!(active_backend(&first).await, EngineKind::Sqlite);
    first.close().await.unwrap();

    server.restart();
    let mut log = Log::open();
    assert_eq!(active_backend(&session().await.unwrap()).await, EngineKind::Sqlite);
    log.wait_for_line("is reachable, but this workspace is still using SQLite")
        .await;
}
