//! A later release locks a running process out by raising the schema number and the epoch together.

use agentcoord::core::ids::Epoch;
use agentcoord::core::record::SCHEMA;
use agentcoord::core::task::NewTask;
use agentcoord::{CoordinationClient, Error, Result};
use agentcoord_fs::{ModeEngine, ModeLock, ModeRow, Namespace};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::test_env::{TestEnv, open_namespace};

const NEWER_SCHEMA: u32 = SCHEMA + 1;

fn open_database(namespace: &Namespace) -> rusqlite::Connection {
    rusqlite::Connection::open(namespace.directory().join("agentcoord.db")).unwrap()
}

/// Raises the number and the epoch in one transaction, and then publishes the epoch.
fn raise_sqlite(namespace: &Namespace, schema: u32) {
    let lock = ModeLock::take(namespace).unwrap();
    let row = lock.read_row().unwrap().unwrap();
    let raised = ModeRow {
        epoch: Epoch(row.epoch.0 + 1),
        ..row
    };

    let sql = format!("BEGIN IMMEDIATE; PRAGMA user_version = {schema}; UPDATE mode SET epoch = epoch + 1; COMMIT");
    open_database(namespace).execute_batch(&sql).unwrap();
    lock.write(&raised).unwrap();
}

fn raise_redis(server: &RedisServer, namespace: &Namespace, schema: u32) {
    let meta = format!("ac:{{{}}}:meta", namespace.name());
    let epoch = namespace.mode_row().unwrap().unwrap().epoch.0 + 1;

    let reply = server.command(&[
        "HSET",
        &meta,
        "schema",
        &schema.to_string(),
        "epoch",
        &epoch.to_string(),
    ]);
    assert_eq!(reply, ":0", "both fields exist already");
}

/// Claims a task, calls `raise`, and returns the outcome of completing the task.
async fn complete_after(worker: &CoordinationClient, raise: impl FnOnce()) -> Result<()> {
    let created = worker.create_task(NewTask::titled("index")).await.unwrap();
    let task = worker.claim_task_by_id(created.id()).await.unwrap();
    // Otherwise it would wait for a shared Redis to admit it again, as it does in an outage.
    task.detach();

    raise();
    task.complete(&"done").await
}

#[tokio::test]
async fn newer_schema_in_sqlite_refuses_a_running_workers_next_write() {
    let env = TestEnv::sqlite();
    let worker = env.session("worker").await.unwrap();
    let namespace = open_namespace(&env, worker.connection());

    let mut last_event = None;
    let outcome = complete_after(&worker, || {
        raise_sqlite(&namespace, NEWER_SCHEMA);
        last_event = Some(namespace.csn().unwrap());
    });

    let error = outcome.await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::Refused {
                policy: "newer_schema",
                ..
            }
        ),
        "{error:?}"
    );
    assert_eq!(Some(namespace.csn().unwrap()), last_event, "nothing has been written");
}

#[tokio::test]
async fn new_epoch_with_a_known_schema_leaves_a_running_worker_alone() {
    let env = TestEnv::sqlite();
    let worker = env.session("worker").await.unwrap();
    let namespace = open_namespace(&env, worker.connection());

    let outcome = complete_after(&worker, || raise_sqlite(&namespace, SCHEMA));
    outcome.await.unwrap();

    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let worker = env.session("worker").await.unwrap();
    let namespace = open_namespace(&env, worker.connection());

    let outcome = complete_after(&worker, || raise_redis(&server, &namespace, SCHEMA));
    outcome.await.unwrap();
}

/// Returns the error that a worker gets, after checking that it has neither written to Redis nor left it for SQLite.
async fn lock_out_of_redis(server: &RedisServer, env: &TestEnv) -> Error {
    let builder = env.session("worker").detection(TEST_TIMEOUT).patience(TEST_TIMEOUT);
    let worker = builder.await.unwrap();
    let namespace = open_namespace(env, worker.connection());
    let generation = namespace.mode_row().unwrap().unwrap().generation;
    let count_events = || server.command(&["XLEN", &format!("ac:{{{}}}:{generation}:events", namespace.name())]);

    let mut events = String::new();
    let outcome = complete_after(&worker, || {
        raise_redis(server, &namespace, NEWER_SCHEMA);
        events = count_events();
    });

    let error = outcome.await.unwrap_err();
    assert_ne!(events, ":0");
    assert_eq!(count_events(), events, "nothing has been written");
    assert_eq!(namespace.mode_row().unwrap().unwrap().engine, ModeEngine::Redis);
    error
}

#[tokio::test]
async fn newer_schema_in_a_shared_redis_refuses_a_running_workers_next_write() {
    let server = RedisServer::start();
    let error = lock_out_of_redis(&server, &TestEnv::shared_at(&server.url())).await;
    assert!(error.to_string().contains("upgrade agentcoord"), "{error}");
}

#[tokio::test]
async fn newer_schema_in_a_private_redis_refuses_the_write_instead_of_failing_over() {
    let server = RedisServer::start();
    let error = lock_out_of_redis(&server, &TestEnv::with_redis_at(&server.url())).await;

    // Only this state directory may start an epoch, so the worker objects to that before it looks at the schema.
    assert!(matches!(error, Error::Refused { .. }), "{error:?}");
    assert!(error.to_string().contains("has newer data"), "{error}");
}
