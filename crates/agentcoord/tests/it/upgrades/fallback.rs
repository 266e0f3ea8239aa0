//! A workspace in Redis with SQLite as its fallback. SQLite is converted first, and the failback converts Redis.

use std::fs;
use std::path::Path;

use agentcoord::backend::{BackendChoice, Connection, EngineKind, ProcessLifetime};
use agentcoord::core::failpoint;
use agentcoord::core::formats::EARLIER_PROCESSES;
use agentcoord::core::record::SCHEMA;
use agentcoord_fs::sessions::{self, SessionLock};
use agentcoord_testkit::redis_server::RedisServer;

use super::{
    Machine, SECOND, assert_refused, count_generations, count_tasks, evaluate, read_meta, redis_snapshot, sample,
};

/// The sample's replica has one of these tasks, and the others are only in its journal.
const TASKS: usize = 3;

fn restore(dump: &str) -> (Machine, RedisServer) {
    let server = RedisServer::start_from_dump(&sample(SECOND, "failover").join(dump));
    let machine = Machine::new(BackendChoice::Fallback, Some(&server));
    (machine.restore(&sample(SECOND, "failover/journaled")), server)
}

/// Removes some records from a journal. Each has its length and a checksum, followed by its body.
fn lose_middle_of_journal(path: &Path) {
    let bytes = fs::read(path).unwrap();
    let mut rest = bytes.as_slice();
    let mut records = Vec::new();
    while let Some(length) = rest.first_chunk() {
        records.push(rest.split_off(..8 + u32::from_le_bytes(*length) as usize).unwrap());
    }

    records.drain(records.len() / 4..records.len() / 2);
    fs::write(path, records.concat()).unwrap();
}

async fn assert_converted_on_redis(machine: &Machine, server: &RedisServer) {
    let connection = machine.open().await.unwrap();
    assert_eq!(connection.opened().await.unwrap().serving.engine, EngineKind::Redis);
    assert_eq!((machine.schema(), read_meta(server).await.schema), (SCHEMA, SCHEMA));
    assert_eq!(count_tasks(&redis_snapshot(server).await), TASKS);
}

#[tokio::test]
async fn first_process_converts_both_backends_with_the_log_and_the_streams() {
    let (machine, server) = restore("current.rdb");
    let before = read_meta(&server).await;
    let events = evaluate(&server, "return redis.call('XLEN', root .. ':events')");
    let add_stream = "redis.call('XADD', root .. ':stream/abc', '1-1', 'p', 'page') \
        return redis.call('EXPIRE', root .. ':stream/abc', 3600)";
    evaluate(&server, add_stream);

    machine.upgrade().await.unwrap();

    assert_converted_on_redis(&machine, &server).await;
    assert!(read_meta(&server).await.epoch > before.epoch);
    let numbers: Vec<u64> = machine.list_events().await.iter().map(|csn| csn.0).collect();
    assert!(numbers.starts_with(&Vec::from_iter(1..=events)), "{numbers:?}");
    assert!(evaluate(&server, "return redis.call('TTL', root .. ':stream/abc')") > 0);

    assert_eq!(count_generations(&server), 2);
    assert!(machine.open().await.unwrap().forget_earlier().await.unwrap());
    assert_eq!(count_generations(&server), 1);
}

#[tokio::test]
async fn writer_moves_the_workspace_back_without_waiting() {
    let (machine, server) = restore("outdated.rdb");

    machine.open().await.unwrap().begin_writing().await.unwrap();

    assert_converted_on_redis(&machine, &server).await;
}

#[tokio::test]
async fn conversion_survives_a_kill_at_any_failpoint() {
    let failback = failpoint::ALL
        .into_iter()
        .filter(|point| point.starts_with("failback/"));
    for point in failpoint::UPGRADE_OF_FILES.into_iter().chain(failback) {
        let (machine, server) = restore("outdated.rdb");
        machine.kill_upgrade_at(point);

        let is_redis_converted = read_meta(&server).await.schema == SCHEMA;
        assert!(
            machine.schema() == SCHEMA || !is_redis_converted,
            "{point}: SQLite comes first"
        );

        machine.upgrade().await.unwrap();
        assert_converted_on_redis(&machine, &server).await;
    }
}

#[tokio::test]
async fn process_that_only_the_journal_knows_is_named() {
    let (machine, server) = restore("current.rdb");
    let namespace = machine.namespace();
    let session = sessions::locked_sessions(&namespace).pop().unwrap();
    let _process = SessionLock::take(&namespace, &session).unwrap();
    let word = namespace.mode_word();

    let reason = assert_refused(machine.open().await, EARLIER_PROCESSES);

    assert!(reason.contains("journal (pid "), "{reason}");
    assert_eq!((machine.schema(), read_meta(&server).await.schema), (1, 1));
    assert_eq!(namespace.mode_word(), word);
}

#[tokio::test]
async fn redis_is_converted_in_place_if_the_replica_is_incomplete() {
    let (machine, server) = restore("current.rdb");
    machine
        .database()
        .execute("UPDATE mode SET replica_complete = 0", [])
        .unwrap();

    assert_converted_on_redis(&machine, &server).await;
}

#[tokio::test]
async fn gap_in_the_journals_is_filled_from_the_unconverted_redis() {
    let (machine, server) = restore("current.rdb");
    lose_middle_of_journal(&machine.file("journals/0.a"));

    let connection = Connection::unopened(machine.config.clone(), ProcessLifetime::OneShot).unwrap();
    let error = connection.opened().await.unwrap_err().to_string();
    assert!(error.contains("store use sqlite"), "{error}");

    connection.switch(EngineKind::Sqlite, "human:ada").await.unwrap();
    assert_eq!(count_tasks(&machine.snapshot()), TASKS);
    connection.switch(EngineKind::Redis, "human:ada").await.unwrap();
    assert_converted_on_redis(&machine, &server).await;
}

#[tokio::test]
async fn redis_that_comes_back_with_unconverted_data_is_overwritten() {
    let (mut machine, server) = restore("current.rdb");
    machine.upgrade().await.unwrap();
    drop(server);

    let restored = RedisServer::start_from_dump(&sample(SECOND, "failover/outdated.rdb"));
    machine.config.redis_url = Some(restored.url());
    fs::remove_file(machine.file("redis.url")).unwrap();

    let connection = machine.open().await.unwrap();
    assert_eq!(connection.opened().await.unwrap().serving.engine, EngineKind::Sqlite);
    connection.switch(EngineKind::Redis, "human:ada").await.unwrap();
    assert_converted_on_redis(&machine, &restored).await;
}
