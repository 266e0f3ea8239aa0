//! Low-level exchanges with a server: connecting, and sending a command with a timeout.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::boxed;
use agentcoord_core::engine::{Wake, WakeSink};
use futures_util::FutureExt;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, Pipeline, RedisError, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;

use crate::config::{Deadlines, RedisUrl};
use crate::error::{CLIENT_LIMIT_REPLY, Fault};
use crate::progress::Progress;
use crate::wakes::PushReceiver;
use crate::{scheme, socket};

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
    /// The task that notices if the server stops being the right one.
    _watcher: Option<Arc<JoinSet<()>>>,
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

    /// Makes the connection count as broken once `moved` resolves, and then wakes everything that's waiting on it.
    pub(crate) fn use_until(self, moved: impl Future<Output = ()> + Send + 'static, sink: Option<WakeSink>) -> Self {
        let is_broken = Arc::clone(&self.is_broken);
        let watcher = async move {
            moved.await;
            is_broken.store(true, Ordering::Release);
            if let Some(sink) = sink {
                sink(Wake::Everything);
            }
        };
        Self {
            _watcher: Some(Arc::new(JoinSet::from_iter([watcher.boxed()]))),
            ..self
        }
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

/// Connects to exactly this address. Wake-ups go to `sink`.
#[boxed]
pub(crate) async fn open_at(
    url: &RedisUrl,
    deadlines: Deadlines,
    sink: Option<WakeSink>,
) -> Result<ServerConnection, Fault> {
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
        _driver: Arc::new(JoinSet::from_iter([driver.boxed()])),
        _watcher: None,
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
