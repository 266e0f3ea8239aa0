//! A Redis server that's out of memory refuses new content, but everything that leads out of that state works.

use agentcoord::backend::BackendChoice;
use agentcoord::session::SessionBuilder;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::support::terminal::{Repository, Terminal};

const FULL_PRUNE: [&str; 5] = ["store", "prune", "--older-than", "0s", "--events"];

fn add_tasks(terminal: &Terminal) -> [String; 3] {
    let ann = terminal.agent("ann");
    let ids = ["a", "b", "c"].map(|title| ann.data(&["tasks", "add", title, "--payload", "1"])["task"]["id"].take());
    ann.data(&["agents", "deregister"]);
    ids.map(|id| id.as_str().unwrap().to_owned())
}

fn exhaust_memory(server: &RedisServer) {
    drop(server.command(&["CONFIG", "SET", "maxmemory", "1"]));
}

fn count_tasks(terminal: &Terminal) -> usize {
    terminal.data(&["tasks"])["items"].as_array().unwrap().len()
}

fn assert_doctor_reports_full_redis(terminal: &Terminal) {
    let output = terminal.run(&["--json", "doctor"]);
    let response: Value = serde_json::from_str(&output.stdout).unwrap();
    let checks = response["data"]["checks"].as_array().unwrap();
    let check = checks.iter().find(|check| check["about"] == "backend").unwrap();

    assert_eq!((output.exit, &check["verdict"]), (8, &"problem".into()), "{check}");
    assert!(check["next"].as_str().unwrap().contains("maxmemory"), "{check}");
}

#[test]
fn queue_can_be_drained_and_deleted() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let person = repository.on_redis(&server.url());
    let [cancelled, ..] = add_tasks(&person);
    // An upgrade has the same effect: the server lacks this version's functions, and is too full to load them.
    drop(server.command(&["FUNCTION", "FLUSH"]));
    exhaust_memory(&server);

    let refused = person.agent("bob").start(&["tasks", "add", "new"]);
    assert_doctor_reports_full_redis(&person);
    person.data(&["export"]);
    person.agent("cat").data(&["tasks", "cancel", &cancelled]);

    // The worker is on a machine that hasn't used the workspace before, and its command takes a lock.
    let elsewhere = Repository::new();
    let command = [env!("CARGO_BIN_EXE_agentcoord"), "locks", "acquire", "a.rs"];
    let work = [&["tasks", "work", "--until-empty", "--"], &command[..]].concat();
    let output = elsewhere.on_redis(&server.url()).run(&work);
    assert_eq!(output.exit, 0, "{}", output.stderr);

    let refused = refused.finish();
    assert_eq!(refused.exit, 7);
    let explains = ["Redis is full", "maxmemory", "agentcoord doctor", &FULL_PRUNE.join(" ")]
        .map(|text| refused.stderr.contains(text));
    assert_eq!(explains, [true; 4], "{}", refused.stderr);

    assert_eq!(person.data(&["store", "prune", "--older-than", "0s"])["tasks"], 3);
    assert_eq!(count_tasks(&person), 0);
}

#[test]
fn workspace_can_be_moved_and_purged_even_after_a_restart() {
    let arguments = ["--appendonly", "yes", "--appendfsync", "always"];
    let mut server = RedisServer::start_with(&RedisServer::binaries()[0], &arguments);
    let repository = Repository::new();
    let person = repository.on_redis(&server.url());
    add_tasks(&person);
    server.kill9();
    server.restart();
    exhaust_memory(&server);
    assert_eq!(count_tasks(&person), 3);

    person.data(&["store", "use", "sqlite"]);
    let person = person.variable("AGENTCOORD_BACKEND", "auto");
    assert_eq!(person.run(&["store", "use", "redis"]).exit, 7);
    assert_eq!(count_tasks(&person), 3);

    person.data(&["store", "purge", "--namespace", "shared", "--yes"]);
    assert!(server.command(&["KEYS", "ac:{shared}:g*"]).starts_with("*0"));
}

#[test]
fn private_server_is_replaced_by_sqlite_and_still_reported() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let person = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    add_tasks(&person);
    exhaust_memory(&server);
    assert_doctor_reports_full_redis(&person);

    person.agent("bob").data(&["tasks", "add", "new"]);
    assert_eq!(person.data(&["store"])["engine"], "sqlite");
    assert_eq!(count_tasks(&person), 4);
    assert_doctor_reports_full_redis(&person);
}

fn used_memory(server: &RedisServer) -> u64 {
    let script = "return tonumber(redis.call('INFO', 'memory'):match('used_memory:(%d+)'))";
    server.command(&["EVAL", script, "0"])[1..].parse().unwrap()
}

/// Completes enough tasks to use several megabytes, and then sets the limit to `headroom` above what Redis used before.
async fn fill_with_finished_tasks(server: &RedisServer, session: SessionBuilder, headroom: u64) {
    // These statistics take 25 kB for each kind of command.
    server.command(&["CONFIG", "SET", "latency-tracking", "no"]);
    let session = session.redis_url(server.url()).namespace("shared");
    let client = session.detection(TEST_TIMEOUT).await.unwrap();
    let limit = used_memory(server) + headroom;

    let tasks = (0..1_000).map(|_| NewTask::titled("x".repeat(1_000)));
    client.create_tasks(tasks.collect()).await.unwrap();
    let worker = client.worker([]).concurrency(50).limit(1_000);
    worker.run(|_| async { Ok(()) }).await.unwrap();
    client.log_decision("design", "queues", "because").await.unwrap();
    client.close().await.unwrap();

    server.command(&["CONFIG", "SET", "maxmemory", &limit.to_string()]);
    assert!(used_memory(server) > limit);
}

#[tokio::test]
async fn pruning_events_frees_a_shared_server_from_a_new_machine() {
    let server = RedisServer::start();
    let service = Repository::new();
    let session = CoordinationClient::session("worker").isolated().dir(service.root());
    // Redis 8 counts Lua's memory too, and the scripts that stand in for the flushed functions take up to 1 MB.
    fill_with_finished_tasks(&server, session.backend(BackendChoice::Redis), 2_000_000).await;
    server.command(&["FUNCTION", "FLUSH"]);

    let laptop = Repository::new();
    let operator = laptop.on_redis(&server.url());
    assert_eq!(operator.data(&["store", "prune", "--older-than", "0s"])["tasks"], 1_000);
    assert_eq!(operator.data(&["store", "prune", "--events"])["events"], 0);
    assert!(server.command(&["SET", "a", "b"]).contains("OOM"));
    let audit_log = operator.data(&["audit"]);

    assert_ne!(operator.data(&FULL_PRUNE)["events"], 0);
    operator.data(&["tasks", "add", "new"]);
    assert_eq!(operator.data(&["audit"]), audit_log);
    operator.data(&["audit", "verify"]);
    assert!(operator.run(&["log"]).stdout.contains("have been pruned"));
    assert!(!operator.data(&["report"])["complete_since"].is_null());
}

#[tokio::test]
async fn pruning_events_makes_room_to_return_to_a_private_server() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let session = CoordinationClient::session("worker").isolated().dir(repository.root());
    // The abandoned tasks take 2 MB. Redis 8 also counts Lua's garbage, which is anything up to 2 MB.
    fill_with_finished_tasks(&server, session.backend(BackendChoice::Fallback), 4_500_000).await;

    let person = repository
        .on_redis(&server.url())
        .variable("AGENTCOORD_BACKEND", "auto");
    person.data(&["tasks", "add", "new"]);
    assert_eq!(person.data(&["store"])["engine"], "sqlite");

    person.data(&FULL_PRUNE);
    person.data(&["store", "use", "redis"]);
    assert_eq!(count_tasks(&person), 1);
}
