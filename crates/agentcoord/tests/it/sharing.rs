//! Sessions in one process share threads and connections, but fail independently.

use std::process::Command;
use std::sync::Arc;

use agentcoord::Error;
use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::testing::TempWorkspace;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, size};
use futures_util::future::{join_all, try_join_all};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::support::test_env::TestEnv;

const IS_ALONE: &str = "AGENTCOORD_TEST_ALONE";

#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_sessions_fit_under_the_usual_limit() {
    // The limit applies to the whole process, so this test needs its own.
    if std::env::var_os(IS_ALONE).is_none() {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["sharing::hundreds_of_sessions_fit_under_the_usual_limit", "--exact"]);
        let output = command.env(IS_ALONE, "1").output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        return;
    }

    // The usual limit is 1,024 files, which leaves two for each of 500 sessions.
    let count = size::pick(200, 500);
    let limit = Some(2 * count + 24);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: limit,
            maximum: limit,
        },
    )
    .unwrap();

    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        let mut sessions = Vec::new();
        for number in 0..count {
            sessions.push(env.session(&format!("agent-{number}")).await.unwrap());
        }

        // Nearly every session waits, is woken up, and has its lock released in the background. They use several
        // files, because a single queue takes quadratic time.
        let locks = sessions.iter().enumerate().map(async |(number, session)| {
            let path = format!("file-{}", number % 25);
            session.lock_file(path).wait(TEST_TIMEOUT).await.map(drop)
        });
        try_join_all(locks).await.unwrap();

        #[cfg(target_os = "linux")]
        assert!(std::fs::read_dir("/proc/self/task").unwrap().count() < 100);
        try_join_all(sessions.iter().map(|session| session.close()))
            .await
            .unwrap();
    }
}

#[test]
fn session_does_not_depend_on_the_runtime_of_another() {
    let env = TestEnv::shared();
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
    };

    // The first runtime stays idle, so its sockets don't work.
    let idle = runtime();
    let first = idle.block_on(env.session("first").into_future()).unwrap();
    runtime().block_on(async {
        let second = env.session("second").await.unwrap();
        second.create_task("Work").await.unwrap();
        let backends = tokio::try_join!(first.connection().opened(), second.connection().opened()).unwrap();
        assert!(!Arc::ptr_eq(&backends.0, &backends.1));
        second.close().await.unwrap();
    });
}

#[tokio::test]
async fn deleted_workspace_is_recreated() {
    let env = TestEnv::sqlite();
    let before = env.session("before").namespace("same").await.unwrap();
    before.create_task("Work").await.unwrap();
    std::fs::rename(env.dir.path().join("state"), env.dir.path().join("gone")).unwrap();

    let after = env.session("after").namespace("same").await.unwrap();
    assert!(after.claim_task([]).await.unwrap().is_none());
}

#[tokio::test]
async fn subscriptions_of_closed_sessions_do_not_pile_up() {
    let env = TestEnv::redis();
    let _long_lived = env.session("stays").await.unwrap();
    for _ in 0..30 {
        let session = env.session("passes").await.unwrap();
        session.worker([]).until_empty().run(async |_| Ok(())).await.unwrap();
        session.close().await.unwrap();
    }

    let mut redis = redis::Client::open(env.redis_url.as_deref().unwrap()).unwrap();
    let channels: Vec<String> = redis::cmd("PUBSUB").arg("CHANNELS").query(&mut redis).unwrap();
    assert!((1..15).contains(&channels.len()), "{channels:?}");
}

#[tokio::test]
async fn callers_share_one_connection_attempt_to_a_hung_server() {
    const CALLERS: usize = 20;
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let connection = Connection::open(env.config(), ProcessLifetime::OneShot).await.unwrap();
    drop(connection);
    let connection = Connection::unopened(env.config(), ProcessLifetime::LongRunning).unwrap();

    server.pause();
    let outcomes = join_all((0..CALLERS).map(|_| connection.opened())).await;
    server.resume();

    // Only a caller that made its own attempt has the error's cause.
    let shared = outcomes
        .iter()
        .filter(|outcome| matches!(outcome, Err(Error::Unavailable { source: None, .. })));
    assert_eq!(shared.count(), CALLERS - 1, "{outcomes:?}");
}

#[tokio::test]
async fn temporary_workspace_lasts_as_long_as_its_sessions() {
    let workspace = TempWorkspace::new().unwrap();
    let path = workspace.path().to_owned();
    let one = workspace.session("one").await.unwrap();
    let two = workspace.session("two").await.unwrap();
    drop(workspace);

    one.create_task("Work").await.unwrap();
    let elsewhere = TempWorkspace::new().unwrap().session("one").await.unwrap();
    assert!(elsewhere.claim_task([]).await.unwrap().is_none());
    assert!(two.claim_task([]).await.unwrap().is_some());

    for session in [one, two] {
        session.close().await.unwrap();
    }
    assert!(!path.exists());
}
