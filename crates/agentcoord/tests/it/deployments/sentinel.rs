//! Sentinels name the primary, and promote its replica when it is lost.

use std::collections::BTreeMap;
use std::time::Duration;

use agentcoord::NewTask;
use agentcoord::core::ids::Csn;
use agentcoord::core::op::decode;
use agentcoord::core::record::{Event, TaskRecord};
use agentcoord::core::table::Table;
use agentcoord::core::task::TaskStatus;
use agentcoord_testkit::redis_server::RedisServer;

use super::mistakes::refused;
use crate::failover::hosts::{host_at, restarts, session, survive};

/// Waits until the replica has everything that the primary has now.
async fn has_received_all(primary: &RedisServer, replica: &RedisServer) {
    drop(primary.command(&["SET", "last", "1"]));
    while replica.command(&["GET", "last"]) != "$1" {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Kills the primary, and lets its replica take its place.
async fn promote(primary: &mut RedisServer, sentinel: &RedisServer) {
    primary.kill9();
    while sentinel.command(&["SENTINEL", "FAILOVER", "main"]) != "+OK" {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_hosts_complete_every_task_once_when_the_primary_is_killed() {
    const TASKS: i64 = 300;
    let (mut primary, replica) = (RedisServer::start(), RedisServer::start());
    drop(replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]));
    let sentinel = RedisServer::start_sentinel("main", &primary);
    let url = format!("redis+sentinel://127.0.0.1:{}/main", sentinel.port());
    let hosts: Vec<_> = (0..10).map(|_| host_at(&url)).collect();
    let lead = session(&hosts[0], "lead").await;
    lead.create_tasks((0..TASKS).map(|n| NewTask::titled(format!("task {n}"))).collect())
        .await
        .unwrap();
    let (over, ends) = tokio::sync::watch::channel(false);
    let mut workers = tokio::task::JoinSet::new();
    for (number, host) in hosts.iter().enumerate() {
        let (client, mut ends) = (session(host, &format!("worker-{number}")).await, ends.clone());
        let end = async move { drop(ends.wait_for(|over| *over).await) };
        workers.spawn(async move { client.worker([]).until(end).run(|_| async { Ok(()) }).await });
    }
    let completed = async || lead.store().await.unwrap().now().await.unwrap().0.completed;
    has_received_all(&primary, &replica).await;
    while completed().await < TASKS / 3 {
        tokio::task::yield_now().await;
    }
    promote(&mut primary, &sentinel).await;
    while completed().await < TASKS {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    over.send_replace(true);
    while let Some(worked) = workers.join_next().await {
        worked.unwrap().unwrap();
    }
    let (mut ends, mut read) = (BTreeMap::<String, u32>::new(), Csn(0));
    let store = lead.store().await.unwrap();
    while let Some(last) = note_ends(&store.events(read, 100).await.unwrap(), &mut ends) {
        read = last;
    }
    assert_eq!((ends.len() as i64, ends.values().max()), (TASKS, Some(&1)), "{ends:?}");
    assert_eq!(restarts(&lead).await.len(), 1);
}

/// Counts how often each task was completed. Returns the number of the last event.
fn note_ends(events: &[Event], ends: &mut BTreeMap<String, u32>) -> Option<Csn> {
    for image in events
        .iter()
        .flat_map(|event| &event.images)
        .filter(|image| image.table == Table::Task)
    {
        let task: TaskRecord = decode(&image.record, "task").unwrap();
        *ends.entry(image.key.clone()).or_default() += u32::from(task.status == TaskStatus::Completed);
    }
    events.last().map(|event| event.csn)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_and_waits_go_on_when_a_replica_is_promoted() {
    let (mut primary, replica) = (RedisServer::start(), RedisServer::start());
    drop(replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]));
    let sentinel = RedisServer::start_sentinel("main", &primary);
    // One of the sentinels is away.
    let url = format!("redis+sentinel://127.0.0.1:1,127.0.0.1:{}/main", sentinel.port());
    let change = async || {
        has_received_all(&primary, &replica).await;
        promote(&mut primary, &sentinel).await;
    };
    survive([&url; 3], true, change).await;
}

#[tokio::test]
async fn wrong_addresses_of_sentinels_are_no_outage() {
    let primary = RedisServer::start();
    let sentinel = RedisServer::start_sentinel("main", &primary);
    let (server, port) = (primary.port(), sentinel.port());
    refused(
        &format!("redis+sentinel://127.0.0.1:{port}/other"),
        "has no primary named other",
    )
    .await;
    refused(
        &format!("redis+sentinel://127.0.0.1:{server}/main"),
        "is not a sentinel",
    )
    .await;
    refused(&sentinel.url(), "is a sentinel: use redis+sentinel://").await;
}

#[tokio::test]
async fn sentinels_may_ask_for_the_password_of_the_servers() {
    let primary = RedisServer::start();
    let sentinel = RedisServer::start_sentinel("main", &primary);
    for server in [&primary, &sentinel] {
        drop(server.command(&["ACL", "SETUSER", "bob", "on", ">secret", "~*", "&*", "+@all"]));
        drop(server.command(&["ACL", "SETUSER", "default", "off"]));
    }
    let place = host_at(&format!(
        "redis+sentinel://bob:secret@127.0.0.1:{}/main",
        sentinel.port()
    ));
    session(&place, "one")
        .await
        .lock_file("a.rs")
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
}
