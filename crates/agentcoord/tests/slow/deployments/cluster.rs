//! Redis Cluster, where all of a workspace's keys live on one node.

use std::process::Command;

use agentcoord::messaging::StreamItem;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use redis::FromRedisValue;

use crate::failover::hosts::{assert_locks_survive, open_session};
use crate::support::test_env::{SHARED, TestEnv};

/// Starts three primaries that split the slots between them, each with `replicas` replicas.
fn start_cluster(replicas: usize) -> Vec<RedisServer> {
    let nodes: Vec<RedisServer> = (0..3 + 3 * replicas).map(|_| RedisServer::start_node()).collect();
    let addresses = nodes.iter().map(|node| format!("127.0.0.1:{}", node.port()));

    let mut create = Command::new("redis-cli");
    create
        .args(["--cluster", "create"])
        .args(addresses)
        .args(["--cluster-yes", "--cluster-replicas"]);
    let output = create.arg(replicas.to_string()).output();
    let output = output.expect("redis-cli must be installed to run this test");

    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    nodes
}

fn query<T: FromRedisValue>(node: &RedisServer, args: &[&str]) -> redis::RedisResult<T> {
    let mut connection = redis::Client::open(node.url())?.get_connection()?;
    redis::cmd(args[0]).arg(&args[1..]).query(&mut connection)
}

/// Returns the index of the node that owns the shared workspace, waiting for a new cluster to come up.
fn find_owner(nodes: &[RedisServer]) -> usize {
    let has_key = |node| query::<bool>(node, &["EXISTS", &format!("ac:{{{SHARED}}}:meta")]).is_ok();
    wait::until_ok("a node to own the workspace", || {
        nodes.iter().position(has_key).ok_or("no owner")
    })
}

/// Follows the backup guide, starting from each node.
#[tokio::test]
async fn the_backup_guide_finds_the_workspace_from_any_node() {
    let nodes = start_cluster(0);
    find_owner(&nodes);
    let host = TestEnv::shared_at(&nodes[0].url());
    let agent = open_session(&host, "ada").await;
    agent.create_task("Precious task").await.unwrap();

    let guide = include_str!("../../../../../docs/guides/backup.md");
    let dir = tempfile::tempdir().unwrap();
    let follow_guide = |start: &str, address: &str| {
        let line = guide.lines().find(|line| line.starts_with(start)).unwrap();
        let (host, port) = address.rsplit_once(':').unwrap();
        let script = line.replace("redis-cli", &format!("redis-cli -h {host} -p {port}"));
        let mut shell = Command::new("sh");
        shell.args(["-c", &script.replace("NAME", SHARED)]).current_dir(&dir);
        String::from_utf8(shell.output().unwrap().stdout).unwrap()
    };

    for node in &nodes {
        node.command(&["CONFIG", "SET", "repl-diskless-sync-delay", "0", "rdbcompression", "no"]);
    }
    for node in &nodes {
        let own_address = format!("127.0.0.1:{}", node.port());
        let reply = follow_guide("redis-cli exists", &own_address);
        let address = match reply.split_whitespace().collect::<Vec<_>>()[..] {
            ["MOVED", _, address] => address,
            ["1"] => &own_address,
            _ => panic!("{reply}"),
        };

        follow_guide("redis-cli --rdb", address);
        let backup = dir.path().join("backup.rdb");
        assert!(String::from_utf8_lossy(&std::fs::read(&backup).unwrap()).contains("Precious task"));
        std::fs::remove_file(backup).unwrap();
    }
}

/// Moves the slot of the shared workspace to another node.
fn move_slot(nodes: &mut [RedisServer]) {
    let owner = find_owner(nodes);
    let from = &nodes[owner];
    let to = &nodes[(owner + 1) % 3];
    let id = |node| query::<String>(node, &["CLUSTER", "MYID"]).unwrap();
    let slot = query::<u64>(from, &["CLUSTER", "KEYSLOT", SHARED]).unwrap().to_string();

    query::<()>(to, &["CLUSTER", "SETSLOT", &slot, "IMPORTING", &id(from)]).unwrap();
    query::<()>(from, &["CLUSTER", "SETSLOT", &slot, "MIGRATING", &id(to)]).unwrap();

    loop {
        let keys: Vec<String> = query(from, &["CLUSTER", "GETKEYSINSLOT", &slot, "1"]).unwrap();
        let Some(key) = keys.first() else { break };
        query::<()>(
            from,
            &["MIGRATE", "127.0.0.1", &to.port().to_string(), key, "0", "60000"],
        )
        .unwrap();
    }

    for node in [to, from].into_iter().chain(&*nodes) {
        query::<()>(node, &["CLUSTER", "SETSLOT", &slot, "NODE", &id(to)]).unwrap();
    }
}

/// Kills the node that owns the shared workspace, and promotes its replica.
fn promote_replica(nodes: &mut [RedisServer]) {
    let owner = find_owner(nodes);
    let replication_info = |node: &RedisServer, name: &str| {
        let info = query::<String>(node, &["INFO", "replication"]).unwrap();
        info.lines()
            .find_map(|line| line.strip_prefix(name))
            .and_then(|number| number.parse::<u64>().ok())
    };

    let follows = |node: &&RedisServer| replication_info(node, "master_port:") == Some(nodes[owner].port().into());
    let replica = nodes
        .iter()
        .position(|node| follows(&node))
        .expect("each node has a replica");

    let sent = replication_info(&nodes[owner], "master_repl_offset:");
    wait::until("the replica to catch up", || {
        replication_info(&nodes[replica], "slave_repl_offset:") >= sent
    });

    nodes[owner].kill9();
    query::<()>(&nodes[replica], &["CLUSTER", "FAILOVER", "TAKEOVER"]).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_follow_a_slot_migration() {
    let mut nodes = start_cluster(0);
    let owner = find_owner(&nodes);
    // Connect to the other nodes, which redirect to the owner.
    let urls: Vec<String> = nodes
        .iter()
        .enumerate()
        .filter(|(index, _)| *index != owner)
        .map(|(_, node)| node.url())
        .collect();

    assert_locks_survive([&urls[0], &urls[1], &urls[0]], true, async || move_slot(&mut nodes)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_follow_a_promoted_replica_even_if_their_url_names_the_dead_primary() {
    let mut nodes = start_cluster(1);
    let owner = find_owner(&nodes);
    let url = nodes[owner].url();
    let other_url = nodes[(owner + 1) % 3].url();

    let host = TestEnv::shared_at(&url);
    let watcher = open_session(&host, "watcher").await;
    let mut events = watcher.events(None).await.unwrap();

    assert_locks_survive([&other_url, &url, &url], true, async || promote_replica(&mut nodes)).await;

    watcher.create_task("after the failover").await.unwrap();
    wait::for_future("the new task's event", async {
        while !matches!(events.next().await.unwrap(), StreamItem::Event(event) if event.verb == "task/create") {}
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_reconnect_while_the_node_in_their_url_is_frozen() {
    let nodes = start_cluster(0);
    let owner = find_owner(&nodes);
    let entry = &nodes[(owner + 1) % 3];
    let url = entry.url();

    let change = async || {
        for node in &nodes {
            node.command(&["CONFIG", "SET", "cluster-require-full-coverage", "no"]);
        }
        entry.pause();
        for kind in ["normal", "pubsub"] {
            nodes[owner].command(&["CLIENT", "KILL", "TYPE", kind]);
        }
    };
    assert_locks_survive([&url, &url, &url], false, change).await;
}
