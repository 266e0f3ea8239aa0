//! Remembers a cluster's nodes, so that it can still be reached once the node in the URL is gone.

use std::collections::HashMap;

use agentcoord_system::fork::PerProcess;
use parking_lot::{Mutex, MutexGuard};
use redis::{FromRedisValue, Value};

use crate::config::RedisUrl;

/// How many of a cluster's nodes are remembered. They're all tried at once.
const MAX_NODES: usize = 16;

/// A host and a port.
type Address = (String, u16);

/// A shard or a node in the reply to `CLUSTER SHARDS`.
pub(crate) type Fields = HashMap<String, Value>;

/// Returns each cluster's nodes, by the address in its URL. They outlive connections and sessions, because a process
/// may have to open new ones after that node has died.
fn lock_clusters() -> MutexGuard<'static, HashMap<String, Vec<Address>>> {
    static CLUSTERS: PerProcess<Mutex<HashMap<String, Vec<Address>>>> = PerProcess::new();
    CLUSTERS.get_or_init(Mutex::default).lock()
}

/// Returns the known nodes of the cluster that `url` leads to, or nothing if it isn't known to be one.
pub(crate) fn known_nodes(url: &RedisUrl) -> Vec<RedisUrl> {
    let clusters = lock_clusters();
    let nodes = clusters.get(url.configured_address()).into_iter().flatten();
    nodes.map(|(host, port)| url.with_address(host, *port)).collect()
}

/// Remembers `server`, and the nodes of the shards that it reported.
pub(crate) fn remember_nodes(server: &RedisUrl, shards: &[Fields]) {
    let (host, port) = server.host_and_port();
    let mut addresses = vec![(host.to_owned(), port)];

    let nodes = shards
        .iter()
        .filter_map(|shard| read_field::<Vec<Fields>>(shard, "nodes"))
        .flatten();
    for address in nodes.filter_map(|node| read_address(&node, server)) {
        if addresses.len() < MAX_NODES && !addresses.contains(&address) {
            addresses.push(address);
        }
    }

    lock_clusters().insert(server.configured_address().to_owned(), addresses);
}

/// Forgets any cluster that `server`'s URL used to lead to.
pub(crate) fn forget_nodes(server: &RedisUrl) {
    lock_clusters().remove(server.configured_address());
}

fn read_address(node: &Fields, server: &RedisUrl) -> Option<Address> {
    let port_field = if server.certificates().is_some() {
        "tls-port"
    } else {
        "port"
    };
    // A node without an endpoint is at the host that we connected to.
    let host = read_field(node, "endpoint").unwrap_or_default();
    Some((host, read_field(node, port_field)?))
}

fn read_field<T: FromRedisValue>(fields: &Fields, name: &str) -> Option<T> {
    T::from_redis_value_ref(fields.get(name)?).ok()
}
