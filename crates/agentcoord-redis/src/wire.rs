//! Low-level exchanges with a server: finding it, connecting, and sending a command with a timeout.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::engine::WakeSink;
use agentcoord_core::{Error, boxed};
use futures_util::future::select_ok;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, Pipeline, RedisError, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;

use crate::config::{Deadlines, RedisUrl};
use crate::error::{CLIENT_LIMIT_REPLY, Fault, LOGIN_POLICY};
use crate::progress::Progress;
use crate::wakes::PushReceiver;
use crate::{cluster, scheme, socket};

/// The maximum number of cluster redirects to follow. Any more means that the nodes don't agree yet.
pub(crate) const MAX_REDIRECTS: usize = 3;
/// How long the cluster node in the URL has to respond before the others are tried too.
const HEAD_START: Duration = Duration::from_millis(100);

/// An open connection to a server.
#[derive(Clone, Debug)]
pub(crate) struct ServerConnection {
    pub(crate) connection: MultiplexedConnection,
    /// The server's actual address: the primary that the sentinels reported, or a cluster node.
    pub(crate) server: RedisUrl,
    pub(crate) deadlines: Deadlines,
    /// Whether the connection is known to be broken.
    is_broken: Arc<AtomicBool>,
    progress: Progress,
    /// The task that reads and writes the socket. It's aborted when the last clone is dropped.
    _driver: Arc<JoinSet<()>>,
}

impl ServerConnection {
    /// Sends a command, using the call timeout.
    pub(crate) async fn call<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, Fault> {
        convert_reply(self.send(command, self.deadlines.call).await?)
    }

    /// Sends a command that inspects the server, using the connect timeout.
    pub(crate) async fn query<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, Fault> {
        convert_reply(self.send(command, self.deadlines.connect).await?)
    }

    /// Sends a pipeline. It carries a whole page, so it gets twice the call timeout.
    pub(crate) async fn send_page<T: FromRedisValue>(&self, pipe: &Pipeline) -> Result<T, Fault> {
        convert_reply(self.send_pipeline(pipe, 2 * self.deadlines.call).await?)
    }

    #[boxed]
    async fn send(&self, command: &Cmd, timeout: Duration) -> Result<Value, Fault> {
        self.with_timeout(timeout, command.query_async(&mut self.connection.clone()))
            .await
    }

    #[boxed]
    pub(crate) async fn send_pipeline(&self, pipe: &Pipeline, timeout: Duration) -> Result<Value, Fault> {
        self.with_timeout(timeout, pipe.query_async(&mut self.connection.clone()))
            .await
    }

    /// Awaits a request, unless this connection makes no progress for `timeout`.
    pub(crate) async fn with_timeout<T>(
        &self,
        timeout: Duration,
        request: impl Future<Output = Result<T, RedisError>>,
    ) -> Result<T, Fault> {
        match self.progress.unless_stalled(timeout, request).await {
            Some(result) => result.map_err(Fault::from_call),
            None => Err(Fault::Lost(format!("timed out after {} ms", timeout.as_millis()), None)),
        }
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Acquire)
    }

    pub(crate) fn mark_broken(&self) {
        self.is_broken.store(true, Ordering::Release);
    }

    pub(crate) fn redirect_target(&self, fault: &Fault) -> Option<RedisUrl> {
        fault
            .moved_to()
            .map(|(host, port)| self.server.with_address(host, port))
    }

    /// Marks the connection as broken if the result shows that it is.
    pub(crate) fn check_result<T>(&self, result: Result<T, Fault>) -> Result<T, Fault> {
        if result.as_ref().is_err_and(Fault::breaks_connection) {
            self.mark_broken();
        }
        result
    }
}

/// Converts a reply to the type that the caller expects.
pub(crate) fn convert_reply<T: FromRedisValue>(reply: Value) -> Result<T, Fault> {
    redis::from_redis_value(reply).map_err(|error| Fault::from_call(error.into()))
}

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

/// Returns the primary's address. Queries all sentinels at once, because some may be down.
async fn find_primary(url: &RedisUrl, deadlines: Deadlines) -> Result<RedisUrl, Fault> {
    let Some((sentinels, name)) = url.sentinels() else {
        return Ok(url.clone());
    };

    let mut queries = JoinSet::new();
    for sentinel in sentinels {
        queries.spawn(query_sentinel(sentinel, name.to_owned(), deadlines));
    }

    let mut failure = Fault::Unconnected(format!("no sentinel at {url} responded"), None);
    while let Some(result) = queries.join_next().await {
        match result {
            Ok(Ok((host, port))) => return Ok(url.with_address(&host, port)),
            // A mistake in the URL is more useful to report than a sentinel that's down.
            Ok(Err(fault @ Fault::Unusable { .. })) => failure = fault,
            _ => {}
        }
    }
    Err(failure)
}

async fn query_sentinel(sentinel: RedisUrl, name: String, deadlines: Deadlines) -> Result<(String, u16), Fault> {
    // Most sentinels have no password, and they don't know about the servers' users or databases.
    let conn = match open_at(&sentinel.without_login(), deadlines, None).await {
        Err(Fault::Unusable {
            policy: LOGIN_POLICY, ..
        }) => open_at(&sentinel.without_database(), deadlines, None).await?,
        result => result?,
    };

    let mut command = redis::cmd("SENTINEL");
    command.arg("GET-MASTER-ADDR-BY-NAME").arg(&name);
    match conn.query(&command).await {
        Ok(Some(address)) => Ok(address),
        Ok(None) => Err(Fault::wrong_address(format!(
            "the sentinel {sentinel} has no primary named {name}"
        ))),
        Err(Fault::Unusable { .. }) => Err(Fault::wrong_address(format!("{sentinel} is not a sentinel"))),
        Err(fault) => Err(fault),
    }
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

    let other_nodes = cluster::known_nodes(url);
    if other_nodes.is_empty() {
        return open_at(&find_primary(url, deadlines).await?, deadlines, sink).await;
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

#[boxed]
async fn open_at(url: &RedisUrl, deadlines: Deadlines, sink: Option<WakeSink>) -> Result<ServerConnection, Fault> {
    let addresses = socket::look_up(url, deadlines.lookup()).await?;
    let progress = Progress::new();
    let has_tls = url.certificates().is_some();
    let connect = async {
        tokio::select! {
            result = log_in(url, &addresses, deadlines, sink, progress.clone()) => result,
            // Start probing halfway through, so that the result arrives before the timeout.
            Some(fault) = scheme::detect_plaintext_server(url, deadlines.connect / 2), if has_tls => Err(fault),
        }
    };

    match progress.unless_stalled(deadlines.connect, connect).await {
        Some(result) => result,
        None => Err(Fault::from_connect(
            url,
            io::Error::from(io::ErrorKind::TimedOut).into(),
        )),
    }
}

async fn log_in(
    url: &RedisUrl,
    addresses: &[SocketAddr],
    deadlines: Deadlines,
    sink: Option<WakeSink>,
    progress: Progress,
) -> Result<ServerConnection, Fault> {
    let is_broken = Arc::new(AtomicBool::new(false));
    let config = AsyncConnectionConfig::new()
        // This crate applies its own timeout to each call.
        .set_response_timeout(None)
        .set_push_sender(PushReceiver::new(sink, Arc::clone(&is_broken), progress.clone()));

    let socket = socket::connect(url, addresses, progress.clone()).await?;
    let settings = url.connection_info().redis_settings();
    let (connection, driver) = match MultiplexedConnection::new_with_config(settings, socket, config).await {
        Ok(opened) => opened,
        Err(error) => {
            if let Some(wrong_scheme) = scheme::detect_tls_server(url, &error).await {
                return Err(wrong_scheme);
            }
            if error.is_connection_dropped()
                && let Some(refusal) = detect_client_limit(url, addresses).await
            {
                return Err(Fault::from_connect(url, refusal));
            }
            return Err(Fault::from_connect(url, error));
        }
    };

    Ok(ServerConnection {
        connection,
        server: url.clone(),
        deadlines,
        is_broken,
        progress,
        _driver: Arc::new(JoinSet::from_iter([driver])),
    })
}

/// Returns the error of a server that's out of connections. It hangs up straight after sending that, which is all that
/// a login notices.
async fn detect_client_limit(url: &RedisUrl, addresses: &[SocketAddr]) -> Option<RedisError> {
    let mut socket = socket::connect(url, addresses, Progress::new()).await.ok()?;
    // This makes any other server reply too. It fails if the server has hung up, but the error can still be read.
    drop(socket.write_all(b"PING\r\n").await);

    let mut reply = [0; 128];
    let length = socket.read(&mut reply).await.ok()?;
    let error = redis::parse_redis_value(&reply[..length]).ok()?.extract_error().err()?;
    error.detail()?.starts_with(CLIENT_LIMIT_REPLY).then_some(error)
}
