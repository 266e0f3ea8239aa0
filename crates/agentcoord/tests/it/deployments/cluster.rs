//! A cluster, in which one node has all keys of a workspace.

use std::process::Command;
use std::time::Duration;

use agentcoord_testkit::redis_server::RedisServer;
use redis::FromRedisValue;

use crate::failover::hosts::survive;
use crate::place::SHARED;

/// Starts three nodes that share all slots, and a number of replicas for each.
fn cluster(replicas: usize) -> Vec<RedisServer> {
    let nodes: Vec<RedisServer> = (0..3 + 3 * replicas).map(|_| RedisServer::start_node()).collect();
    let addresses = nodes.iter().map(|node| format!("127.0.0.1:{}", node.port()));
    let mut create = Command::new("redis-cli");
    create
        .args(["--cluster", "create"])
        .args(addresses)
        .args(["--cluster-yes", "--cluster-replicas"]);
    let joined = create.arg(replicas.to_string()).output();
    let joined = joined.expect("redis-cli must be installed to run this test");
    assert!(joined.status.success(), "{}", String::from_utf8_lossy(&joined.stdout));
    nodes
}

fn ask<T: FromRedisValue>(node: &RedisServer, words: &[&str]) -> redis::RedisResult<T> {
    let mut connection = redis::Client::open(node.url())?.get_connection()?;
    redis::cmd(words[0]).arg(&words[1..]).query(&mut connection)
}

/// Returns the place of the node that has the shared workspace. A new cluster needs a moment before a node answers.
fn owner(nodes: &[RedisServer]) -> usize {
    let has_key = |node| ask::<bool>(node, &["EXISTS", &format!("ac:{{{SHARED}}}:meta")]).is_ok();
    loop {
        match nodes.iter().position(has_key) {
            Some(owner) => return owner,
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    }
}

/// Moves the slot of the shared workspace to another node.
fn move_slot(nodes: &mut [RedisServer]) {
    let owner = owner(nodes);
    let (from, to) = (&nodes[owner], &nodes[(owner + 1) % 3]);
    let id = |node| ask::<String>(node, &["CLUSTER", "MYID"]).unwrap();
    let slot = ask::<u64>(from, &["CLUSTER", "KEYSLOT", SHARED]).unwrap().to_string();
    ask::<()>(to, &["CLUSTER", "SETSLOT", &slot, "IMPORTING", &id(from)]).unwrap();
    ask::<()>(from, &["CLUSTER", "SETSLOT", &slot, "MIGRATING", &id(to)]).unwrap();
    loop {
        let keys: Vec<String> = ask(from, &["CLUSTER", "GETKEYSINSLOT", &slot, "1"]).unwrap();
        let Some(key) = keys.first() else { break };
        ask::<()>(
            from,
            &["MIGRATE", "127.0.0.1", &to.port().to_string(), key, "0", "60000"],
        )
        .unwrap();
    }
    for node in [to, from].into_iter().chain(&*nodes) {
        ask::<()>(node, &["CLUSTER", "SETSLOT", &slot, "NODE", &id(to)]).unwrap();
    }
}

/// Kills the node that has the shared workspace, and promotes its replica.
fn promote_replica(nodes: &mut [RedisServer]) {
    let owner = owner(nodes);
    let fact = |node: &RedisServer, name: &str| {
        let info = ask::<String>(node, &["INFO", "replication"]).unwrap();
        info.lines()
            .find_map(|line| line.strip_prefix(name))
            .and_then(|number| number.parse::<u64>().ok())
    };
    let follows = |node: &&RedisServer| fact(node, "master_port:") == Some(nodes[owner].port().into());
    let replica = nodes
        .iter()
        .position(|node| follows(&node))
        .expect("each node has a replica");
    let sent = fact(&nodes[owner], "master_repl_offset:");
    while fact(&nodes[replica], "slave_repl_offset:") < sent {
        std::thread::sleep(Duration::from_millis(5));
    }
    nodes[owner].kill9();
    ask::<()>(&nodes[replica], &["CLUSTER", "FAILOVER", "TAKEOVER"]).unwrap();
}

/// Checks that agents go on when another node gets the workspace.
async fn moves(mut nodes: Vec<RedisServer>, change: impl FnOnce(&mut [RedisServer])) {
    let owner = owner(&nodes);
    // The other nodes refer to the one that has the workspace.
    let urls: Vec<String> = nodes
        .iter()
        .enumerate()
        .filter(|(place, _)| *place != owner)
        .map(|(_, node)| node.url())
        .collect();
    survive([&urls[0], &urls[1], &urls[0]], true, async || change(&mut nodes)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_find_their_node_and_follow_it_when_its_slot_moves() {
    moves(cluster(0), move_slot).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_follow_the_replica_that_replaces_their_node() {
    moves(cluster(1), promote_replica).await;
}
