//! Both backends hold the same data: SQLite replicates Redis, and a failback copies SQLite to Redis.

use agentcoord::CoordinationClient;
use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::Actor;
use agentcoord::core::snapshot::Snapshot;
use agentcoord::core::table::Table;
use agentcoord::core::task::{CreateTasks, NewTask};
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_redis::{Deadlines, RedisUrl, read_snapshot};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use serde_json::json;

use super::{wait_for_backend, with_quick_failback};
use crate::support::test_env::TestEnv;

/// Creates some records of every kind.
async fn create_records(client: &CoordinationClient, round: u64) {
    let mut first = NewTask::titled(format!("first {round}"));
    first.description = Some("a long text".into());
    first.tags = vec![format!("t{round}")];
    let first = client.create_task(first).await.unwrap().key;
    let mut second = NewTask::titled(format!("second {round}"));
    second.depends_on = vec![first];
    client.create_task(second).await.unwrap();

    let task = client.claim_task(format!("t{round}")).await.unwrap().unwrap();
    let lock = client.lock_files(["src/", "b"]).intent("because").await.unwrap();
    task.progress("half way", Some(50)).await.unwrap();
    task.complete(json!({"done": true})).await.unwrap();
    let kept = client.lock_file(format!("kept {round}")).await.unwrap();
    std::mem::forget(kept);
    lock.release().await.unwrap();

    let thread = client
        .post_thread(format!("hello {round}"), "first")
        .await
        .unwrap()
        .thread;
    client.reply(thread.as_str(), "second").await.unwrap();

    client.log_decision("design", "engines", "because").await.unwrap();
    let request = client.request_approval("deploy", format!("it {round}")).diff("+ a");
    std::mem::forget(request.await.unwrap());

    let eve = Actor::Human("eve".into());
    client
        .connection()
        .run(&eve, PruneHistory { older_than: 0, keep: 1 })
        .await
        .unwrap();
}

/// Sorts a snapshot and removes its heartbeats, which aren't logged.
fn normalize(mut snapshot: Snapshot) -> Snapshot {
    snapshot.records.retain(|(table, ..)| *table != Table::Pulse);
    snapshot.records.sort();
    snapshot.blobs.sort();
    snapshot
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_and_redis_hold_the_same_state() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let one = with_quick_failback(env.session("one")).await.unwrap();
    let state_dir = StateDir::open(env.dir.path().join("state")).unwrap();
    let namespace = Namespace::open(&state_dir, one.connection().namespace()).unwrap();

    for round in 0..3 {
        create_records(&one, 3 * round).await;
        assert_backends_match(&server, &namespace).await;

        server.kill9();
        create_records(&one, 3 * round + 1).await;
        wait_for_backend(&one, EngineKind::Sqlite).await;
        create_records(&one, 3 * round + 2).await;

        server.restart();
        wait_for_backend(&one, EngineKind::Redis).await;
        assert_backends_match(&server, &namespace).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn journal_is_truncated_without_a_session() {
    const DESCRIPTION_BYTES: usize = 64 << 10;
    const MAX_JOURNAL_BYTES: u64 = 8 << 20;

    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let connection = Connection::open(env.config(), ProcessLifetime::LongRunning)
        .await
        .unwrap();

    let eve = Actor::Human("eve".into());
    let create = async || {
        let mut task = NewTask::titled("more");
        task.description = Some("x".repeat(DESCRIPTION_BYTES));
        connection.run(&eve, CreateTasks::new(vec![task])).await.unwrap();
        connection.condition().await.unwrap().unwrap().journal_bytes
    };

    while create().await <= MAX_JOURNAL_BYTES {}
    wait::until_async("the journal to shrink", async || create().await <= MAX_JOURNAL_BYTES).await;
}

/// Waits until the replica has caught up with Redis, and compares the two.
async fn assert_backends_match(server: &RedisServer, namespace: &Namespace) {
    wait::until_ok_async("the backends to match", async || {
        let row = namespace.mode_row().unwrap().unwrap();
        let url = RedisUrl::parse(&server.url()).unwrap();
        let redis = read_snapshot(
            &url,
            namespace.name(),
            &row.generation.to_string(),
            Deadlines::default(),
        )
        .await
        .unwrap();
        let sqlite = namespace.read_snapshot().unwrap();

        let is_caught_up = redis.state.csn == sqlite.state.csn;
        let mut redis = normalize(redis);
        let mut sqlite = normalize(sqlite);
        if is_caught_up && redis.records == sqlite.records {
            assert_eq!(redis.blobs, sqlite.blobs);
            assert_eq!(redis.derive().unwrap().counts, sqlite.derive().unwrap().counts);
            // Heartbeats advance the token in Redis without logging an event.
            assert!(redis.state.token >= sqlite.state.token);
            return Ok(());
        }
        Err((redis.state.csn, sqlite.state.csn))
    })
    .await;
}
