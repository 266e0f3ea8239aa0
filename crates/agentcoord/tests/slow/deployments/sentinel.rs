//! Redis Sentinel, which locates the primary and promotes a replica when the primary is lost.

use std::cell::Cell;
use std::collections::BTreeMap;

use agentcoord::NewTask;
use agentcoord::core::ids::Csn;
use agentcoord::core::op::decode;
use agentcoord::core::record::{Event, TaskRecord};
use agentcoord::core::table::Table;
use agentcoord::core::task::TaskStatus;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::lock_and_release;
use super::misconfiguration::assert_refused;
use crate::failover::hosts::{assert_locks_survive, open_session, restart_entries};
use crate::support::test_env::TestEnv;

/// Waits until the replica has caught up with the primary.
async fn wait_for_replica(primary: &RedisServer, replica: &RedisServer) {
    drop(primary.command(&["SET", "last", "1"]));
    wait::until_async("the replica to catch up", async || {
        replica.command(&["GET", "last"]) == "$1"
    })
    .await;
}

/// Kills the primary, and lets its replica take its place.
async fn promote(primary: &mut RedisServer, sentinel: &RedisServer) {
    primary.kill9();
    start_failover(sentinel).await;
}

async fn start_failover(sentinel: &RedisServer) {
    wait::until_async("Sentinel to start a failover", async || {
        sentinel.command(&["SENTINEL", "FAILOVER", "main"]) == "+OK"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_hosts_complete_every_task_once_when_the_primary_is_killed() {
    const TASKS: i64 = 300;

    let mut primary = RedisServer::start();
    let replica = RedisServer::start();
    drop(replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]));
    let sentinel = RedisServer::start_sentinel("main", &primary);
    let url = format!("redis+sentinel://127.0.0.1:{}/main", sentinel.port());

    let hosts: Vec<_> = (0..10).map(|_| TestEnv::shared_at(&url)).collect();
    let lead = open_session(&hosts[0], "lead").await;
    lead.create_tasks((0..TASKS).map(|n| NewTask::titled(format!("task {n}"))).collect())
        .await
        .unwrap();

    let (stop_tx, stop_rx) = tokio::sync::watch::channel(false);
    let mut workers = tokio::task::JoinSet::new();
    for (number, host) in hosts.iter().enumerate() {
        let client = open_session(host, &format!("worker-{number}")).await;
        let mut stop_rx = stop_rx.clone();
        let stopped = async move { drop(stop_rx.wait_for(|stop| *stop).await) };
        workers.spawn(async move { client.worker([]).until(stopped).run(|_| async { Ok(()) }).await });
    }

    let completed = async || lead.store().await.unwrap().now().await.unwrap().0.completed;
    wait_for_replica(&primary, &replica).await;
    wait::until_async("a third of the tasks", async || completed().await >= TASKS / 3).await;
    promote(&mut primary, &sentinel).await;

    wait::until_async("all tasks", async || completed().await >= TASKS).await;
    stop_tx.send_replace(true);
    while let Some(summary) = workers.join_next().await {
        summary.unwrap().unwrap();
    }

    let mut completions = BTreeMap::<String, u32>::new();
    let mut cursor = Csn(0);
    let store = lead.store().await.unwrap();
    while let Some(last) = count_completions(&store.events(cursor, 100).await.unwrap(), &mut completions) {
        cursor = last;
    }
    assert_eq!(
        (completions.len() as i64, completions.values().max()),
        (TASKS, Some(&1)),
        "{completions:?}"
    );
    assert_eq!(restart_entries(&lead).await.len(), 1);
}

/// Counts how often each task was completed. Returns the last event's sequence number.
fn count_completions(events: &[Event], completions: &mut BTreeMap<String, u32>) -> Option<Csn> {
    let images = events.iter().flat_map(|event| &event.images);
    for image in images.filter(|image| image.table == Table::Task) {
        let task: TaskRecord = decode(&image.record, "task").unwrap();
        *completions.entry(image.key.clone()).or_default() += u32::from(task.status == TaskStatus::Completed);
    }
    events.last().map(|event| event.csn)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_waits_survive_a_replica_promotion() {
    let mut primary = RedisServer::start();
    let replica = RedisServer::start();
    drop(replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]));
    let sentinel = RedisServer::start_sentinel("main", &primary);

    // The first sentinel is down.
    let url = format!("redis+sentinel://127.0.0.1:1,127.0.0.1:{}/main", sentinel.port());
    let change = async || {
        wait_for_replica(&primary, &replica).await;
        promote(&mut primary, &sentinel).await;
    };
    assert_locks_survive([&url; 3], true, change).await;
}

#[tokio::test]
async fn wrong_sentinel_address_is_refused() {
    let primary = RedisServer::start();
    let sentinel = RedisServer::start_sentinel("main", &primary);
    let server = primary.port();
    let port = sentinel.port();

    assert_refused(
        &format!("redis+sentinel://127.0.0.1:{port}/other"),
        "has no primary named other",
    )
    .await;
    assert_refused(
        &format!("redis+sentinel://127.0.0.1:{server}/main"),
        "is not a sentinel",
    )
    .await;
    assert_refused(&sentinel.url(), "is a sentinel: use redis+sentinel://").await;
}

#[tokio::test]
async fn sentinel_can_require_the_servers_password() {
    let primary = RedisServer::start();
    let sentinel = RedisServer::start_sentinel("main", &primary);
    for server in [&primary, &sentinel] {
        drop(server.command(&["ACL", "SETUSER", "bob", "on", ">secret", "~*", "&*", "+@all"]));
        drop(server.command(&["ACL", "SETUSER", "default", "off"]));
    }

    let env = TestEnv::shared_at(&format!(
        "redis+sentinel://bob:secret@127.0.0.1:{}/main/1",
        sentinel.port()
    ));
    lock_and_release(&open_session(&env, "one").await, "a.rs").await;
}

/// Starts a primary, its replica and a sentinel.
async fn start_replicated() -> (RedisServer, RedisServer, RedisServer) {
    let primary = RedisServer::start();
    let replica = RedisServer::start();
    primary.command(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]);
    replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]);
    wait_for_replica(&primary, &replica).await;
    let sentinel = RedisServer::start_sentinel("main", &primary);
    (primary, replica, sentinel)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_failover_loses_nothing_if_writes_are_paused_first() {
    let (primary, _replica, sentinel) = start_replicated().await;
    let env = TestEnv::shared_at(&format!("redis+sentinel://127.0.0.1:{}/main", sentinel.port()));
    let client = env.session("api").patience(TEST_TIMEOUT).await.unwrap();
    let created = Cell::new(0);
    let create_tasks = wait::until_async("the client to use the new primary", async || {
        client.create_task(NewTask::titled("job")).await.unwrap();
        created.set(created.get() + 1);
        !restart_entries(&client).await.is_empty()
    });

    let fail_over = async {
        wait::until_async("some tasks", async || created.get() >= 3).await;
        // These are the steps in docs/guides/redis.md.
        assert_eq!(primary.command(&["CLIENT", "PAUSE", "30000", "WRITE"]), "+OK");
        let mut admin = redis::Client::open(primary.url()).unwrap().get_connection().unwrap();
        wait::until_async("the replica to catch up", async || {
            let (_, sent, replicas): (String, u64, Vec<Vec<String>>) = redis::cmd("ROLE").query(&mut admin).unwrap();
            // The primary only lists the replica once it has noticed that the first sync is over.
            replicas.first().is_some_and(|replica| replica[2] == sent.to_string())
        })
        .await;
        start_failover(&sentinel).await;
    };
    tokio::join!(create_tasks, fail_over);

    let (counts, _) = client.store().await.unwrap().now().await.unwrap();
    assert_eq!(counts.pending, created.get());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_failover_loses_nothing_without_a_pause_either() {
    let (primary, replica, sentinel) = start_replicated().await;
    // This one announces nothing, and only hears of the promotion later.
    let bystander = RedisServer::start_sentinel("main", &primary);

    let sentinels = format!("127.0.0.1:{},127.0.0.1:{}", bystander.port(), sentinel.port());
    let env = TestEnv::shared_at(&format!("redis+sentinel://{sentinels}/main"));
    let client = env.session("api").patience(TEST_TIMEOUT).await.unwrap();
    client.create_task("before").await.unwrap();
    primary.command(&["DEL", "last"]);
    wait::until_async("the task to be replicated", async || {
        replica.command(&["EXISTS", "last"]) == ":0"
    })
    .await;

    // A client that connects now has to wait for the promotion, and one that's connected has to notice it.
    start_failover(&sentinel).await;
    let other_host = TestEnv::shared_at(&format!("redis+sentinel://127.0.0.1:{}/main", sentinel.port()));
    let latecomer = other_host.session("worker").patience(TEST_TIMEOUT).await.unwrap();
    latecomer.create_task("during").await.unwrap();
    client.create_task("after").await.unwrap();

    let new_primary = TestEnv::shared_at(&replica.url());
    let reader = open_session(&new_primary, "reader").await;
    assert_eq!(reader.store().await.unwrap().now().await.unwrap().0.pending, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_continue_if_a_failover_hangs_or_the_sentinel_is_lost() {
    let (_primary, replica, mut sentinel) = start_replicated().await;
    let env = TestEnv::shared_at(&format!("redis+sentinel://127.0.0.1:{}/main", sentinel.port()));
    let client = env.session("api").patience(TEST_TIMEOUT).await.unwrap();

    // The replica refuses its promotion, which Sentinel keeps waiting for.
    replica.command(&["ACL", "SETUSER", "default", "-slaveof", "-replicaof"]);
    start_failover(&sentinel).await;
    let latecomer = env.session("worker").patience(TEST_TIMEOUT).await.unwrap();
    latecomer.create_task("during the failover").await.unwrap();
    client.create_task("during the failover").await.unwrap();

    sentinel.kill9();
    client.create_task("without a sentinel").await.unwrap();
    assert_eq!(client.store().await.unwrap().now().await.unwrap().0.pending, 3);
    assert!(restart_entries(&client).await.is_empty());
}
