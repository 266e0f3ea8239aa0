//! Finds the server that holds a namespace's keys: the one in the URL, the sentinels' primary, or a cluster node.

use std::time::Duration;

use agentcoord_core::engine::WakeSink;
use agentcoord_core::{Error, boxed};
use futures_util::future::select_ok;
use redis::{Cmd, FromRedisValue};

use crate::cluster;
use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::sentinel::Sentinels;
use crate::wire::{ServerConnection, open_at};

/// The maximum number of cluster redirects to follow. Any more means that the nodes don't agree yet.
pub(crate) const MAX_REDIRECTS: usize = 3;
/// How long the cluster node in the URL has to respond before the others are tried too.
const HEAD_START: Duration = Duration::from_millis(100);

/// Runs an exchange over a new connection to the server that holds its keys, skipping the admission check.
///
/// If a cluster node redirects to another one, the whole exchange is repeated there.
pub(crate) async fn with_server<T, F>(
    url: &RedisUrl,
    deadlines: Deadlines,
    exchange: impl Fn(ServerConnection) -> F,
) -> Result<T, Fault>
where
    F: Future<Output = Result<T, Fault>>,
{
    let mut node = None;
    let mut redirects = 0;

    loop {
        let conn = open(url, node.as_ref(), deadlines, None).await?;
        let result = exchange(conn.clone()).await;

        node = result.as_ref().err().and_then(|fault| conn.redirect_target(fault));
        if node.is_none() || redirects == MAX_REDIRECTS {
            return result;
        }
        redirects += 1;
    }
}

/// Sends one command over a new connection to the server that holds its key. Returns the reply and the connection.
#[boxed]
pub(crate) async fn call_server<T: FromRedisValue>(
    url: &RedisUrl,
    command: &Cmd,
    deadlines: Deadlines,
) -> Result<(T, ServerConnection), Error> {
    let exchange = |conn: ServerConnection| async move { Ok((conn.call(command).await?, conn)) };
    with_server(url, deadlines, exchange).await.map_err(Fault::into_error)
}

/// Connects to a cluster node if one is given, and otherwise to the URL's primary, skipping the admission check.
/// Wake-ups go to `sink`.
#[boxed]
pub(crate) async fn open(
    url: &RedisUrl,
    node: Option<&RedisUrl>,
    deadlines: Deadlines,
    sink: Option<WakeSink>,
) -> Result<ServerConnection, Fault> {
    if let Some(node) = node {
        return open_at(node, deadlines, sink).await;
    }

    if let Some(mut sentinels) = Sentinels::watch(url, deadlines) {
        let primary = sentinels.find_primary(url).await?;
        let conn = open_at(&url.with_address(&primary.host, primary.port), deadlines, sink.clone()).await?;
        return Ok(conn.use_until(sentinels.wait_for_failover(primary), sink));
    }

    let other_nodes = cluster::known_nodes(url);
    if other_nodes.is_empty() {
        return open_at(url, deadlines, sink).await;
    }

    // Any working node will do, because it redirects to the right one.
    let mut attempts = vec![Box::pin(open_working_node(
        url,
        Duration::ZERO,
        deadlines,
        sink.clone(),
    ))];
    for node in &other_nodes {
        attempts.push(Box::pin(open_working_node(node, HEAD_START, deadlines, sink.clone())));
    }
    select_ok(attempts).await.map(|(conn, _)| conn)
}

/// Connects to a cluster node after a delay. Fails if it's cut off from its cluster, or has been replaced by an empty
/// node.
async fn open_working_node(
    node: &RedisUrl,
    delay: Duration,
    deadlines: Deadlines,
    sink: Option<WakeSink>,
) -> Result<ServerConnection, Fault> {
    tokio::time::sleep(delay).await;
    let conn = open_at(node, deadlines, sink).await?;

    match conn.query::<String>(redis::cmd("CLUSTER").arg("INFO")).await {
        Ok(info) if info.contains("cluster_state:fail") => Err(Fault::Unconnected(
            format!("{node} reports that its cluster is down"),
            None,
        )),
        Err(fault @ Fault::Lost(..)) => Err(fault),
        // The user may not be allowed to ask.
        Ok(_) | Err(_) => Ok(conn),
    }
}
