//! Opens the byte stream under a connection: TCP, TLS or a Unix socket.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::config::RedisUrl;
use crate::error::Fault;
use crate::names;
use crate::progress::{Monitored, Progress};

/// How much unsent data the kernel may hold. By default it takes megabytes, which hides an upload's progress.
#[cfg(target_os = "linux")]
const MAX_UNSENT_BYTES: u32 = 64 * 1024;

pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Returns a server's IP addresses, or none for a Unix socket.
pub(crate) async fn look_up(url: &RedisUrl, timeout: Duration) -> Result<Vec<SocketAddr>, Fault> {
    let redis::ConnectionAddr::Tcp(host, port) = url.connection_info().addr() else {
        return Ok(Vec::new());
    };

    match Progress::new()
        .unless_stalled(timeout, names::resolve_host(host, *port))
        .await
    {
        Some(addresses) => addresses.map_err(|error| Fault::from_connect(url, error.into())),
        None => Err(Fault::Unconnected(
            format!("no connection to {url}: looking up {host} timed out"),
            None,
        )),
    }
}

/// Connects to a server at one of its `addresses`, and records the socket's activity in `progress`.
pub(crate) async fn connect(
    url: &RedisUrl,
    addresses: &[SocketAddr],
    progress: Progress,
) -> Result<Box<dyn Socket>, Fault> {
    let io_fault = |error: io::Error| Fault::from_connect(url, error.into());

    #[cfg(unix)]
    if let redis::ConnectionAddr::Unix(path) = url.connection_info().addr() {
        let socket = tokio::net::UnixStream::connect(path).await.map_err(io_fault)?;
        return Ok(Box::new(Monitored::new(socket, progress)));
    }

    let (host, _) = url.host_and_port();
    let Some(certificates) = url.certificates() else {
        return Ok(Box::new(connect_tcp(addresses, progress).await.map_err(io_fault)?));
    };

    let connector = TlsConnector::from(Arc::new(certificates.load()?));
    let name = ServerName::try_from(host.to_owned())
        .map_err(|error| Fault::tls(format!("{url} has an invalid host name: {error}")))?;

    let socket = connect_tcp(addresses, progress).await.map_err(io_fault)?;
    Ok(Box::new(connector.connect(name, socket).await.map_err(io_fault)?))
}

async fn connect_tcp(addresses: &[SocketAddr], progress: Progress) -> io::Result<Monitored<TcpStream>> {
    let socket = names::connect_to_any(addresses).await?;

    // Otherwise, the OS holds back small requests until earlier ones are acknowledged.
    socket.set_nodelay(true)?;
    // A sandbox may not have this option, and the connection works without it.
    #[cfg(target_os = "linux")]
    drop(socket2::SockRef::from(&socket).set_tcp_notsent_lowat(MAX_UNSENT_BYTES));

    Ok(Monitored::new(socket, progress))
}
