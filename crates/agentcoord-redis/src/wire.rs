//! Low-level exchanges with a server: finding it, connecting, and sending a command with a timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::engine::WakeSink;
use agentcoord_core::{Error, boxed};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, Cmd, FromRedisValue, Pipeline, RedisError, Value};
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::config::{Deadlines, RedisUrl};
use crate::error::{Fault, LOGIN};
use crate::names::{self, Names};
use crate::scheme;
use crate::tls::Certificates;
use crate::wakes::Receiver;

/// The maximum number of cluster redirects to follow. Any more means that the nodes don't agree yet.
pub(crate) const REFERRALS: usize = 3;

/// An open connection to a server.
#[derive(Clone, Debug)]
pub(crate) struct Live {
    pub(crate) connection: MultiplexedConnection,
    /// The server's actual address: the primary that the sentinels reported, or a cluster node.
    pub(crate) server: RedisUrl,
    pub(crate) deadlines: Deadlines,
    /// Whether the connection is known to be broken.
    broken: Arc<AtomicBool>,
}

impl Live {
    /// Sends a command, using the call timeout.
    pub(crate) async fn call<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, Fault> {
        convert(self.send(command, self.deadlines.call).await?)
    }

    /// Sends a command that inspects the server, using the connect timeout.
    pub(crate) async fn look<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, Fault> {
        convert(self.send(command, self.deadlines.connect).await?)
    }

    /// Sends a pipeline. It carries a whole page, so it gets twice the call timeout.
    pub(crate) async fn page<T: FromRedisValue>(&self, pipe: &Pipeline) -> Result<T, Fault> {
        convert(self.send_pipeline(pipe, 2 * self.deadlines.call).await?)
    }

    #[boxed]
    async fn send(&self, command: &Cmd, deadline: Duration) -> Result<Value, Fault> {
        in_time(deadline, command.query_async(&mut self.connection.clone())).await
    }

    #[boxed]
    pub(crate) async fn send_pipeline(&self, pipe: &Pipeline, deadline: Duration) -> Result<Value, Fault> {
        in_time(deadline, pipe.query_async(&mut self.connection.clone())).await
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Acquire)
    }

    pub(crate) fn give_up(&self) {
        self.broken.store(true, Ordering::Release);
    }

    pub(crate) fn other_node(&self, fault: &Fault) -> Option<RedisUrl> {
        fault.moved_to().map(|(host, port)| self.server.at(host, port))
    }

    /// Marks the connection as broken if the result shows that it is.
    pub(crate) fn judge<T>(&self, answer: Result<T, Fault>) -> Result<T, Fault> {
        if answer.as_ref().is_err_and(Fault::breaks_connection) {
            self.give_up();
        }
        answer
    }
}

/// Converts a reply to the type that the caller expects.
pub(crate) fn convert<T: FromRedisValue>(reply: Value) -> Result<T, Fault> {
    redis::from_redis_value(reply).map_err(|error| Fault::calling(error.into()))
}

/// Runs an exchange over a new connection to the server that holds its keys, skipping the admission check.
///
/// If a cluster node redirects to another one, the whole exchange is repeated there.
pub(crate) async fn with_server<T, F>(
    url: &RedisUrl,
    deadlines: Deadlines,
    exchange: impl Fn(Live) -> F,
) -> Result<T, Fault>
where
    F: Future<Output = Result<T, Fault>>,
{
    let (mut node, mut referrals) = (None, 0);
    loop {
        let live = open(url, node.as_ref(), deadlines, None).await?;
        let answer = exchange(live.clone()).await;
        node = answer
            .as_ref()
            .err()
            .and_then(|fault| live.other_node(fault))
            .filter(|_| referrals < REFERRALS);
        if node.is_none() {
            return answer;
        }
        referrals += 1;
    }
}

/// Sends one command over a new connection to the server that holds its key. Returns the reply and the connection.
#[boxed]
pub(crate) async fn call_server<T: FromRedisValue>(
    url: &RedisUrl,
    command: &Cmd,
    deadlines: Deadlines,
) -> Result<(T, Live), Error> {
    let exchange = |live: Live| async move { Ok((live.call(command).await?, live)) };
    with_server(url, deadlines, exchange)
        .await
        .map_err(Fault::without_epoch)
}

/// Returns the primary's address. Queries all sentinels at once, because some may be down.
async fn primary(url: &RedisUrl, deadlines: Deadlines) -> Result<RedisUrl, Fault> {
    let Some((sentinels, name)) = url.sentinels() else {
        return Ok(url.clone());
    };
    let mut asked = JoinSet::new();
    for sentinel in sentinels {
        asked.spawn(ask_sentinel(sentinel, name.to_owned(), deadlines));
    }
    let mut failure = Fault::Unconnected(format!("no sentinel at {url} responded"), None);
    while let Some(answer) = asked.join_next().await {
        match answer {
            Ok(Ok((host, port))) => return Ok(url.at(&host, port)),
            // A mistake in the URL is more useful to report than a sentinel that's down.
            Ok(Err(fault @ Fault::Unusable { .. })) => failure = fault,
            _ => {}
        }
    }
    Err(failure)
}

async fn ask_sentinel(sentinel: RedisUrl, name: String, deadlines: Deadlines) -> Result<(String, u16), Fault> {
    // Most sentinels have no password, and they don't know about the servers' users or databases.
    let live = match open_at(&sentinel.without_login(), deadlines, None).await {
        Err(Fault::Unusable { policy: LOGIN, .. }) => open_at(&sentinel, deadlines, None).await?,
        opened => opened?,
    };
    let mut command = redis::cmd("SENTINEL");
    command.arg("GET-MASTER-ADDR-BY-NAME").arg(&name);
    match live.look(&command).await {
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
) -> Result<Live, Fault> {
    match node {
        Some(node) => open_at(node, deadlines, sink).await,
        None => open_at(&primary(url, deadlines).await?, deadlines, sink).await,
    }
}

#[boxed]
async fn open_at(url: &RedisUrl, deadlines: Deadlines, sink: Option<WakeSink>) -> Result<Live, Fault> {
    let broken = Arc::new(AtomicBool::new(false));
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(deadlines.connect))
        .set_dns_resolver(Names)
        // This crate applies its own deadline to each call.
        .set_response_timeout(None)
        .set_push_sender(Receiver::new(sink, Arc::clone(&broken)));
    let connection = match url.certificates() {
        Some(certificates) => {
            let opening = async {
                tokio::select! {
                    opened = open_encrypted(url, certificates, config) => opened,
                    // Start probing halfway through, so that the result arrives before the timeout.
                    Some(fault) = scheme::has_no_tls(url, deadlines.connect / 2) => Err(fault),
                }
            };
            let opened = tokio::time::timeout(deadlines.connect, opening).await;
            opened.map_err(|elapsed| Fault::connecting(url, std::io::Error::from(elapsed).into()))??
        }
        None => {
            let client = Client::open(url.for_commands().clone()).map_err(|e| Fault::connecting(url, e))?;
            match client.get_multiplexed_async_connection_with_config(&config).await {
                Ok(connection) => connection,
                Err(error) => {
                    let wrong = scheme::expects_tls(url, &error, deadlines.connect).await;
                    return Err(wrong.unwrap_or_else(|| Fault::connecting(url, error)));
                }
            }
        }
    };
    Ok(Live {
        connection,
        server: url.clone(),
        deadlines,
        broken,
    })
}

async fn open_encrypted(
    url: &RedisUrl,
    certificates: &Certificates,
    config: AsyncConnectionConfig,
) -> Result<MultiplexedConnection, Fault> {
    let broken = |error: std::io::Error| Fault::connecting(url, error.into());
    let connector = TlsConnector::from(Arc::new(certificates.load()?));
    let (host, port) = url.server();
    let name = ServerName::try_from(host.to_owned())
        .map_err(|e| Fault::tls(format!("{url} has an invalid host name: {e}")))?;
    let socket = names::connect(host, port).await.map_err(broken)?;
    // Otherwise, the OS holds back small requests until earlier ones are acknowledged.
    socket.set_nodelay(true).map_err(broken)?;
    let stream = connector.connect(name, socket).await.map_err(broken)?;
    let settings = url.for_commands().redis_settings();
    let opened = MultiplexedConnection::new_with_config(settings, stream, config).await;
    let (connection, driver) = opened.map_err(|e| Fault::connecting(url, e))?;
    // The driver exits when the last clone of the connection is dropped.
    drop(tokio::spawn(driver));
    Ok(connection)
}

pub(crate) async fn in_time<T>(
    deadline: Duration,
    answer: impl Future<Output = Result<T, RedisError>>,
) -> Result<T, Fault> {
    match tokio::time::timeout(deadline, answer).await {
        Ok(answer) => answer.map_err(Fault::calling),
        Err(elapsed) => Err(Fault::Lost(
            format!("timed out after {} ms", deadline.as_millis()),
            Some(elapsed.into()),
        )),
    }
}
